import java.net.Socket;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.message.*;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.requests.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.Consumed;

/** A Kafka Streams application behind a proxy that can lose one response; see reproduce.sh. */
public final class LostStreamsTasks {
    private static final int RECORDS = 100, WAIT_S = 60;
    private static final short STREAMS_GROUP_HEARTBEAT = 88;

    public static void main(String[] arguments) {
        Local.exitAfter(() -> isStuck(arguments));
    }

    private static boolean isStuck(String[] arguments) throws Exception {
        AtomicBoolean loses = new AtomicBoolean(!List.of(arguments).contains("keep"));
        Proxy.startWithNode((client, broker) -> forward(client, broker, loses));
        Map<String, Object> settings = Map.of("bootstrap.servers", Proxy.ADDRESS);
        AtomicInteger processed = new AtomicInteger();
        try (Admin admin = Admin.create(settings)) {
            admin.createTopics(List.of(new NewTopic("orders", 2, (short) 1))).all().get();
            StreamsBuilder topology = new StreamsBuilder();
            topology.stream("orders", Consumed.with(Serdes.ByteArray(), Serdes.ByteArray())).foreach((key, value) -> processed.incrementAndGet());
            Properties ofStreams = new Properties();
            ofStreams.putAll(settings);
            ofStreams.putAll(Map.of("application.id", "app", "group.protocol", "streams", "state.dir", Local.WORK.resolve("state").toString()));
            KafkaStreams streams = new KafkaStreams(topology.build(), ofStreams);
            streams.start();
            try (Producer<byte[], byte[]> producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
                for (int i = 0; i < RECORDS; i++) producer.send(new ProducerRecord<>("orders", i % 2, null, new byte[1])).get();
            }
            for (int s = 0; s < WAIT_S && processed.get() < RECORDS; s++) Thread.sleep(1000);
            StreamsGroupDescription group = admin.describeStreamsGroups(List.of("app")).all().get().get("app");
            System.out.println("group: " + group.groupState() + ", epoch " + group.groupEpoch());
            group.members().forEach(member -> System.out.println("the coordinator's view of the member: " + member.assignment()));
            System.out.println("the application: " + streams.state() + ", " + processed + " of " + RECORDS + " records processed");
        }
        return processed.get() < RECORDS;
    }

    private static void forward(Socket client, Socket broker, AtomicBoolean loses) {
        // The versions of the heartbeats of members that have joined, by correlation id.
        Map<Integer, Short> heartbeats = new ConcurrentHashMap<>();
        Proxy.copy(client, broker, request -> {
            if (request.getShort(0) == STREAMS_GROUP_HEARTBEAT) {
                RequestHeader header = RequestHeader.parse(request);
                var body = new StreamsGroupHeartbeatRequestData(new ByteBufferAccessor(request), header.apiVersion());
                if (body.memberEpoch() > 0) heartbeats.put(header.correlationId(), header.apiVersion());
            }
            return true;
        });
        Proxy.copy(broker, client, response -> {
            Short version = heartbeats.remove(response.getInt(0));
            if (version == null) return true;
            ResponseHeader.parse(response, (short) 1);
            var body = new StreamsGroupHeartbeatResponseData(new ByteBufferAccessor(response), version);
            boolean hasTasks = body.activeTasks() != null && !body.activeTasks().isEmpty();
            if (!hasTasks || !loses.getAndSet(false)) return true;
            System.out.println("lost with its connection: a response with the tasks " + body.activeTasks());
            return false;
        });
    }
}
