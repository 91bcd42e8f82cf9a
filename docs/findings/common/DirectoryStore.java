import java.io.*;
import java.nio.file.*;
import java.util.*;
import org.apache.kafka.server.log.remote.storage.*;

/** A remote tier in a directory. Deletions of a topic's segments fail while it has the file TOPIC.refuse. */
public class DirectoryStore implements RemoteStorageManager {
    private Path root;

    public void configure(Map<String, ?> settings) {
        root = Path.of((String) settings.get("dir"));
    }

    private Path file(RemoteLogSegmentMetadata segment, Object part) {
        return root.resolve(segment.remoteLogSegmentId().id() + "." + part);
    }

    public Optional<RemoteLogSegmentMetadata.CustomMetadata> copyLogSegmentData(RemoteLogSegmentMetadata segment, LogSegmentData data)
            throws RemoteStorageException {
        try (var epochs = Files.newByteChannel(Files.createFile(file(segment, IndexType.LEADER_EPOCH)), StandardOpenOption.WRITE)) {
            epochs.write(data.leaderEpochIndex());
            Files.copy(data.logSegment(), file(segment, "log"));
            Files.copy(data.offsetIndex(), file(segment, IndexType.OFFSET));
            Files.copy(data.timeIndex(), file(segment, IndexType.TIMESTAMP));
            Files.copy(data.producerSnapshotIndex(), file(segment, IndexType.PRODUCER_SNAPSHOT));
            if (data.transactionIndex().isPresent()) Files.copy(data.transactionIndex().get(), file(segment, IndexType.TRANSACTION));
            return Optional.empty();
        } catch (IOException error) {
            throw new RemoteStorageException(error);
        }
    }

    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int from) throws RemoteStorageException {
        return fetchLogSegment(segment, from, segment.segmentSizeInBytes() - 1);
    }

    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int from, int last) throws RemoteStorageException {
        return new ByteArrayInputStream(read(file(segment, "log")), from, last + 1 - from);
    }

    public InputStream fetchIndex(RemoteLogSegmentMetadata segment, IndexType type) throws RemoteStorageException {
        return new ByteArrayInputStream(read(file(segment, type)));
    }

    private static byte[] read(Path file) throws RemoteStorageException {
        try {
            return Files.readAllBytes(file);
        } catch (NoSuchFileException error) {
            throw new RemoteResourceNotFoundException(error);
        } catch (IOException error) {
            throw new RemoteStorageException(error);
        }
    }

    public void deleteLogSegmentData(RemoteLogSegmentMetadata segment) throws RemoteStorageException {
        if (Files.exists(root.resolve(segment.topicIdPartition().topic() + ".refuse"))) throw new RemoteStorageException("unavailable");
        file(segment, "log").toFile().delete();
        for (var type : IndexType.values()) file(segment, type).toFile().delete();
    }

    public void close() {}
}
