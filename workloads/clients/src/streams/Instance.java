import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Base64;
import java.util.Locale;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.InterruptException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaClientSupplier;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.processor.api.Processor;
import org.apache.kafka.streams.processor.api.ProcessorContext;
import org.apache.kafka.streams.processor.api.Record;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.Stores;

/**
 * An instance of the workload `streams`: it counts the records of each partition in a state store, and writes one output for each record.
 *
 * <p>Arguments: the input topic, the output topic, the name of the store, and properties as `name=value`. It reports what it does on its
 * standard output, one JSON object a line (`recording.rs`), and waits for a reply before it sends what the history must contain first. It
 * exits when its standard input closes, so it never outlives highwater.
 */
public final class Instance {
    private static final PrintStream MESSAGES = System.out;
    private static final BlockingQueue<String> REPLIES = new LinkedBlockingQueue<>();
    private static final Duration CLOSE_TIMEOUT = Duration.ofSeconds(20);

    public static void main(String[] arguments) throws IOException {
        // For the log.
        System.setOut(System.err);
        String input = arguments[0], output = arguments[1], store = arguments[2];
        Properties properties = new Properties();
        for (int at = 3; at < arguments.length; at++) {
            String[] pair = arguments[at].split("=", 2);
            properties.put(pair[0], pair[1]);
        }
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.US_ASCII));
        properties.putAll(Secured.properties(lines));
        // The store is in memory, so each new owner of a task restores all of it from the changelog.
        var counts = Stores.keyValueStoreBuilder(Stores.inMemoryKeyValueStore(store), Serdes.Integer(), Serdes.Long());
        Topology topology = new Topology()
            .addSource("input", new ByteArrayDeserializer(), new ByteArrayDeserializer(), input)
            .addProcessor("count", () -> new Counter(store), "input")
            .addStateStore(counts, "count")
            .addSink("output", output, new ByteArraySerializer(), new ByteArraySerializer(), "count");
        KafkaStreams streams = new KafkaStreams(topology, properties, new Clients(output));
        streams.setUncaughtExceptionHandler(error -> {
            failed(error);
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });
        streams.setStateListener((state, before) -> {
            if (state == KafkaStreams.State.ERROR || state == KafkaStreams.State.NOT_RUNNING) {
                Runtime.getRuntime().halt(0);
            }
        });
        streams.start();
        for (String line; (line = lines.readLine()) != null; ) {
            if (line.equals("leave")) {
                // The last commit needs replies.
                new Thread(() -> leave(streams)).start();
            } else if (!Secured.acceptToken(line)) {
                REPLIES.add(line);
            }
        }
        Runtime.getRuntime().halt(0);
    }

    private static void leave(KafkaStreams streams) {
        streams.close(CloseOptions.timeout(CLOSE_TIMEOUT).withGroupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP));
        Runtime.getRuntime().halt(0);
    }

    /** `fields`: a format with single quotes in the place of double ones. */
    private static void report(String message, String fields, Object... values) {
        String body = String.format(Locale.ROOT, fields.replace('\'', '"'), values);
        MESSAGES.println("{\"message\":\"" + message + "\"" + (body.isEmpty() ? "" : ",") + body + "}");
    }

    /** Only the stream thread calls this, so the next reply is its own. */
    private static String request(String message, String fields, Object... values) {
        report(message, fields, values);
        try {
            return REPLIES.take();
        } catch (InterruptedException interrupted) {
            // The next request would get this one's reply.
            Runtime.getRuntime().halt(1);
            throw new InterruptException(interrupted);
        }
    }

    private static void failed(Throwable error) {
        report("failed", "'error':'%s'", name(error));
    }

    private static String name(Throwable error) {
        return error.getCause() == null ? error.getClass().getSimpleName() : name(error.getCause());
    }

    private static String json(byte[] bytes) {
        return bytes == null ? "null" : '"' + Base64.getEncoder().encodeToString(bytes) + '"';
    }

    /** Its output describes the input and the count. The producer replaces that with a stamped record. */
    private static final class Counter implements Processor<byte[], byte[], byte[], byte[]> {
        private final String store;
        private ProcessorContext<byte[], byte[]> context;
        private KeyValueStore<Integer, Long> counts;
        private int partition;

        Counter(String store) {
            this.store = store;
        }

        @Override
        public void init(ProcessorContext<byte[], byte[]> context) {
            this.context = context;
            counts = context.getStateStore(store);
            partition = context.taskId().partition();
            report("assigned", "'partition':%d", partition);
        }

        @Override
        public void process(Record<byte[], byte[]> record) {
            Long before = counts.get(partition);
            long count = before == null ? 1 : before + 1;
            counts.put(partition, count);
            long offset = context.recordMetadata().orElseThrow().offset();
            String fields = String.format(Locale.ROOT, "\"partition\":%d,\"offset\":%d,\"timestamp\":%d,\"key\":%s,\"value\":%s,\"count\":%d",
                partition, offset, record.timestamp(), json(record.key()), json(record.value()), count);
            context.forward(record.withValue(fields.getBytes(StandardCharsets.US_ASCII)));
        }

        @Override
        public void close() {
            if (context != null) {
                report("revoked", "'partition':%d", partition);
            }
        }
    }

    private record Clients(String output) implements KafkaClientSupplier {
        @Override
        public Producer<byte[], byte[]> getProducer(Map<String, Object> properties) {
            return new ReportingProducer(properties, output);
        }

        @Override
        public Admin getAdmin(Map<String, Object> properties) {
            return Admin.create(properties);
        }

        @Override
        public Consumer<byte[], byte[]> getConsumer(Map<String, Object> properties) {
            return new KafkaConsumer<>(properties, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        }

        @Override
        public Consumer<byte[], byte[]> getRestoreConsumer(Map<String, Object> properties) {
            return getConsumer(properties);
        }

        @Override
        public Consumer<byte[], byte[]> getGlobalConsumer(Map<String, Object> properties) {
            return getConsumer(properties);
        }
    }

    /** Reports transactions and outputs. Kafka Streams alone decides when a transaction begins, and how it ends. */
    private static final class ReportingProducer extends KafkaProducer<byte[], byte[]> {
        private final Object transactionalId;
        private final String output;

        ReportingProducer(Map<String, Object> properties, String output) {
            super(properties, new ByteArraySerializer(), new ByteArraySerializer());
            this.transactionalId = properties.get("transactional.id");
            this.output = output;
        }

        @Override
        public void initTransactions() {
            super.initTransactions();
            report("opened", "'transactional_id':'%s'", transactionalId);
        }

        @Override
        public void beginTransaction() {
            super.beginTransaction();
            report("began", "");
        }

        @Override
        public Future<RecordMetadata> send(ProducerRecord<byte[], byte[]> record, Callback callback) {
            if (!record.topic().equals(output)) {
                return super.send(record, callback);
            }
            // The record's id, partition, timestamp, key and value.
            String[] reply = request("processed", "%s", new String(record.value(), StandardCharsets.US_ASCII)).split(" ");
            byte[] key = reply[3].isEmpty() ? null : Base64.getDecoder().decode(reply[3]);
            var stamped = new ProducerRecord<>(output, Integer.valueOf(reply[1]), Long.valueOf(reply[2]), key, Base64.getDecoder().decode(reply[4]));
            return super.send(stamped, (metadata, error) -> {
                if (error == null) {
                    report("sent", "'id':%s,'offset':%d", reply[0], metadata.offset());
                } else {
                    report("sent", "'id':%s,'error':'%s'", reply[0], name(error));
                }
                callback.onCompletion(metadata, error);
            });
        }

        @Override
        public void sendOffsetsToTransaction(Map<TopicPartition, OffsetAndMetadata> offsets, ConsumerGroupMetadata group) {
            var pairs = offsets.entrySet().stream().map(one -> "[" + one.getKey().partition() + "," + one.getValue().offset() + "]");
            request("offsets", "'offsets':[%s]", pairs.collect(Collectors.joining(",")));
            reportingErrors(() -> super.sendOffsetsToTransaction(offsets, group));
        }

        @Override
        public void commitTransaction() {
            request("commit", "");
            reportingErrors(super::commitTransaction);
            report("committed", "");
        }

        @Override
        public void abortTransaction() {
            request("abort", "");
            super.abortTransaction();
        }

        private static void reportingErrors(Runnable call) {
            try {
                call.run();
            } catch (RuntimeException error) {
                failed(error);
                throw error;
            }
        }
    }
}
