import java.util.HashMap;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** The Java producer. produce.py describes the arguments and the output. */
public class Produce {
    public static void main(String[] arguments) throws InterruptedException {
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", arguments[0]));
        for (int index = 4; index < arguments.length; index++) {
            String[] setting = arguments[index].split("=", 2);
            settings.put(setting[0], setting[1]);
        }
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        while (true) {
            String value = settings.getOrDefault("client.id", "java") + "-" + System.currentTimeMillis();
            for (int partition = 0; partition < Integer.parseInt(arguments[2]); partition++) {
                producer.send(new ProducerRecord<>(arguments[1], partition, null, value), (written, error) ->
                    System.out.println(error != null
                        ? "failed " + error
                        : "acknowledged " + written.partition() + " " + value + " " + System.currentTimeMillis()));
            }
            Thread.sleep(Long.parseLong(arguments[3]));
        }
    }
}
