import java.nio.file.Files;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.TopicPartition;

/** See reproduce.sh. */
public final class Search extends Tiered {
    public static void main(String[] arguments) {
        run(List.of(arguments).contains("kill") ? Search::searchAfterRestart : Search::search);
    }

    /** Searches for offset 900 of 1,000, while the log start offset stays below it. */
    static boolean search(TopicPartition log, boolean trim) throws Exception {
        fillRemoteTier(log);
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

    /** Searches for offset 900 of 1,000, after the log start offset has risen to 100 and the leader has restarted. */
    static boolean searchAfterRestart(TopicPartition log, boolean kill) throws Exception {
        fillRemoteTier(log);
        admin.deleteRecords(Map.of(log, RecordsToDelete.beforeOffset(100))).all().get();
        await(() -> Files.readString(dataOf(log).resolve("leader-epoch-checkpoint")).endsWith(" 100\n"));
        restart(kill ? "KILL" : "TERM");
        long[] found = new long[1];
        await(() -> (found[0] = offset(log, OffsetSpec.forTimestamp(OLD + 900))) >= -1);
        System.out.println("after " + (kill ? "a kill" : "a shutdown") + ": log start offset " + offset(log, OffsetSpec.earliest()) + ", answer " + found[0]);
        return found[0] != 900;
    }

    static void fillRemoteTier(TopicPartition log) throws Exception {
        try (var producer = producer(Map.of(BOOTSTRAP, SERVERS))) {
            write(producer, log, 1_000, 10);
        }
        await(() -> offset(log, OffsetSpec.earliestLocal()) == 1_000);
    }
}
