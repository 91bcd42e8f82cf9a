import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** Broker 1 is the transaction coordinator, and broker 2 has the only replica of the partition. See reproduce.sh. */
public final class SkippedMarkers {
    private static final String SERVERS = Local.address(19491);
    private static Admin admin;
    private static Process leader;

    public static void main(String[] arguments) {
        Local.exitAfter(() -> {
            Local.firstNode(19491, 19493, "");
            admin = Admin.create(Map.of(Local.BOOTSTRAP, SERVERS));
            short version = arguments.length > 0 ? Short.parseShort(arguments[0]) : 1;
            var update = new FeatureUpdate(version, FeatureUpdate.UpgradeType.SAFE_DOWNGRADE);
            admin.updateFeatures(Map.of("transaction.version", update), new UpdateFeaturesOptions()).all().get();
            // This places __transaction_state on broker 1.
            producer("first").close();
            leader = Local.node(2, 19492, 19493, "");
            if (loses("with-leader", false)) throw new IllegalStateException("the control has failed");
            return loses("without-leader", true);
        });
    }

    private static boolean loses(String topic, boolean stallsLeader) throws Exception {
        Local.create(admin, topic, List.of(2), Map.of());
        try (var producer = producer(topic)) {
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(topic, "committed")).get();
            if (stallsLeader) {
                Local.signal("STOP", leader);
                Local.await("the partition has no leader", () -> Local.describe(admin, topic).leader() == null);
            }
            producer.commitTransaction();
            // The coordinator writes the markers after its response.
            Thread.sleep(3_000);
            Local.signal("CONT", leader);
            Local.await("the partition has a leader", () -> Local.describe(admin, topic).leader() != null);

            producer.beginTransaction();
            producer.send(new ProducerRecord<>(topic, "aborted")).get();
            producer.abortTransaction();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(topic, "last")).get();
            producer.commitTransaction();
        }
        List<String> values = readCommitted(new TopicPartition(topic, 0));
        System.out.println(topic + ": read_committed returns " + values);
        return !values.equals(List.of("committed", "last"));
    }

    private static KafkaProducer<String, String> producer(String transactionalId) {
        Map<String, Object> settings = Map.of(Local.BOOTSTRAP, SERVERS, "transactional.id", transactionalId);
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        return producer;
    }

    private static List<String> readCommitted(TopicPartition log) throws Exception {
        Map<String, Object> settings = Map.of(Local.BOOTSTRAP, SERVERS, "isolation.level", "read_committed");
        var values = new ArrayList<String>();
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(log));
            consumer.seek(log, 0);
            Local.await("the last record is read", () -> {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> values.add(record.value()));
                return values.contains("last");
            });
        }
        return values;
    }
}
