// Runs main classes one after another in this JVM, so that only the first has to wait for its start.
// A request is a line of words in base64: the class, its standard input, its arguments. The response is four lines:
// the exit status, what the class wrote to standard output and standard error, in base64, and whether a client still runs.
// Kafka's programs exit through Kafka's class Exit, whose behaviour can be replaced. The shutdown hooks that
// they register there run at the end of each program; one of them closes the producer, which sends its last records.

import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.function.BiConsumer;

public class Tools {
    static class ExitException extends RuntimeException {}

    static final ByteArrayOutputStream out = new ByteArrayOutputStream();
    static final ByteArrayOutputStream err = new ByteArrayOutputStream();
    static final List<Runnable> shutdownHooks = new ArrayList<>();
    static boolean hasExited;
    static int status;

    // Only the first exit counts: some programs catch the exception that ends them, and exit a second time.
    static void exit(int exitStatus) {
        if (!hasExited) {
            hasExited = true;
            status = exitStatus;
            List.copyOf(shutdownHooks).forEach(Runnable::run);
            System.setOut(new PrintStream(OutputStream.nullOutputStream()));
            System.setErr(new PrintStream(OutputStream.nullOutputStream()));
        }
    }

    static void run(String main, String[] arguments) throws Exception {
        try {
            Class.forName(main).getMethod("main", String[].class).invoke(null, (Object) arguments);
            exit(0);
        } catch (InvocationTargetException exception) {
            exception.getCause().printStackTrace();
            exit(1);
        }
    }

    // Some programs leave it to the JVM's exit to close their clients. Here, those would reconnect for ever.
    static boolean hasOpenClient() {
        return Thread.getAllStackTraces().keySet().stream().map(Thread::getName).anyMatch(
            name -> name.matches("kafka-(admin-client|producer-network)-thread.*|consumer_background_thread.*"));
    }

    // Kafka 4.4 moved the class to another package, so it is found by name.
    static Class<?> exitClass() throws ClassNotFoundException {
        try {
            return Class.forName("org.apache.kafka.common.utils.internals.Exit");
        } catch (ClassNotFoundException older) {
            return Class.forName("org.apache.kafka.common.utils.Exit");
        }
    }

    // Calls a setter of Exit. Each takes an interface of its own, whose only method has two arguments.
    static void replace(String setter, String type, BiConsumer<Object, Object> behaviour) throws Exception {
        Class<?> exit = exitClass();
        Class<?> taken = Class.forName(exit.getName() + "$" + type);
        Object proxy = Proxy.newProxyInstance(exit.getClassLoader(), new Class<?>[] {taken}, (self, method, given) -> {
            behaviour.accept(given[0], given[1]);
            return null;
        });
        exit.getMethod(setter, taken).invoke(null, proxy);
    }

    public static void main(String[] none) throws Exception {
        BiConsumer<Object, Object> exitByThrowing = (status, message) -> {
            if (message != null) {
                System.err.println(message);
            }
            exit((Integer) status);
            throw new ExitException();
        };
        replace("setExitProcedure", "Procedure", exitByThrowing);
        replace("setHaltProcedure", "Procedure", exitByThrowing);
        replace("setShutdownHookAdder", "ShutdownHookAdder", (name, hook) -> shutdownHooks.add((Runnable) hook));
        Base64.Encoder encoder = Base64.getEncoder();
        PrintStream answers = System.out;
        BufferedReader requests = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = requests.readLine()) != null; ) {
            String[] words = line.split(" ", -1);
            for (int i = 0; i < words.length; i++) {
                words[i] = new String(Base64.getDecoder().decode(words[i]), "UTF-8");
            }
            out.reset();
            err.reset();
            shutdownHooks.clear();
            hasExited = false;
            System.setOut(new PrintStream(out, true, "UTF-8"));  // some programs close this stream
            System.setErr(new PrintStream(err, true, "UTF-8"));
            System.setIn(new ByteArrayInputStream(words[1].getBytes("UTF-8")));
            run(words[0], Arrays.copyOfRange(words, 2, words.length));
            answers.println(status);
            answers.println(encoder.encodeToString(out.toByteArray()));
            answers.println(encoder.encodeToString(err.toByteArray()));
            answers.println(hasOpenClient());
            answers.flush();
        }
    }
}
