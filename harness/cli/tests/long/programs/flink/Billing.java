import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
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
        var environment = StreamExecutionEnvironment.createLocalEnvironment(1);
        environment.enableCheckpointing(90_000);
        // Otherwise the first checkpoint has a random time.
        environment.getCheckpointConfig().setMinPauseBetweenCheckpoints(90_000);
        environment.fromSource(source, WatermarkStrategy.noWatermarks(), "orders").sinkTo(sink);
        environment.execute();
    }
}
