import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.kafka.clients.consumer.OffsetResetStrategy;

/** Copies orders to invoices with Flink, at least once. */
public class Billing {
    public static void main(String[] arguments) throws Exception {
        String servers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
        var source = KafkaSource.<String>builder()
            .setBootstrapServers(servers)
            .setTopics("orders")
            .setGroupId("billing")
            .setStartingOffsets(OffsetsInitializer.committedOffsets(OffsetResetStrategy.EARLIEST))
            .setValueOnlyDeserializer(new SimpleStringSchema())
            .build();
        // FLINK-35749 needs a send that times out between two checkpoints.
        var sink = KafkaSink.<String>builder()
            .setBootstrapServers(servers)
            .setDeliveryGuarantee(DeliveryGuarantee.AT_LEAST_ONCE)
            .setProperty("delivery.timeout.ms", "8000")
            .setProperty("request.timeout.ms", "5000")
            .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder()
                .setTopic("invoices")
                .setValueSerializationSchema(new SimpleStringSchema())
                .build())
            .build();
        var settings = checkpointsIn(Path.of(arguments[0]));
        var environment = StreamExecutionEnvironment.createLocalEnvironment(1, settings);
        environment.enableCheckpointing(75_000);
        // Otherwise the first checkpoint has a random time.
        environment.getCheckpointConfig().setMinPauseBetweenCheckpoints(75_000);
        environment.fromSource(source, WatermarkStrategy.noWatermarks(), "orders").sinkTo(sink);
        environment.execute();
    }

    /** Resumes from the latest checkpoint, as a Flink cluster does. The group's offsets may be older. */
    static Configuration checkpointsIn(Path directory) throws IOException {
        var settings = new Configuration();
        settings.setString("state.checkpoints.dir", directory.toUri().toString());
        settings.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
        try (var files = Files.find(directory, 3, (file, _) -> file.endsWith("_metadata"))) {
            files.max(Comparator.comparing(file -> file.toFile().lastModified()))
                .ifPresent(latest -> settings.setString("execution.savepoint.path", latest.toUri().toString()));
        }
        return settings;
    }
}
