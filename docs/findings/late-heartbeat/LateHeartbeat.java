import java.net.Socket;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.message.ConsumerGroupHeartbeatRequestData;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.serialization.*;

/** Two consumers behind a proxy that delivers one heartbeat late; see reproduce.sh. */
public final class LateHeartbeat {
    private static final int RECORDS = 100, WAIT_S = 60;
    private static final short CONSUMER_GROUP_HEARTBEAT = 68;
    private static final Map<String, Object> SETTINGS = Map.of("bootstrap.servers", Proxy.ADDRESS);

    // The steps, in their order.
    private static final CountDownLatch firstHasPartitions = new CountDownLatch(1), firstRevokes = new CountDownLatch(1),
            held = new CountDownLatch(1), repeated = new CountDownLatch(1), firstMayContinue = new CountDownLatch(1),
            released = new CountDownLatch(1);
    private static final AtomicInteger ordinaryHeartbeats = new AtomicInteger(), read = new AtomicInteger();

    public static void main(String[] arguments) {
        Local.exitAfter(() -> isStuck(arguments));
    }

    private static boolean isStuck(String[] arguments) throws Exception {
        boolean delivers = !List.of(arguments).contains("drop");
        Proxy.startWithNode((client, broker) -> forward(client, broker, delivers));
        try (Admin admin = Admin.create(SETTINGS)) {
            admin.createTopics(List.of(new NewTopic("orders", 2, (short) 1))).all().get();
            consume("first");
            firstHasPartitions.await();
            consume("second");
            repeated.await();
            // The response to the repeated heartbeat, then the first consumer's confirmation. Heartbeats are 5 s apart.
            Thread.sleep(500);
            firstMayContinue.countDown();
            Thread.sleep(1500);
            released.countDown();
            try (Producer<byte[], byte[]> producer = new KafkaProducer<>(SETTINGS, new ByteArraySerializer(), new ByteArraySerializer())) {
                for (int i = 0; i < RECORDS; i++) producer.send(new ProducerRecord<>("orders", i % 2, null, new byte[1])).get();
            }
            for (int s = 0; s < WAIT_S && read.get() < RECORDS; s++) Thread.sleep(1000);
            ConsumerGroupDescription group = admin.describeConsumerGroups(List.of("app")).all().get().get("app");
            System.out.println("group: " + group.groupState());
            group.members().forEach(member -> System.out.println("the coordinator's view of " + member.clientId() + ": " + member.assignment()));
            System.out.println(read + " of " + RECORDS + " records read");
        }
        return read.get() < RECORDS;
    }

    private static void consume(String name) {
        Map<String, Object> settings = new HashMap<>(SETTINGS);
        settings.putAll(Map.of("client.id", name, "group.id", "app", "group.protocol", "consumer", "auto.offset.reset", "earliest"));
        Proxy.inBackground(() -> {
            Consumer<byte[], byte[]> consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
            consumer.subscribe(List.of("orders"), new ConsumerRebalanceListener() {
                public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
                    if (partitions.isEmpty()) return;
                    System.out.println(name + " gets " + partitions);
                    firstHasPartitions.countDown();
                }

                public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
                    firstRevokes.countDown();
                    try {
                        firstMayContinue.await();
                    } catch (InterruptedException e) {
                        throw new IllegalStateException(e);
                    }
                    System.out.println(name + " revokes " + partitions);
                }
            });
            while (true) read.addAndGet(consumer.poll(Duration.ofMillis(100)).count());
        });
    }

    private static void forward(Socket client, Socket broker, boolean delivers) {
        Proxy.copy(broker, client, response -> true);
        Proxy.copy(client, broker, request -> {
            if (request.getShort(0) != CONSUMER_GROUP_HEARTBEAT) return true;
            RequestHeader header = RequestHeader.parse(request);
            if (!header.clientId().equals("second") || firstRevokes.getCount() > 0) return true;
            if (held.getCount() == 0) {
                repeated.countDown();
                return true;
            }
            // After one such heartbeat, the member has the epoch of the new assignment.
            var body = new ConsumerGroupHeartbeatRequestData(new ByteBufferAccessor(request), header.apiVersion());
            if (body.topicPartitions() != null || ordinaryHeartbeats.incrementAndGet() < 2) return true;
            held.countDown();
            client.shutdownOutput();
            released.await();
            System.out.println((delivers ? "delivered late" : "dropped") + ": a heartbeat of second with the epoch " + body.memberEpoch());
            return delivers;
        });
    }
}
