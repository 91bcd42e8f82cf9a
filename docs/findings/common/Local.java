import java.io.*;
import java.net.*;
import java.nio.file.*;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.TopicPartitionInfo;

/** Processes of Apache Kafka on this machine, with their files in the directory of run.sh. They end with the program. */
final class Local {
    static final Path WORK = Path.of(System.getProperty("work"));
    static final String BOOTSTRAP = "bootstrap.servers";

    /** Runs a reproduction, and exits with 1 if it has shown its bug. */
    static void exitAfter(Callable<Boolean> reproduction) {
        Runtime.getRuntime().addShutdownHook(new Thread(() -> ProcessHandle.current().children().forEach(child -> {
            child.destroyForcibly();
            child.onExit().join();
        })));
        try {
            System.exit(reproduction.call() ? 1 : 0);
        } catch (Exception error) {
            error.printStackTrace(System.out);
            System.exit(2);
        }
    }

    static String address(int port) {
        return "127.0.0.1:" + port;
    }

    /** Starts node 1 of a cluster: its only controller, and a broker. Later lines replace earlier ones. */
    static Process firstNode(int port, int controllerPort, String properties) throws Exception {
        return node(1, port, controllerPort, "process.roles=broker,controller\n"
                + "listeners=PLAINTEXT://" + address(port) + ",CONTROLLER://" + address(controllerPort) + "\n" + properties);
    }

    /** Starts a broker. */
    static Process node(int id, int port, int controllerPort, String properties) throws Exception {
        String name = "node-" + port;
        Path file = Files.writeString(WORK.resolve(name + ".properties"), """
                node.id=%d
                process.roles=broker
                listeners=PLAINTEXT://%s
                controller.quorum.voters=1@%s
                controller.listener.names=CONTROLLER
                log.dirs=%s
                log.cleaner.dedupe.buffer.size=2097152
                offsets.topic.num.partitions=1
                offsets.topic.replication.factor=1
                transaction.state.log.num.partitions=1
                transaction.state.log.replication.factor=1
                transaction.state.log.min.isr=1
                """.formatted(id, address(port), address(controllerPort), WORK.resolve(name)) + properties);
        String clusterId = controllerPort + "AAAAAAAAAAAAAAAAA";
        java(name, "kafka.tools.StorageTool", "format", "--cluster-id", clusterId, "--config", file.toString()).waitFor();
        Process node = java(name, "kafka.Kafka", file.toString());
        await(name + " listens", () -> {
            if (!node.isAlive()) throw new IOException(name + " has exited:\n" + Files.readString(WORK.resolve(name + ".log")));
            try (Socket probe = new Socket("127.0.0.1", port)) {
                return probe.isConnected();
            } catch (ConnectException notYet) {
                return false;
            }
        });
        return node;
    }

    /** Starts a class of Kafka, whose output goes to NAME.log. */
    static Process java(String name, String... arguments) throws IOException {
        var command = new ArrayList<>(List.of("java", "-Xmx384m", "-Dlog4j2.level=INFO", "-cp", System.getProperty("java.class.path")));
        command.addAll(List.of(arguments));
        var log = ProcessBuilder.Redirect.appendTo(WORK.resolve(name + ".log").toFile());
        return new ProcessBuilder(command).redirectErrorStream(true).redirectOutput(log).start();
    }

    static void signal(String name, Process process) throws Exception {
        new ProcessBuilder("sh", "-c", "kill -" + name + " " + process.pid()).start().waitFor();
    }

    /** Waits for at most two minutes. A request that fails is repeated. */
    static void await(String state, Callable<Boolean> isReached) throws Exception {
        ExecutionException last = null;
        for (long end = System.nanoTime() + 120_000_000_000L; System.nanoTime() < end; Thread.sleep(50)) {
            try {
                if (isReached.call()) return;
            } catch (ExecutionException refused) {
                last = refused;
            }
        }
        throw new IOException("timed out waiting until " + state, last);
    }

    /** Of the topic's partition 0. */
    static TopicPartitionInfo describe(Admin admin, String topic) throws Exception {
        var options = new DescribeTopicsOptions().timeoutMs(2_000);
        return admin.describeTopics(List.of(topic), options).allTopicNames().get().get(topic).partitions().get(0);
    }

    /** Creates a topic with one partition, as soon as these brokers have registered. */
    static void create(Admin admin, String topic, List<Integer> replicas, Map<String, String> settings) throws Exception {
        await("the brokers have registered", () -> admin.describeCluster().nodes().get().size() >= Collections.max(replicas));
        admin.createTopics(List.of(new NewTopic(topic, Map.of(0, replicas)).configs(settings))).all().get();
        await(topic + " has a leader", () -> describe(admin, topic).leader() != null);
    }
}
