package adapter;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.common.utils.Utils;
import org.junit.platform.engine.DiscoverySelector;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.TestTag;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.Launcher;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.TestPlan;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/**
 * Runs JUnit for jvm.py. A request is a line: `list CLASS`, or `yakt ID` or `kafka ID` with JUnit's id of a test.
 * The reply has a line of JSON for each test. Its last line is `end`, or `spoiled` if this JVM must not be used again.
 */
public class Runner implements TestExecutionListener {
    static final PrintStream LOG = System.err;
    private static final PrintStream REPLIES = System.out;
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final Launcher JUNIT = LauncherFactory.create();

    public static volatile boolean onYakt;
    static volatile String testId = "";

    public static void main(String[] arguments) {
        // Tests of tools use the standard streams themselves.
        var requests = new BufferedReader(new InputStreamReader(System.in));
        System.setIn(InputStream.nullInputStream());
        System.setOut(LOG);

        try {
            for (String request; (request = requests.readLine()) != null; ) {
                String[] words = request.split(" ", 2);
                onYakt = words[0].equals("yakt");
                if (words[0].equals("list")) list(words[1]);
                else run(words[1]);
                REPLIES.println(hasLeftovers() ? "spoiled" : "end");
            }
        } catch (Throwable failure) {
            failure.printStackTrace(LOG);
        }
        Runtime.getRuntime().halt(0);
    }

    private static void list(String className) {
        TestPlan plan = discover(DiscoverySelectors.selectClass(className));
        for (TestIdentifier root : plan.getRoots()) {
            for (TestIdentifier test : plan.getDescendants(root)) {
                if (test.getSource().orElse(null) instanceof MethodSource method) {
                    reply(Map.of(
                        "name", method.getClassName() + "#" + method.getMethodName(),
                        "id", test.getUniqueId(),
                        "is_tagged", test.getTags().contains(TestTag.create("integration"))));
                }
            }
        }
    }

    private static void run(String id) throws Exception {
        testId = id;
        Evidence.current = new Evidence();
        JUNIT.execute(discover(DiscoverySelectors.selectUniqueId(id)), new Runner());
        Utils.delete(Controllers.HOMES.toFile());
    }

    private static TestPlan discover(DiscoverySelector selector) {
        return JUNIT.discover(LauncherDiscoveryRequestBuilder.request()
            .selectors(selector)
            .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true")
            .configurationParameter("junit.jupiter.execution.timeout.default", "300s")
            .build());
    }

    /** Whether a test has left servers or clients running, for which Kafka's harness would fail later tests. */
    private static boolean hasLeftovers() throws InterruptedException {
        for (Thread thread : Thread.getAllStackTraces().keySet()) {
            if (thread.getName().matches(".*(kafka-|event-handler|yakt-).*")) {
                thread.join(1000);
                if (thread.isAlive()) return true;
            }
        }
        return false;
    }

    @Override
    public void executionStarted(TestIdentifier test) {
        LOG.println("=== " + test.getDisplayName());
        Keys.startTest();
        Clusters.isSplit = false;
    }

    @Override
    public void executionSkipped(TestIdentifier test, String reason) {
        Evidence.current.failures.add(reason);
        report(test, "skipped");
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        Set<String> failures = Evidence.current.failures;
        boolean isSkipped = result.getStatus() == TestExecutionResult.Status.ABORTED && failures.isEmpty();
        result.getThrowable().ifPresent(failure -> {
            failure.printStackTrace(LOG);
            Evidence.current.add(failure);
            // A failure of the cleanup, such as a record that Kafka could not replay, must not hide behind another.
            List.of(failure.getSuppressed()).forEach(Evidence.current::add);
        });

        if (isSkipped) report(test, "skipped");
        else if (!failures.isEmpty()) report(test, "failed");
        else if (test.isTest()) report(test, "passed");
    }

    private static void report(TestIdentifier test, String outcome) {
        Evidence evidence = Evidence.current;
        Evidence.current = new Evidence();
        reply(Map.of(
            "id", test.getUniqueId(),
            "outcome", outcome,
            "failures", evidence.failures,
            "seconds", (System.currentTimeMillis() - evidence.startedMs) / 1000.0,
            "nodes", evidence.nodes.get(),
            "brokers", evidence.brokers.size(),
            "kafka_led", evidence.kafkaLed,
            "inspected", evidence.inspected));
    }

    private static void reply(Map<String, Object> fields) {
        REPLIES.println(JSON.valueToTree(fields).toString());
    }
}
