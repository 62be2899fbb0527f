// Kafka's Admin client, and one producer for each partition, all with Kafka's defaults. The argument is the bootstrap servers.
//
// Each line of standard input is a command. Its reply is `done VALUE`, `refused EXCEPTION` if the cluster has answered with
// an error, or `error EXCEPTION`. Between the replies, the producers report the result of each record.

import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Scanner;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.FeatureUpdate;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.UpdateFeaturesOptions;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.errors.UnknownServerException;
import org.apache.kafka.common.serialization.StringSerializer;

public class AdminAndProducers {
    static final long PAUSE_MS = 200;
    static final String PADDING = " ".repeat(1_000_000);  // Two such records do not fit into one fetch.

    static String servers;
    static Admin admin;
    static final List<Writer> writers = new ArrayList<>();

    // Sends one record at a time. A shared producer would let a partition that waits delay the others on its connection.
    static class Writer extends Thread {
        final String topic;
        final int partition;
        final KafkaProducer<String, String> producer = new KafkaProducer<>(
            Map.of("bootstrap.servers", servers), new StringSerializer(), new StringSerializer());
        volatile boolean isStopped;
        int sent;

        Writer(String topic, int partition) {
            this.topic = topic;
            this.partition = partition;
        }

        public void run() {
            while (!isStopped) {
                send("");
                try {
                    Thread.sleep(PAUSE_MS);
                } catch (InterruptedException stopped) {
                    return;
                }
            }
        }

        synchronized void send(String padding) {
            String value = partition + "-" + sent++;
            try {
                long offset = producer.send(new ProducerRecord<>(topic, partition, null, value + padding)).get().offset();
                say("acknowledged", topic, partition, value, offset);
            } catch (Exception exception) {
                say("unacknowledged", topic, partition, value, exception);
            }
        }
    }

    static void say(Object... words) {
        System.out.println(String.join(" ", Arrays.stream(words).map(String::valueOf).toList()).replace('\n', ' '));
    }

    static void write(String topic, int partition) {
        Writer writer = new Writer(topic, partition);
        writers.add(writer);
        writer.start();
    }

    static void fill(String topic, int partition, int megabytes) {
        Writer writer = writers.stream().filter(one -> one.topic.equals(topic) && one.partition == partition).findAny().get();
        synchronized (writer) {
            for (int i = 0; i < megabytes; i++) {
                writer.send(PADDING);
            }
        }
    }

    static void stopWriting() throws InterruptedException {
        for (Writer writer : writers) {
            writer.isStopped = true;
            writer.producer.close(Duration.ZERO);
            writer.join();
        }
    }

    static void create(String topic, int partitions, String factor) throws Exception {
        Optional<Short> replicas = factor.equals("default") ? Optional.empty() : Optional.of(Short.valueOf(factor));
        admin.createTopics(List.of(new NewTopic(topic, Optional.of(partitions), replicas))).all().get();
    }

    // What an application does at its start. The reply comes at once, and `created TOPIC` follows.
    static void keepCreating(String topic, int partitions, String factor) {
        new Thread(() -> {
            try {
                while (true) {
                    try {
                        create(topic, partitions, factor);
                        break;
                    } catch (ExecutionException exception) {
                        if (exception.getCause() instanceof TopicExistsException) {
                            break;  // An attempt has timed out, and succeeded nevertheless.
                        }
                        say("not-created", topic, exception.getCause());
                        Thread.sleep(PAUSE_MS);
                    }
                }
                say("created", topic);
            } catch (Exception exception) {
                exception.printStackTrace();
            }
        }).start();
    }

    // Without replicas, the reassignment is cancelled.
    static void reassign(String topic, int partition, String[] replicas) throws Exception {
        List<Integer> ids = Arrays.stream(replicas).map(Integer::valueOf).toList();
        Optional<NewPartitionReassignment> target = ids.isEmpty() ? Optional.empty() : Optional.of(new NewPartitionReassignment(ids));
        admin.alterPartitionReassignments(Map.of(new TopicPartition(topic, partition), target)).all().get();
    }

    // `topic/NAME`, `broker/ID`, or `broker/` for all brokers.
    static ConfigResource resource(String entity) {
        String[] parts = entity.split("/", -1);
        return new ConfigResource(ConfigResource.Type.valueOf(parts[0].toUpperCase()), parts[1]);
    }

    static void alterConfig(String entity, String key, String value, AlterConfigOp.OpType operation) throws Exception {
        AlterConfigOp change = new AlterConfigOp(new ConfigEntry(key, value), operation);
        admin.incrementalAlterConfigs(Map.of(resource(entity), List.of(change))).all().get();
    }

    static String describeConfig(String entity, String key) throws Exception {
        return admin.describeConfigs(List.of(resource(entity))).all().get().get(resource(entity)).get(key).value();
    }

    static void raiseLevel(String feature, short level) throws Exception {
        FeatureUpdate update = new FeatureUpdate(level, FeatureUpdate.UpgradeType.UPGRADE);
        admin.updateFeatures(Map.of(feature, update), new UpdateFeaturesOptions()).all().get();
    }

    static String run(String[] words) throws Exception {
        switch (words[0]) {
            case "write" -> write(words[1], Integer.parseInt(words[2]));
            case "fill" -> fill(words[1], Integer.parseInt(words[2]), Integer.parseInt(words[3]));
            case "stop-writing" -> stopWriting();
            case "create" -> create(words[1], Integer.parseInt(words[2]), words[3]);
            case "keep-creating" -> keepCreating(words[1], Integer.parseInt(words[2]), words[3]);
            case "add-partitions" -> admin.createPartitions(Map.of(words[1], NewPartitions.increaseTo(Integer.parseInt(words[2])))).all().get();
            case "reassign" -> reassign(words[1], Integer.parseInt(words[2]), Arrays.copyOfRange(words, 3, words.length));
            case "set-config" -> alterConfig(words[1], words[2], words[3], AlterConfigOp.OpType.SET);
            case "delete-config" -> alterConfig(words[1], words[2], null, AlterConfigOp.OpType.DELETE);
            case "raise-level" -> raiseLevel(words[1], Short.parseShort(words[2]));
            case "describe-config" -> {
                return describeConfig(words[1], words[2]);
            }
            default -> throw new IllegalArgumentException(words[0]);
        }
        return "";
    }

    public static void main(String[] arguments) {
        servers = arguments[0];
        admin = Admin.create(Map.of("bootstrap.servers", servers));
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
            try {
                say("done", run(input.nextLine().split(" ")));
            } catch (ExecutionException exception) {
                Throwable cause = exception.getCause();
                boolean isUnknown = cause instanceof TimeoutException || cause instanceof UnknownServerException;
                say(isUnknown ? "error" : "refused", cause);
            } catch (Exception exception) {
                say("error", exception);
            }
        }
        System.exit(0);
    }
}
