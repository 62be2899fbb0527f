import java.io.BufferedReader;
import java.io.FileReader;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * All Java clients, as threads of one JVM: `Clients PROPERTIES PIPE ARGUMENTS_OF_PRODUCE...`. clients.py reads the output.
 *
 * Each line in the named pipe starts a reassignment: the partition, and then its new replicas.
 */
public class Clients {
    interface Work { void run() throws Exception; }

    static final Properties COMMON = new Properties();
    static final long YEAR_MS = 365L * 24 * 3600 * 1000;

    public static void main(String[] arguments) throws Exception {
        COMMON.load(new FileReader(arguments[0]));
        Admin admin = Admin.create(settings(Map.of(
            "request.timeout.ms", "5000", "default.api.timeout.ms", "15000", "socket.connection.setup.timeout.ms", "3000")));
        start(() -> Produce.main(Arrays.copyOfRange(arguments, 2, arguments.length)));
        start(Clients::transact);
        start(Clients::consume);
        start(() -> administer(admin));
        start(() -> reassign(admin, arguments[1]));
    }

    /** A client that gives up ends the whole process, which the test notices. */
    static void start(Work work) {
        new Thread(() -> {
            try {
                work.run();
            } catch (Throwable error) {
                error.printStackTrace();
            }
            Runtime.getRuntime().halt(1);
        }).start();
    }

    static Properties settings(Map<String, String> own) {
        Properties all = new Properties();
        all.putAll(COMMON);
        all.putAll(own);
        return all;
    }

    /** Aborts every third transaction. After an error, a new producer takes over, as in a restarted application. */
    static void transact() throws InterruptedException {
        for (int number = 0; ; Thread.sleep(1000)) {
            var producer = new KafkaProducer<>(
                settings(Map.of("transactional.id", "ledger")), new StringSerializer(), new StringSerializer());
            String outcome = null;
            try {
                producer.initTransactions();
                for (; ; Thread.sleep(1000)) {
                    String value = Integer.toString(++number);
                    outcome = "aborted";  // A transaction whose commit was never asked for must not be read.
                    producer.beginTransaction();
                    producer.send(new ProducerRecord<>("ledger", 0, null, value));
                    producer.send(new ProducerRecord<>("ledger", 1, null, value));
                    producer.flush();
                    if (number % 3 == 0) {
                        producer.abortTransaction();
                    } else {
                        outcome = "unknown";
                        producer.commitTransaction();
                        outcome = "committed";
                    }
                    System.out.println("transaction " + number + " " + outcome);
                }
            } catch (KafkaException | IllegalStateException error) {
                if (outcome != null) System.out.println("transaction " + number + " " + outcome);
                System.out.println("failed " + error);
                producer.close(Duration.ZERO);
            }
        }
    }

    static void consume() {
        var own = Map.of("group.id", "readers", "isolation.level", "read_committed", "auto.offset.reset", "earliest");
        var consumer = new KafkaConsumer<>(settings(own), new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("ledger"));
        while (true) {
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                System.out.println("consumed " + record.partition() + " " + record.value());
            }
        }
    }

    /** The pauses leave the controller idle at times, because it then notices a hanging disk in another way. */
    static void administer(Admin admin) throws InterruptedException {
        var topic = new ConfigResource(ConfigResource.Type.TOPIC, "orders");
        for (int number = 0; ; number++, Thread.sleep(3000)) {
            String retention = Long.toString(YEAR_MS + number);
            var set = new AlterConfigOp(new ConfigEntry("retention.ms", retention), AlterConfigOp.OpType.SET);
            report("changed retention " + retention, admin.incrementalAlterConfigs(Map.of(topic, List.of(set))).all());
            if (number % 4 == 0) {
                var created = new NewTopic("topic" + number, 1, (short) 3);
                report("changed create " + created.name(), admin.createTopics(List.of(created)).all());
            } else if (number % 4 == 2 && number >= 18) {
                String old = "topic" + (number - 18);
                report("changed delete " + old, admin.deleteTopics(List.of(old)).all());
            }
            Recreations.step(admin, number);
        }
    }

    static void reassign(Admin admin, String pipe) throws Exception {
        var lines = new BufferedReader(new FileReader(pipe));
        for (String line; (line = lines.readLine()) != null; ) {
            List<Integer> numbers = Arrays.stream(line.split(" ")).map(Integer::valueOf).toList();
            var replicas = Optional.of(new NewPartitionReassignment(numbers.subList(1, numbers.size())));
            var move = Map.of(new TopicPartition("orders", numbers.get(0)), replicas);
            report("reassigned", admin.alterPartitionReassignments(move).all());
        }
    }

    static void report(String success, KafkaFuture<Void> result) throws InterruptedException {
        try {
            result.get();
            System.out.println(success);
        } catch (ExecutionException error) {
            System.out.println("not " + success + " " + error.getCause());
        }
    }
}
