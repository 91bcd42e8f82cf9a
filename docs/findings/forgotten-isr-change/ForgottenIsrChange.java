import java.nio.ByteBuffer;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.serialization.*;

/** See reproduce.sh. Node 1 is the controller. The topic's leader is 2, and its followers are 3 and 4. */
public final class ForgottenIsrChange {
    static final int CONTROLLER = 19490, CONTROLLER_PROXY = 19495, LEADER = 19492, LEADER_PROXY = 19496;
    static final String SERVERS = Local.address(19491);
    static final short FETCH = 1, ALTER_PARTITION = 56;
    /** Only to save time: the default is 30 s. */
    static final int LAG_MS = 4_000;
    /** Longer than a fetch request waits at its receiver. */
    static final int FETCH_MS = 1_000;

    static final String METADATA = "raft-client-2", FOLLOWER_3 = "broker-3-fetcher-0", FOLLOWER_4 = "broker-4-fetcher-0", ISR_CHANGE = "AlterPartition";
    /** The kinds of requests that the proxies delay, and those of which they have one now. */
    static final Set<String> delayed = ConcurrentHashMap.newKeySet(), waiting = ConcurrentHashMap.newKeySet();
    static Admin admin;

    public static void main(String[] arguments) {
        Local.exitAfter(() -> {
            Proxy.Forwarder forwarder = (client, node) -> {
                Proxy.copy(client, node, ForgottenIsrChange::passAfterDelay);
                Proxy.copy(node, client, response -> true);
            };
            Proxy.start(CONTROLLER_PROXY, CONTROLLER, forwarder);
            Proxy.start(LEADER_PROXY, LEADER, forwarder);
            String listeners = "listeners=PLAINTEXT://" + SERVERS + ",CONTROLLER://";
            Local.firstNode(19491, CONTROLLER_PROXY, listeners + Local.address(CONTROLLER) + "\nadvertised." + listeners + Local.address(CONTROLLER_PROXY));
            Local.node(3, 19493, CONTROLLER_PROXY, "");
            Local.node(4, 19494, CONTROLLER_PROXY, "");
            admin = Admin.create(Map.of(Local.BOOTSTRAP, SERVERS));
            if (losesRecord("control", false)) throw new IllegalStateException("the control has failed");
            return losesRecord("trigger", true);
        });
    }

    static boolean losesRecord(String topic, boolean delaysMetadata) throws Exception {
        Process leader = Local.node(2, LEADER, CONTROLLER_PROXY,
                "advertised.listeners=PLAINTEXT://" + Local.address(LEADER_PROXY) + "\nreplica.lag.time.max.ms=" + LAG_MS);
        Local.create(admin, topic, List.of(2, 4, 3), Map.of("min.insync.replicas", "2"));
        Local.await("a write is acknowledged", () -> write(topic, "all").isPresent());

        delay(FOLLOWER_3, FOLLOWER_4);
        write(topic, "1").orElseThrow();
        awaitIsr(topic, 2);
        Thread.sleep(FETCH_MS);

        if (delaysMetadata) delay(METADATA);
        delayed.remove(FOLLOWER_3);
        awaitIsr(topic, 2, 3);
        if (!delaysMetadata) Thread.sleep(FETCH_MS);

        delayed.add(ISR_CHANGE);
        delayed.remove(FOLLOWER_4);
        Local.await("the leader asks to add 4 to the ISR", () -> waiting.contains(ISR_CHANGE));
        delay(FOLLOWER_4);
        delayed.remove(METADATA);
        // The high watermark also waits for a follower outside the ISR that was at the log's end within this time.
        Thread.sleep(LAG_MS);

        OptionalLong acknowledged = write(topic, "all");
        leader.destroyForcibly().waitFor();
        delayed.clear();
        Local.await("4 is elected", () -> Local.describe(admin, topic).leader() instanceof Node node && node.id() == 4);
        long[] next = new long[1];
        Local.await("a write is acknowledged", () -> (next[0] = write(topic, "all").orElse(-1)) >= 0);

        System.out.println("metadata arrives " + (delaysMetadata ? "late" : "at once") + ": the write is "
                + (acknowledged.isPresent() ? "acknowledged at offset " + acknowledged.getAsLong() : "not acknowledged")
                + "; the next write, to the new leader, gets offset " + next[0]);
        return acknowledged.isPresent() && next[0] <= acknowledged.getAsLong();
    }

    static boolean passAfterDelay(ByteBuffer request) throws Exception {
        short api = request.getShort(0);
        String clientId = new String(request.array(), 10, Math.max(0, request.getShort(8)));
        String kind = api == ALTER_PARTITION ? ISR_CHANGE : api == FETCH ? clientId : "";
        while (delayed.contains(kind)) {
            waiting.add(kind);
            Thread.sleep(10);
        }
        waiting.remove(kind);
        return true;
    }

    /** Returns when the earlier fetch requests of these senders have been answered. */
    static void delay(String... senders) throws Exception {
        delayed.addAll(List.of(senders));
        Local.await("their next requests wait", () -> waiting.containsAll(List.of(senders)));
    }

    static void awaitIsr(String topic, Integer... ids) throws Exception {
        Local.await("the ISR is " + List.of(ids),
                () -> Local.describe(admin, topic).isr().stream().map(Node::id).sorted().toList().equals(List.of(ids)));
    }

    /** The offset of the record, if it was acknowledged within 3 s. */
    static OptionalLong write(String topic, String acks) throws Exception {
        Map<String, Object> settings = Map.of(Local.BOOTSTRAP, SERVERS, "acks", acks, "enable.idempotence", false, "retries", 0, "request.timeout.ms", 3_000);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            return OptionalLong.of(producer.send(new ProducerRecord<>(topic, "record")).get().offset());
        } catch (ExecutionException notAcknowledged) {
            return OptionalLong.empty();
        }
    }
}
