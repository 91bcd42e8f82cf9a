import java.nio.file.Files;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** See reproduce.sh. */
public final class AbortedReads extends Tiered {
    public static void main(String[] arguments) {
        run(AbortedReads::aborted);
    }

    /** Offsets 0 to 9 are aborted and remote. Their marker and a committed record are local. */
    static boolean aborted(TopicPartition log, boolean move) throws Exception {
        try (var producer = producer(Map.of(BOOTSTRAP, SERVERS, "transactional.id", log.topic()))) {
            producer.initTransactions();
            producer.beginTransaction();
            write(producer, log, 10, 10);
            // The marker goes to a new segment, which local retention keeps.
            await(() -> Files.exists(dataOf(log).resolve("00000000000000000010.log")));
            producer.abortTransaction();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(log.topic(), 0, null, new byte[1]));
            producer.commitTransaction();
        }
        await(() -> offset(log, OffsetSpec.earliestLocal()) == 10);
        if (move) {
            admin.alterPartitionReassignments(Map.of(log, Optional.of(new NewPartitionReassignment(List.of(2))))).all().get();
            await(() -> !Files.exists(dataOf(log)));
        }
        var offsets = new ArrayList<Long>();
        Map<String, Object> settings = Map.of(BOOTSTRAP, SERVERS, "isolation.level", "read_committed");
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.assign(List.of(log));
            consumer.seek(log, 0);
            await(() -> {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> offsets.add(record.offset()));
                return offsets.contains(11L);
            });
        }
        System.out.println((move ? "new" : "original") + " replica: read_committed returns the offsets " + offsets);
        return offsets.size() > 1;
    }
}
