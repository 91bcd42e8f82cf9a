import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** See reproduce.sh. */
public final class CopiedAborts {
    static final String SERVERS = Local.address(19491);
    static final TopicPartition LOG = new TopicPartition("queue", 0);
    /** Above index.interval.bytes, so that the offset index has an entry after each record. */
    static final int RECORD_BYTES = 16_384;
    static final long COMMITTED_OFFSET = 4;

    public static void main(String[] arguments) {
        Local.exitAfter(CopiedAborts::reproduce);
    }

    static boolean reproduce() throws Exception {
        Local.firstNode(19491, 19490, "");
        Local.node(2, 19492, 19490, "");
        try (Admin admin = Admin.create(Map.of(Local.BOOTSTRAP, SERVERS))) {
            Local.create(admin, LOG.topic(), List.of(1), Map.of());
            try (var first = producer("first"); var second = producer("second")) {
                transaction(admin, first, false);
                transaction(admin, first, false);
                transaction(admin, second, true);
            }
            if (readsAborted("original replica", RECORD_BYTES)) throw new IllegalStateException("the control has failed");
            admin.alterPartitionReassignments(Map.of(LOG, Optional.of(new NewPartitionReassignment(List.of(2))))).all().get();
            Local.await("broker 2 is the only replica", () -> {
                var partition = Local.describe(admin, LOG.topic());
                return partition.replicas().size() == 1 && partition.leader() != null && partition.leader().id() == 2;
            });
            readsAborted("new replica", 1_048_576);
            return readsAborted("new replica", RECORD_BYTES);
        }
    }

    static Producer<byte[], byte[]> producer(String id) {
        Map<String, Object> settings = Map.of(Local.BOOTSTRAP, SERVERS, "transactional.id", id);
        var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
        producer.initTransactions();
        return producer;
    }

    /** Writes one record, and waits for the marker behind it. */
    static void transaction(Admin admin, Producer<byte[], byte[]> producer, boolean commits) throws Exception {
        producer.beginTransaction();
        long offset = producer.send(new ProducerRecord<>(LOG.topic(), 0, null, new byte[RECORD_BYTES])).get().offset();
        if (commits) producer.commitTransaction(); else producer.abortTransaction();
        Local.await("the marker is written",
                () -> admin.listOffsets(Map.of(LOG, OffsetSpec.latest())).partitionResult(LOG).get().offset() == offset + 2);
        System.out.println("offset " + offset + " is " + (commits ? "committed" : "aborted"));
    }

    static boolean readsAborted(String replica, int fetchBytes) throws Exception {
        var offsets = new ArrayList<Long>();
        Map<String, Object> settings =
                Map.of(Local.BOOTSTRAP, SERVERS, "isolation.level", "read_committed", "max.partition.fetch.bytes", fetchBytes);
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.assign(List.of(LOG));
            consumer.seek(LOG, 0);
            Local.await("the committed record is read", () -> {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> offsets.add(record.offset()));
                return offsets.contains(COMMITTED_OFFSET);
            });
        }
        System.out.println(replica + ", fetches of " + fetchBytes + " bytes: read_committed returns the offsets " + offsets);
        return offsets.size() > 1;
    }
}
