import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.TopicPartition;

/** See reproduce.sh. */
public final class Search extends Tiered {
    public static void main(String[] arguments) {
        run(Search::search);
    }

    /** Searches for offset 900 of 1,000, while the log start offset stays below it. */
    static boolean search(TopicPartition log, boolean trim) throws Exception {
        try (var producer = producer(Map.of(BOOTSTRAP, SERVERS))) {
            write(producer, log, 1_000, 10);
        }
        await(() -> offset(log, OffsetSpec.earliestLocal()) == 1_000);
        var answers = new TreeMap<Long, Integer>();
        try (var other = Admin.create(Map.of(BOOTSTRAP, SERVERS))) {
            for (int start = 1; start <= 800; start++) {
                var deleted = other.deleteRecords(Map.of(log, RecordsToDelete.beforeOffset(trim ? start : 0))).all();
                do answers.merge(offset(log, OffsetSpec.forTimestamp(OLD + 900)), 1, Integer::sum);
                while (!deleted.isDone());
            }
        }
        System.out.println("log start offset " + (trim ? "moves" : "stays") + ": answers and their counts " + answers);
        return !answers.keySet().equals(Set.of(900L));
    }
}
