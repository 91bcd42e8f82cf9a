import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** Two clusters of one node, and two workers. Each record has its offset on A as its key. See reproduce.sh. */
public final class StalledWorker {
    private static final String A = Local.address(19490), B = Local.address(19492), GROUP = "g";
    private static final TopicPartition SOURCE = new TopicPartition("t", 0), COPY = new TopicPartition("A.t", 0);
    private static final int CONSUMED = 20_000;
    private static Admin a, b;
    private static int written;

    public static void main(String[] arguments) {
        Local.exitAfter(() -> skips(List.of(arguments).contains("exactly-once")));
    }

    private static boolean skips(boolean exactlyOnce) throws Exception {
        Local.firstNode(19490, 19491, "");
        Local.firstNode(19492, 19493, "");
        a = Admin.create(Map.of(Local.BOOTSTRAP, A));
        b = Admin.create(Map.of(Local.BOOTSTRAP, B));
        Local.create(a, SOURCE.topic(), List.of(1), Map.of());
        write(1_000);
        commit(1_000);
        Process first = startWorker("worker-1", exactlyOnce);
        Local.await("worker 1 has copied the records and the group", () -> endOfCopy() >= written && translated() > 0);
        // It stores its position every second.
        Thread.sleep(3_000);

        System.out.println("worker 1 is stalled, and worker 2 takes over");
        Local.signal("STOP", first);
        startWorker("worker-2", exactlyOnce);
        write(40_000);
        Local.await("worker 2 has copied the records", () -> endOfCopy() >= written);
        commit(CONSUMED);
        // Its translation need not rise: a worker that copies a backlog writes few offset syncs.
        Thread.sleep(3_000);
        System.out.println("the group has consumed " + CONSUMED + " of " + written + " records; its offset on B is " + translated());

        long end = endOfCopy(), resumed = System.nanoTime();
        Local.signal("CONT", first);
        while (endOfCopy() < end + 2_000 && System.nanoTime() - resumed < 10_000_000_000L) Thread.onSpinWait();
        first.destroyForcibly().waitFor();
        System.out.println("worker 1 has resumed, and is killed; the copy has grown by " + (endOfCopy() - end));

        long killedAt = endOfCopy();
        write(500);
        Local.await("the last records are copied", () -> endOfCopy() >= killedAt + 500);
        // Several intervals of checkpoints, and the session of the killed worker.
        Thread.sleep(15_000);
        long offset = translated(), skipped = skippedFrom(offset);
        System.out.println("its offset on B is " + offset + ": after a failover it skips " + skipped + " records");
        return skipped > 0;
    }

    private static Process startWorker(String name, boolean exactlyOnce) throws Exception {
        Path file = Files.writeString(Local.WORK.resolve(name + ".properties"), """
                clusters=A,B
                A.bootstrap.servers=%s
                B.bootstrap.servers=%s
                A->B.enabled=true
                A->B.topics=t
                B.exactly.once.source.support=%s
                sync.group.offsets.enabled=true
                dedicated.mode.enable.internal.rest=true
                listeners=http://127.0.0.1:0
                emit.heartbeats.enabled=false
                # Shorter than the defaults, so that the steps take a minute.
                sync.group.offsets.interval.seconds=1
                emit.checkpoints.interval.seconds=1
                refresh.groups.interval.seconds=1
                B.offset.flush.interval.ms=1000
                B.scheduled.rebalance.max.delay.ms=0
                plugin.discovery=service_load
                # Each cluster has one broker.
                replication.factor=1
                checkpoints.topic.replication.factor=1
                heartbeats.topic.replication.factor=1
                offset-syncs.topic.replication.factor=1
                offset.storage.replication.factor=1
                status.storage.replication.factor=1
                config.storage.replication.factor=1
                """.formatted(A, B, exactlyOnce ? "enabled" : "disabled"));
        return Local.java(name, "org.apache.kafka.connect.mirror.MirrorMaker", file.toString());
    }

    private static void write(int count) {
        try (var producer = new KafkaProducer<>(Map.<String, Object>of(Local.BOOTSTRAP, A), new IntegerSerializer(), new ByteArraySerializer())) {
            for (int end = written + count; written < end; written++) {
                producer.send(new ProducerRecord<>(SOURCE.topic(), 0, written, new byte[1024]));
            }
        }
    }

    private static void commit(long offset) throws Exception {
        a.alterConsumerGroupOffsets(GROUP, Map.of(SOURCE, new OffsetAndMetadata(offset))).all().get();
    }

    private static long translated() throws Exception {
        OffsetAndMetadata offset = b.listConsumerGroupOffsets(GROUP).partitionsToOffsetAndMetadata().get().get(COPY);
        return offset == null ? -1 : offset.offset();
    }

    private static long endOfCopy() throws Exception {
        return b.listOffsets(Map.of(COPY, OffsetSpec.latest())).all().get().get(COPY).offset();
    }

    /** The records that the group has not consumed on A, and does not get on B from this offset on. */
    private static long skippedFrom(long offset) throws Exception {
        var missing = new BitSet();
        missing.set(CONSUMED, written);
        Map<String, Object> settings = Map.of(Local.BOOTSTRAP, B, "isolation.level", "read_committed");
        try (var consumer = new KafkaConsumer<>(settings, new IntegerDeserializer(), new ByteArrayDeserializer())) {
            consumer.assign(List.of(COPY));
            consumer.seek(COPY, offset);
            for (long end = endOfCopy(); consumer.position(COPY) < end; ) {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> missing.clear(record.key()));
            }
        }
        return missing.cardinality();
    }
}
