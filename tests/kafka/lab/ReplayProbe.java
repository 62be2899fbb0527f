// Runs a main class of Kafka. Each connection to a Unix socket gets the last metadata offset that the broker has applied.
// Kafka sets that metric after all its parts have the new image: the metadata cache, the replicas, ACLs and configs.
// The arguments are the path of the socket, the class, and the arguments of that class.

import java.io.IOException;
import java.lang.management.ManagementFactory;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import javax.management.JMException;
import javax.management.ObjectName;

public class ReplayProbe {
    static long lastAppliedOffset() throws JMException {
        ObjectName metrics = new ObjectName("kafka.server:type=broker-metadata-metrics");
        Object offset = ManagementFactory.getPlatformMBeanServer().getAttribute(metrics, "last-applied-record-offset");
        return ((Number) offset).longValue();
    }

    static void serve(ServerSocketChannel server) {
        while (server.isOpen()) {
            try (SocketChannel client = server.accept()) {
                client.write(ByteBuffer.wrap(Long.toString(lastAppliedOffset()).getBytes()));
            } catch (IOException | JMException | RuntimeException exception) {
                // The client sees a connection without an answer.
            }
        }
    }

    static void close(ServerSocketChannel server) {
        try {
            server.close();
        } catch (IOException exception) {
            // The process is about to end.
        }
    }

    public static void main(String[] arguments) throws Exception {
        Path path = Path.of(arguments[0]);
        Files.deleteIfExists(path);
        ServerSocketChannel server = ServerSocketChannel.open(StandardProtocolFamily.UNIX);
        server.bind(UnixDomainSocketAddress.of(path));

        Thread thread = new Thread(() -> serve(server), "replay-probe");
        thread.setDaemon(true);
        thread.start();
        // At its exit, the JVM would wait 300 ms for a thread that is blocked in accept().
        Runtime.getRuntime().addShutdownHook(new Thread(() -> close(server)));

        String[] others = Arrays.copyOfRange(arguments, 2, arguments.length);
        Class.forName(arguments[1]).getMethod("main", String[].class).invoke(null, (Object) others);
    }
}
