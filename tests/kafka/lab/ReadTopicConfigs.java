import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.storage.internals.log.LogConfig;

/** For each line KEY=VALUE, with a URL-encoded value, prints whether a broker could open a log with that config. */
public class ReadTopicConfigs {
    public static void main(String[] arguments) {
        Scanner lines = new Scanner(System.in);
        while (lines.hasNextLine()) {
            String[] pair = lines.nextLine().split("=", 2);
            String value = URLDecoder.decode(pair[1], StandardCharsets.UTF_8);
            try {
                new LogConfig(Map.of(pair[0], value));
                System.out.println("readable");
            } catch (RuntimeException refusal) {
                System.out.println("unreadable");
            }
        }
    }
}
