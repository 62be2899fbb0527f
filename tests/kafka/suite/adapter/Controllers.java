package adapter;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collection;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;
import kafka.server.ControllerServer;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.server.ServerSocketFactory;

/**
 * Gives the id, port, properties and formatted directory of each ControllerServer to a node of YAKt.
 *
 * <p>The ControllerServer stays as an observer that replays YAKt's log. So the harness can still read the controller's
 * state, and Kafka's code checks every record that YAKt writes.
 */
public class Controllers {
    public static final int OBSERVER_ID_OFFSET = 1_000_000;
    private static final Set<String> REPLAYED_PARTS =
        Set.of("controller", "raftManager", "metadataCache", "socketServer", "authorizer", "authorizerPlugin");
    private static final long CATCH_UP_MS = 5_000;
    /** This class has one controller, and enables eligible leader replicas while its brokers are running. */
    private static final String ENABLES_ELR = "EligibleLeaderReplicasIntegrationTest";

    static final Path HOMES = Path.of(System.getProperty("java.io.tmpdir"), "nodes");
    static final Map<Integer, Node> nodes = new ConcurrentHashMap<>();

    public static boolean isReplaced(int id) {
        return nodes.containsKey(id);
    }

    public static int port(int id) {
        return nodes.get(id).kafkaPort;
    }

    public static void start(ControllerServer observer, ServerSocketFactory sockets) throws Exception {
        KafkaConfig config = observer.config();
        if (isReplaced(config.nodeId())) return;
        Clusters.skipIfTooOld(observer.bootstrapMetadata());

        // The harness may have bound the port in advance. Closing its socket frees the port for the node.
        int port;
        try (var channel = sockets.openServerSocket(listener(config), new InetSocketAddress("localhost", 0), -1, -1)) {
            port = channel.socket().getLocalPort();
        }

        // The name makes a restarted controller find its node's data again.
        Path home = Files.createDirectories(HOMES.resolve(Integer.toHexString(config.metadataLogDir().hashCode())));
        writeProperties(config, port, home);
        Keys.convertStores(config, home);
        nodes.put(config.nodeId(), new Node(observer, port, home));
        Evidence.current.nodes.incrementAndGet();
        if (Runner.testId.contains(ENABLES_ELR)) nodes.get(config.nodeId()).storeMinIsr();
    }

    public static void stop(ControllerServer observer) throws Exception {
        Node node = nodes.remove(observer.config().nodeId());
        if (node != null) node.stop();
    }

    /** A test that stops a controller's Raft client wants a failover, so the node has to stop too. */
    public static void raftStops(Object client) throws Exception {
        if (!Evidence.isTestClass(Evidence.callerOfHookedMethod())) return;
        for (Node node : nodes.values()) {
            if (node.observer.sharedServer().raftManager().client() == client) node.stop();
        }
    }

    /** Notes that a test reads a part of the observer, and lets the observer catch up with its node first. */
    public static void inspect(ControllerServer observer, String part) throws InterruptedException {
        String caller = Evidence.callerOfHookedMethod();
        if (!caller.contains("Test") && !caller.contains("ClusterInstance")) return;
        if (Evidence.isTestClass(caller)) Evidence.current.inspected.add(part);
        if (REPLAYED_PARTS.contains(part)) catchUp(observer);
    }

    /**
     * Lets all observers catch up before a test reads the metrics of the whole JVM. An active controller has counted an
     * election before any broker learns of it, but an observer may be slower than the brokers.
     */
    public static void readMetrics() throws InterruptedException {
        if (!Evidence.isTestClass(Evidence.callerOfHookedMethod())) return;
        for (Node node : nodes.values()) catchUp(node.observer);
    }

    /** Waits until the observer has replayed what its node has committed. */
    public static void catchUp(ControllerServer observer) throws InterruptedException {
        Node node = nodes.get(observer.config().nodeId());
        var loader = observer.sharedServer().loader();
        if (node == null || loader == null) return;

        long lastOffset = node.highWatermark() - 1;
        long deadline = System.currentTimeMillis() + CATCH_UP_MS;
        while (loader.lastAppliedOffset() < lastOffset && System.currentTimeMillis() < deadline) Thread.sleep(5);
    }

    static String listener(KafkaConfig config) {
        return text(config.originals().get("controller.listener.names")).split(",")[0];
    }

    private static void writeProperties(KafkaConfig config, int port, Path home) throws IOException {
        String endpoint = listener(config) + "://localhost:";
        Properties properties = new Properties();
        config.originals().forEach((key, value) -> {
            String bound = text(value).replace(endpoint + 0, endpoint + port);
            properties.put(key, bound.replace("@localhost:0", "@localhost:" + port));
        });
        properties.put("metadata.log.dir", home.resolve("data").toString());
        try (var file = Files.newOutputStream(home.resolve("controller.properties"))) {
            properties.store(file, null);
        }
    }

    /** A config's value as it would stand in a file. */
    static String text(Object value) {
        if (value instanceof Password password) return password.value();
        if (value instanceof Class<?> type) return type.getName();
        if (value instanceof Collection<?> list) {
            return list.stream().map(Controllers::text).collect(Collectors.joining(","));
        }
        return String.valueOf(value);
    }
}
