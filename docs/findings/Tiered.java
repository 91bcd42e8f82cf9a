import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** The cases of tiered.sh. Each returns whether it has shown its defect. */
public class Tiered {
    static final String BOOTSTRAP = "bootstrap.servers", SERVERS = "127.0.0.1:19591";
    static final Admin admin = Admin.create(Map.of(BOOTSTRAP, SERVERS));
    static final long OLD = System.currentTimeMillis() - 7_200_000;
    static Path store;

    public static void main(String[] arguments) {
        store = Path.of(arguments[0]);
        int code = 0;
        for (String name : List.of(arguments).subList(1, arguments.length)) {
            try {
                for (boolean trigger : List.of(false, true)) {
                    var log = create(name + "-" + trigger);
                    boolean shown = switch (name) {
                        case "aborted" -> aborted(log, trigger);
                        case "retention" -> retention(log, trigger);
                        case "search" -> search(log, trigger);
                        default -> throw new IllegalArgumentException("unknown case " + name);
                    };
                    if (shown) code = Math.max(code, 1);
                }
            } catch (Exception error) {
                error.printStackTrace();
                code = 2;
            }
        }
        System.exit(code);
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

    static TopicPartition create(String name) throws Exception {
        var settings = Map.of("remote.storage.enable", "true", "segment.bytes", "1048576",
                "local.retention.ms", "3600000", "retention.ms", "-1", "retention.bytes", "10000000");
        admin.createTopics(List.of(new NewTopic(name, Map.of(0, List.of(1))).configs(settings))).all().get();
        return new TopicPartition(name, 0);
    }

    static KafkaProducer<byte[], byte[]> producer(Map<String, Object> settings) {
        return new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
    }

    /** Record i has the timestamp OLD + i, so local retention removes it as soon as it is uploaded. */
    static void write(KafkaProducer<byte[], byte[]> producer, TopicPartition log, int count, int bytes) {
        for (int i = 0; i < count; i++) producer.send(new ProducerRecord<>(log.topic(), 0, OLD + i, null, new byte[bytes]));
        producer.flush();
    }

    static long offset(TopicPartition log, OffsetSpec spec) throws Exception {
        return admin.listOffsets(Map.of(log, spec)).all().get().get(log).offset();
    }

    /** The replica's directory on broker 1. */
    static Path dataOf(TopicPartition log) {
        return store.resolveSibling("data1").resolve(log.toString());
    }

    static void await(Callable<Boolean> condition) throws Exception {
        for (long end = System.nanoTime() + 50_000_000_000L; !condition.call(); Thread.sleep(200)) {
            if (System.nanoTime() > end) throw new TimeoutException("the cluster did not reach the next step");
        }
    }
}
