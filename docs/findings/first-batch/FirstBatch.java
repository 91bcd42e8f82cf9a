import java.net.Socket;
import java.util.*;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.TopicPartition;

/**
 * kcat writes two batches to a partition whose follower is stalled, so the leader refuses the first. A proxy delays the second
 * request until the follower is in sync again. It changes no message. See reproduce.sh.
 */
public final class FirstBatch {
    private static final short PRODUCE = 0;
    private static final int INTERNAL = 19491;
    private static final AtomicInteger produceRequests = new AtomicInteger();
    private static Admin admin;
    private static Process follower;
    private static volatile String topic;

    public static void main(String[] arguments) {
        Local.exitAfter(() -> {
            Proxy.start(FirstBatch::forward);
            Local.firstNode(INTERNAL, Proxy.CONTROLLER, """
                    listeners=PLAINTEXT://%1$s,CLIENTS://%2$s,CONTROLLER://%3$s
                    advertised.listeners=PLAINTEXT://%1$s,CLIENTS://%4$s
                    listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT
                    """.formatted(Local.address(INTERNAL), Local.address(Proxy.BROKER), Local.address(Proxy.CONTROLLER), Proxy.ADDRESS));
            follower = Local.node(2, 19495, Proxy.CONTROLLER, "");
            admin = Admin.create(Map.of(Local.BOOTSTRAP, Local.address(INTERNAL)));
            if (loses(1)) throw new IllegalStateException("the control has failed");
            return loses(5);
        });
    }

    private static boolean loses(int inFlight) throws Exception {
        topic = "in-flight-" + inFlight;
        produceRequests.set(0);
        Local.create(admin, topic, List.of(1, 2), Map.of("min.insync.replicas", "2"));
        Local.signal("STOP", follower);
        awaitIsr(1);

        Process kcat = new ProcessBuilder("kcat", "-P", "-b", Proxy.ADDRESS, "-t", topic, "-p", "0", "-X", "enable.idempotence=true",
                "-X", "batch.num.messages=1", "-X", "max.in.flight=" + inFlight).redirectError(ProcessBuilder.Redirect.INHERIT).start();
        try (var lines = kcat.getOutputStream()) {
            lines.write("first\nsecond\n".getBytes());
        }
        // kcat exits with 0 only if every delivery report is a success.
        if (kcat.waitFor() != 0) throw new IllegalStateException("kcat has reported a failed delivery");
        var log = new TopicPartition(topic, 0);
        long written = admin.listOffsets(Map.of(log, OffsetSpec.latest())).all().get().get(log).offset();
        System.out.println("max.in.flight=" + inFlight + ": 2 records were reported as delivered, the log has " + written);
        return written < 2;
    }

    private static void forward(Socket client, Socket broker) {
        Proxy.copy(client, broker, request -> {
            if (request.getShort(0) == PRODUCE && produceRequests.incrementAndGet() == 2) {
                Local.signal("CONT", follower);
                awaitIsr(2);
                // The leader learns of the new ISR a moment after the controller has committed it.
                Thread.sleep(1_000);
            }
            return true;
        });
        // As on a slow network, the client sends its second batch before it has the response to the first.
        Proxy.copy(broker, client, response -> {
            Thread.sleep(200);
            return true;
        });
    }

    private static void awaitIsr(int size) throws Exception {
        Local.await("the ISR has " + size + " replicas", () -> Local.describe(admin, topic).isr().size() == size);
    }
}
