package adapter;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.net.Socket;
import java.nio.file.Path;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import kafka.server.ControllerServer;

/** A running node of YAKt. sandbox.py forks one for each connection, and node.py sends its output over it. */
class Node {
    private static final int SANDBOX_PORT = 7000;
    private static final int STOP_MS = 60_000;

    final ControllerServer observer;
    final int kafkaPort;
    private final int id;
    private final Socket connection = new Socket("127.0.0.1", SANDBOX_PORT);
    private final BufferedReader output = reader(connection);
    private final Thread logger = new Thread(() -> output.lines().forEach(this::log), "yakt-output");
    private final long pid;
    private final int linePort;
    private volatile String lastLine = "";

    /** Returns when the node serves requests. */
    Node(ControllerServer observer, int kafkaPort, Path home) throws IOException {
        this.observer = observer;
        this.id = observer.config().nodeId();
        this.kafkaPort = kafkaPort;
        String request = String.join("\t", home.toString(), observer.config().metadataLogDir(), Runner.testId);
        connection.getOutputStream().write((request + "\n").getBytes());

        String announcement = awaitLine("configured: ");
        pid = number(announcement, "pid");
        linePort = (int) number(announcement, "line_port");
        awaitLine(" serving: ");
        logger.start();
    }

    /** Sends SIGTERM. A node that has crashed or does not stop fails the test. */
    void stop() throws IOException, InterruptedException {
        ProcessHandle.of(pid).ifPresent(ProcessHandle::destroy);
        logger.join(STOP_MS);
        if (!lastLine.equals("exit status 0")) {
            Evidence.current.failures.add("node " + id + " did not stop cleanly: " + lastLine);
            ProcessHandle.of(pid).ifPresent(ProcessHandle::destroyForcibly);
        }
        connection.close();
    }

    /** 0 if the node does not tell, because it has no quorum or requires a login. */
    long highWatermark() {
        try {
            return number(ask("QUORUM SHOW timeout=500"), "high_watermark");
        } catch (IOException | UncheckedIOException unavailable) {
            return 0;
        }
    }

    /** Follows the advice with which a node refuses to enable eligible leader replicas. Kafka stores the same value. */
    void storeMinIsr() throws IOException {
        String status = ask("CONFIG SET broker/ min.insync.replicas=1");
        if (!status.startsWith("OK")) throw new IllegalStateException("node " + id + " has answered " + status);
    }

    /** The last line of the reply to a command of the line protocol. */
    private String ask(String command) throws IOException {
        try (Socket socket = new Socket("127.0.0.1", linePort)) {
            socket.setSoTimeout(10_000);
            socket.getOutputStream().write((command + "\n").getBytes());
            return reader(socket).lines().filter(line -> !line.startsWith("-")).findFirst().orElse("");
        }
    }

    private String awaitLine(String part) throws IOException {
        for (String line; (line = output.readLine()) != null && !line.startsWith("exit status"); ) {
            log(line);
            if (line.contains(part)) return line;
        }
        connection.close();
        throw new IllegalStateException("node " + id + " did not start: " + lastLine);
    }

    private void log(String line) {
        lastLine = line;
        Runner.LOG.println("yakt " + id + ": " + line);
        // A node survives a bug in the handling of one request, and the client's retry could hide that bug.
        if (line.contains("Traceback (most recent call last)")) {
            Evidence.current.failures.add("node " + id + " has logged a traceback");
        }
    }

    private static BufferedReader reader(Socket socket) throws IOException {
        return new BufferedReader(new InputStreamReader(socket.getInputStream()));
    }

    private static long number(String line, String key) {
        Matcher field = Pattern.compile("\\b" + key + "=(\\d+)").matcher(line);
        return field.find() ? Long.parseLong(field.group(1)) : 0;
    }
}
