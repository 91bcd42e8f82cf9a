import java.io.File;
import java.io.FileInputStream;
import java.io.FileNotFoundException;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.nio.charset.StandardCharsets;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.server.log.remote.storage.LocalTieredStorage;
import org.apache.kafka.server.log.remote.storage.LogSegmentData;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteResourceNotFoundException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageManager;

/**
 * Passes a broker's requests to Kafka's LocalTieredStorage, applies the store's current fault to
 * them, and logs each one. It never changes data. object_store.rs describes the files.
 */
public final class FaultyStorage implements RemoteStorageManager {
    /** An instance of LocalTieredStorage keeps every request in memory. */
    private static final int REQUESTS_PER_INSTANCE = 2000;

    private Map<String, ?> configs;
    private LocalTieredStorage storage;
    private long requests;

    private interface Call<T> {
        T run() throws RemoteStorageException;
    }

    private interface Condition {
        boolean holds() throws IOException;
    }

    @Override
    public void configure(Map<String, ?> configs) {
        this.configs = configs;
        storage();
    }

    @Override
    public Optional<RemoteLogSegmentMetadata.CustomMetadata> copyLogSegmentData(
            RemoteLogSegmentMetadata segment, LogSegmentData data) throws RemoteStorageException {
        return serve("upload", segment, () -> storage().copyLogSegmentData(segment, data));
    }

    @Override
    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int start)
            throws RemoteStorageException {
        return serve("read", segment, () -> storage().fetchLogSegment(segment, start));
    }

    @Override
    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int start, int end)
            throws RemoteStorageException {
        return serve("read", segment, () -> storage().fetchLogSegment(segment, start, end));
    }

    @Override
    public InputStream fetchIndex(RemoteLogSegmentMetadata segment, IndexType type)
            throws RemoteStorageException {
        return serve("read-index", segment, () -> storage().fetchIndex(segment, type));
    }

    @Override
    public void deleteLogSegmentData(RemoteLogSegmentMetadata segment)
            throws RemoteStorageException {
        serve("delete", segment, () -> {
            storage().deleteLogSegmentData(segment);
            return null;
        });
    }

    @Override
    public void close() {}

    private synchronized LocalTieredStorage storage() {
        if (requests++ % REQUESTS_PER_INSTANCE == 0) {
            storage = new LocalTieredStorage();
            storage.configure(configs);
        }
        return storage;
    }

    private <T> T serve(String operation, RemoteLogSegmentMetadata segment, Call<T> call)
            throws RemoteStorageException {
        try {
            return new Request(operation, segment).serve(call);
        } catch (IOException error) {
            throw new RemoteStorageException(error);
        }
    }

    private File file(String name) {
        return new File((String) configs.get("dir"), name);
    }

    /** The methods of Files would fail in a thread that the broker has interrupted. */
    private String rule() throws IOException {
        try (InputStream rule = new FileInputStream(file("rule"))) {
            return new String(rule.readAllBytes(), StandardCharsets.UTF_8);
        } catch (FileNotFoundException none) {
            return "";
        }
    }

    /** Like a read from a socket, it does not end when the thread is interrupted. */
    private static void waitWhile(Condition condition) throws IOException {
        boolean interrupted = false;
        while (condition.holds()) {
            try {
                Thread.sleep(10);
            } catch (InterruptedException deferred) {
                interrupted = true;
            }
        }
        if (interrupted) {
            Thread.currentThread().interrupt();
        }
    }

    private final class Request {
        private final long startNanos = System.nanoTime();
        private final String operation;
        private final RemoteLogSegmentMetadata segment;
        private final String partition;

        Request(String operation, RemoteLogSegmentMetadata segment) {
            this.operation = operation;
            this.segment = segment;
            this.partition = segment.topicIdPartition().topicPartition().toString();
        }

        <T> T serve(Call<T> call) throws RemoteStorageException, IOException {
            String rule = rule();
            String[] words = rule.split(" ");
            if (words[0].equals("refuse")) {
                log("refused");
                throw new RemoteStorageException("highwater has made the store unavailable");
            }
            if (words[0].equals("delay")) {
                waitWhile(() -> tookMs() < Long.parseLong(words[1]) && rule().equals(rule));
            }
            T result;
            try {
                result = call.run();
            } catch (RemoteStorageException error) {
                log(error instanceof RemoteResourceNotFoundException ? "not-found" : "failed");
                throw error;
            }
            // Only one broker can create the file, so a new leader's uploads are not stalled.
            if (words[0].equals("stall") && operation.equals("upload") && words[1].equals(partition)
                    && file("stalled-" + words[2]).createNewFile()) {
                log("stalled");
                waitWhile(() -> rule().equals(rule));
            }
            log("ok");
            return result;
        }

        private long tookMs() {
            return (System.nanoTime() - startNanos) / 1_000_000;
        }

        /** With a single append, so that the lines of several brokers do not mix. */
        private void log(String outcome) throws IOException {
            String line = String.format(Locale.ROOT, "%d\t%s\t%s\t%s\t%s\t%d\t%d\t%d\t%s\t%d\t%d\n",
                    System.currentTimeMillis(), configs.get("broker.id"), operation, partition,
                    segment.remoteLogSegmentId().id(), segment.startOffset(), segment.endOffset(),
                    segment.segmentSizeInBytes(), outcome, tookMs(), ProcessHandle.current().pid());
            try (OutputStream log = new FileOutputStream(file("requests.log"), true)) {
                log.write(line.getBytes(StandardCharsets.UTF_8));
            }
        }
    }
}
