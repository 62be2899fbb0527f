// Carries out the lines that actors.py describes, and answers each with one line. Its argument is the brokers.

import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

public class Actor {
    public static void main(String[] arguments) {
        Map<String, KafkaProducer<String, String>> producers = new HashMap<>();
        for (Scanner lines = new Scanner(System.in); lines.hasNextLine();) {
            String[] words = lines.nextLine().split(" ");
            Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", arguments[0]));
            KafkaProducer<String, String> producer = producers.get(words[1]);
            List<String> values = new ArrayList<>();
            try {
                switch (words[0]) {
                    case "init" -> {
                        settings.putAll(Map.of("transactional.id", words[2], "transaction.timeout.ms",
                            words.length > 3 ? Integer.parseInt(words[3]) : 120000));
                        producers.put(words[1], new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer()));
                        producers.get(words[1]).initTransactions();
                    }
                    case "begin" -> producer.beginTransaction();
                    case "send" -> producer.send(new ProducerRecord<>(words[2], words[3])).get();
                    case "commit" -> producer.commitTransaction();
                    case "abort" -> producer.abortTransaction();
                    default -> read(settings, words, values);
                }
                System.out.println("ok " + String.join(" ", values));
            } catch (Exception error) {
                System.out.println(("error " + error + " " + error.getCause()).replace('\n', ' '));
            }
        }
    }

    static void read(Map<String, Object> settings, String[] words, List<String> values) {
        settings.putAll(Map.of("isolation.level", "read_committed", "auto.offset.reset", "earliest"));
        if (words.length > 2) {
            settings.putAll(Map.of("group.id", words[2], "group.protocol", "consumer"));
        }
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            if (words.length > 2) {
                consumer.subscribe(new SubscriptionPattern(words[1]));
            } else {
                consumer.assign(List.of(new TopicPartition(words[1], 0)));
            }
            while (!values.contains("end")) {
                consumer.poll(Duration.ofMillis(500)).forEach(record -> values.add(record.value()));
            }
        }
    }
}
