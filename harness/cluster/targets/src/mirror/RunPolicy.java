import java.io.IOException;
import java.util.Map;
import org.apache.kafka.connect.mirror.DefaultReplicationPolicy;
import org.apache.kafka.connect.mirror.IdentityReplicationPolicy;

/**
 * Kafka's default or identity policy, with internal topics that belong to one run. With Kafka's own
 * classes, MirrorMaker creates the topic "heartbeats", and copies it despite any filter.
 */
public class RunPolicy extends DefaultReplicationPolicy {
    /** Null with the default policy. */
    private IdentityReplicationPolicy identity;
    private String[] aliases;
    private Object sourceAlias;

    // A worker must not stay connected to the user's clusters if highwater is killed.
    static {
        Thread thread = new Thread(RunPolicy::haltAtEndOfInput, "highwater-input");
        thread.setDaemon(true);
        thread.start();
    }

    private static void haltAtEndOfInput() {
        try {
            System.in.read();
        } catch (IOException error) {
            error.printStackTrace();
        }
        Runtime.getRuntime().halt(1);
    }

    @Override
    public void configure(Map<String, ?> properties) {
        super.configure(properties);
        aliases = properties.get("replication.policy.aliases").toString().split(",");
        sourceAlias = properties.get("source.cluster.alias");
        if ("true".equals(properties.get("replication.policy.identity"))) {
            identity = new IdentityReplicationPolicy();
            identity.configure(properties);
        }
    }

    @Override
    public String formatRemoteTopic(String alias, String topic) {
        return identity == null
            ? super.formatRemoteTopic(alias, topic)
            : identity.formatRemoteTopic(alias, topic);
    }

    /** An alias begins with the cluster's prefix, which may contain the separator. */
    @Override
    public String topicSource(String topic) {
        if (identity != null) return identity.topicSource(topic);
        for (String alias : aliases) {
            if (topic.startsWith(formatRemoteTopic(alias, ""))) return alias;
        }
        return null;
    }

    @Override
    public String upstreamTopic(String topic) {
        return identity == null ? super.upstreamTopic(topic) : identity.upstreamTopic(topic);
    }

    @Override
    public String offsetSyncsTopic(String otherAlias) {
        return otherAlias + ".offset-syncs.internal";
    }

    @Override
    public String heartbeatsTopic() {
        return sourceAlias + ".heartbeats.internal";
    }

    @Override
    public boolean isHeartbeatsTopic(String topic) {
        return false;
    }
}
