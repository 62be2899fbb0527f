package adapter;

import java.util.Arrays;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArraySet;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.apache.kafka.common.metadata.RegisterBrokerRecord;

/** What happened during one test. results.py describes the fields, and verdicts.py judges them. */
public class Evidence {
    private static final Pattern SENTENCE = Pattern.compile("[^\\t\\n]*[a-z] [A-Za-z][^\\t\\n]*");

    public static volatile Evidence current = new Evidence();

    public volatile boolean kafkaLed;
    final long startedMs = System.currentTimeMillis();
    final AtomicInteger nodes = new AtomicInteger();
    final Set<Integer> brokers = new CopyOnWriteArraySet<>();
    final Set<String> inspected = new CopyOnWriteArraySet<>();
    final Set<String> failures = new CopyOnWriteArraySet<>();

    public void replayed(Object record) {
        if (record instanceof RegisterBrokerRecord registration) brokers.add(registration.brokerId());
    }

    /** Two unequal sentences fail the test, but only at its end, so that its other assertions are still checked. */
    public boolean defers(Object expected, Object actual, Throwable failure) {
        if (!Runner.onYakt || !isSentence(expected) || !isSentence(actual)) return false;
        add(failure);
        return true;
    }

    /** Records a failure with the test's line, and with its root cause. */
    void add(Throwable failure) {
        Throwable root = failure;
        while (root.getCause() != null) root = root.getCause();

        String text = describe(root);
        if (root != failure && failure instanceof AssertionError) text = describe(failure) + ", from " + text;

        // Such a text says nothing, and its line may be in a method that checks many things. So its caller is named too.
        int depth = text.equals("expected: <true> but was: <false>") ? 2 : 1;
        String place = Arrays.stream(failure.getStackTrace())
            .filter(frame -> isTestClass(frame.getClassName()))
            .limit(depth)
            .map(frame -> "line " + frame.getLineNumber() + ": ")
            .collect(Collectors.joining());
        failures.add(place + text.replaceAll("\\s+", " ").strip());
    }

    static boolean isTestClass(String name) {
        return name.endsWith("Test") || name.contains("Test$");
    }

    /** The class that has called a method of Kafka's, for a method of the adapter that Agent has inserted there. */
    static String callerOfHookedMethod() {
        return StackWalker.getInstance().walk(frames -> frames.skip(3).findFirst()).orElseThrow().getClassName();
    }

    private static String describe(Throwable failure) {
        String kind = failure instanceof AssertionError ? "" : failure.getClass().getSimpleName() + ": ";
        return kind + failure.getMessage();
    }

    private static boolean isSentence(Object value) {
        return value instanceof String text && SENTENCE.matcher(text).matches();
    }
}
