// Counts the moves of kafka-reassign-partitions.sh --generate, by calling its placement without a cluster.
// The arguments are an assignment in Kafka's JSON, and the brokers that may be used, as ID=RACK,…

import java.lang.reflect.Method;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.metadata.placement.UsableBroker;
import org.apache.kafka.tools.reassign.ReassignPartitionsCommand;

public class Generate {
    @SuppressWarnings("unchecked")
    public static void main(String[] arguments) throws Exception {
        Map<TopicPartition, List<Integer>> current = new HashMap<>();
        for (JsonNode row : new ObjectMapper().readTree(Files.readAllBytes(Path.of(arguments[0]))).get("partitions")) {
            List<Integer> replicas = new ArrayList<>();
            row.get("replicas").forEach(one -> replicas.add(one.asInt()));
            current.put(new TopicPartition(row.get("topic").asText(), row.get("partition").asInt()), replicas);
        }
        List<UsableBroker> brokers = new ArrayList<>();
        for (String word : arguments[1].split(",")) {
            String[] parts = word.split("=");
            brokers.add(new UsableBroker(Integer.parseInt(parts[0]), Optional.of(parts[1]), false));
        }
        Method place = ReassignPartitionsCommand.class.getDeclaredMethod("calculateAssignment", Map.class, List.class);
        place.setAccessible(true);
        long moves = 0;
        for (var placed : ((Map<TopicPartition, List<Integer>>) place.invoke(null, current, brokers)).entrySet()) {
            moves += placed.getValue().stream().filter(one -> !current.get(placed.getKey()).contains(one)).count();
        }
        System.out.println(moves);
    }
}
