// A transactional producer, and a Kafka Streams program with a foreign-key join.
// Each line of standard input is a command, whose name is printed when it has succeeded. An error ends the program.

import java.io.FileReader;
import java.util.Properties;
import java.util.Scanner;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.TopologyConfig;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.state.BuiltInDslStoreSuppliers;

public class JoinAndCommit {
    public static void main(String[] arguments) throws Exception {
        KafkaProducer<String, String> producer = null;
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
            String[] words = input.nextLine().split(" ");
            switch (words[0]) {
                case "join" -> join(load(words[1]));
                case "open" -> producer = new KafkaProducer<>(load(words[1]), new StringSerializer(), new StringSerializer());
                case "init_transactions" -> producer.initTransactions();
                case "begin_transaction" -> producer.beginTransaction();
                case "produce" -> producer.send(new ProducerRecord<>(words[1], words[2])).get();
                case "flush" -> producer.flush();
                case "commit_transaction" -> producer.commitTransaction();
                case "abort_transaction" -> producer.abortTransaction();
                default -> throw new IllegalArgumentException(words[0]);
            }
            System.out.println(words[0]);
        }
    }

    static Properties load(String path) throws Exception {
        Properties properties = new Properties();
        properties.load(new FileReader(path));
        return properties;
    }

    // Joins each of the `purchases`, whose value is the key of one of the `customers`, into the topic `joined`.
    static void join(Properties properties) {
        properties.put("application.id", "shop");
        properties.put("default.key.serde", Serdes.StringSerde.class);
        properties.put("default.value.serde", Serdes.StringSerde.class);
        properties.put("dsl.store.suppliers.class", BuiltInDslStoreSuppliers.InMemoryDslStoreSuppliers.class);
        properties.put("processing.guarantee", "exactly_once_v2");
        StreamsBuilder builder = new StreamsBuilder(new TopologyConfig(new StreamsConfig(properties)));
        KTable<String, String> purchases = builder.table("purchases");
        KTable<String, String> customers = builder.table("customers");
        purchases.join(customers, (String id) -> id, (id, name) -> id + "=" + name).toStream().to("joined");
        new KafkaStreams(builder.build(), properties).start();
    }
}
