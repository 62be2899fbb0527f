import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** The Java producer with its default settings. produce.py describes the arguments and the output. */
public class Produce {
    public static void main(String[] arguments) throws InterruptedException {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0]);
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        while (true) {
            String value = "java-" + System.currentTimeMillis();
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
