// Does for Java's consumer what consumers.py does for the others. Its arguments are the brokers and the groups.

import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.serialization.StringDeserializer;

public class Consumers {
    public static void main(String[] arguments) {
        for (String group : Arrays.copyOfRange(arguments, 1, arguments.length)) {
            new Thread(() -> consume(arguments[0], group)).start();
        }
    }

    static void consume(String servers, String group) {
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "group.id", group,
            "group.protocol", group.split("/")[0], "enable.auto.commit", false);
        while (true) {
            try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
                consumer.subscribe(List.of("ticks"));
                while (true) {
                    if (!consumer.poll(Duration.ofSeconds(1)).isEmpty()) {
                        try {
                            consumer.commitSync();
                            System.out.println(group + " committed");
                        } catch (RuntimeException error) {
                            System.out.println(group + " refused");
                        }
                    }
                }
            } catch (RuntimeException error) {
                System.out.println(group + " replaced");
            }
        }
    }
}
