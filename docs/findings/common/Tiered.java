import java.nio.file.*;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** Two brokers whose remote tier is a directory. */
class Tiered {
    static final String BOOTSTRAP = Local.BOOTSTRAP, SERVERS = Local.address(19491);
    static final long OLD = System.currentTimeMillis() - 7_200_000;
    static final Path store = Local.WORK.resolve("store");
    static Admin admin;
    private static String properties;
    private static Process firstNode;

    interface Case {
        boolean showsBug(TopicPartition log, boolean trigger) throws Exception;
    }

    /** Runs the case without its trigger, as the control, and then with it. */
    static void run(Case steps) {
        Local.exitAfter(() -> {
            properties = """
                    log.initial.task.delay.ms=500
                    log.flush.start.offset.checkpoint.interval.ms=600000
                    log.retention.check.interval.ms=500
                    remote.log.storage.system.enable=true
                    remote.log.storage.manager.class.name=%s
                    remote.log.manager.task.interval.ms=500
                    remote.log.metadata.manager.listener.name=PLAINTEXT
                    rsm.config.dir=%s
                    rlmm.config.remote.log.metadata.topic.num.partitions=1
                    rlmm.config.remote.log.metadata.topic.replication.factor=1
                    rlmm.config.remote.log.metadata.topic.min.isr=1
                    """.formatted(DirectoryStore.class.getName(), Files.createDirectory(store));
            firstNode = Local.firstNode(19491, 19493, properties);
            Local.node(2, 19492, 19493, properties);
            admin = Admin.create(Map.of(BOOTSTRAP, SERVERS));
            if (steps.showsBug(create("control"), false)) throw new IllegalStateException("the control has failed");
            return steps.showsBug(create("trigger"), true);
        });
    }

    /** Ends broker 1 with this signal, and starts it again. */
    static void restart(String signal) throws Exception {
        Local.signal(signal, firstNode);
        firstNode.waitFor();
        firstNode = Local.firstNode(19491, 19493, properties);
    }

    static TopicPartition create(String name) throws Exception {
        var settings = Map.of("remote.storage.enable", "true", "segment.bytes", "1048576",
                "local.retention.ms", "3600000", "retention.ms", "-1", "retention.bytes", "10000000");
        Local.create(admin, name, List.of(1), settings);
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
        return store.resolveSibling("node-19491").resolve(log.toString());
    }

    static void await(Callable<Boolean> condition) throws Exception {
        Local.await("the cluster has reached the next step", condition);
    }
}
