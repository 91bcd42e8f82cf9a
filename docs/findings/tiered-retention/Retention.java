import java.nio.file.Files;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.TopicPartition;

/** See reproduce.sh. */
public final class Retention extends Tiered {
    public static void main(String[] arguments) {
        run(Retention::retention);
    }

    /** A log of 10 MB reaches its limit, and gets 4 MB more. */
    static boolean retention(TopicPartition log, boolean refuse) throws Exception {
        try (var producer = producer(Map.of(BOOTSTRAP, SERVERS))) {
            write(producer, log, 100, 100_000);
            await(() -> offset(log, OffsetSpec.earliestLocal()) == 100);
            if (refuse) Files.createFile(store.resolve(log.topic() + ".refuse"));
            write(producer, log, 40, 100_000);
        }
        Thread.sleep(10_000);
        long kept = (140 - offset(log, OffsetSpec.earliest())) * 100_000;
        System.out.println("deletions " + (refuse ? "fail" : "work") + ": retention.bytes=10000000, the log has " + kept + " bytes of values");
        return kept < 9_000_000;
    }
}
