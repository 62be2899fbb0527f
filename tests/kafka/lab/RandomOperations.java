package org.apache.kafka.controller;

import java.util.AbstractMap.SimpleImmutableEntry;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Random;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.AlterConfigOp.OpType;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.AlterPartitionReassignmentsRequestData;
import org.apache.kafka.common.message.AlterPartitionReassignmentsRequestData.ReassignablePartition;
import org.apache.kafka.common.message.AlterPartitionReassignmentsRequestData.ReassignableTopic;
import org.apache.kafka.common.message.AlterPartitionRequestData;
import org.apache.kafka.common.message.BrokerHeartbeatRequestData;
import org.apache.kafka.common.message.BrokerRegistrationRequestData;
import org.apache.kafka.common.message.CreateTopicsRequestData;
import org.apache.kafka.common.message.ElectLeadersRequestData;
import org.apache.kafka.common.message.RequestHeaderData;
import org.apache.kafka.common.metadata.*;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.ApiError;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.utils.internals.LogContext;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.controller.metrics.QuorumControllerMetrics;
import org.apache.kafka.metadata.BrokerRegistration;
import org.apache.kafka.metadata.PartitionRegistration;
import org.apache.kafka.metadata.Replicas;
import org.apache.kafka.metadata.VersionRange;
import org.apache.kafka.metadata.placement.StripedReplicaPlacer;
import org.apache.kafka.server.common.ApiMessageAndVersion;
import org.apache.kafka.timeline.SnapshotRegistry;

/**
 * Puts random operations to the parts of Kafka's controller, and prints a JSON line for each: what was asked, the error
 * code, and the partitions and brokers that have changed. Arguments: a seed, and the number of operations.
 */
public class RandomOperations {
    static final int BROKERS = 5;
    static final long SESSION_MS = 9000;
    static final long CAUGHT_UP = Long.MAX_VALUE - 1;
    static final String MIN_ISR = "min.insync.replicas", UNCLEAN = "unclean.leader.election.enable";
    static final Map<String, VersionRange> FEATURES = Map.of(
        "metadata.version", VersionRange.of(1, 33), "kraft.version", VersionRange.of(0, 1),
        "eligible.leader.replicas.version", VersionRange.of(0, 1));

    /** A clock that only the program advances. */
    static class Clock implements Time {
        long ms = 1_000_000;
        public long milliseconds() { return ms; }
        public long nanoseconds() { return TimeUnit.MILLISECONDS.toNanos(ms); }
        public void sleep(long more) { ms += more; }
        public void waitObject(Object one, Supplier<Boolean> condition, long until) { throw new UnsupportedOperationException(); }
    }

    final Random random;
    final Clock clock = new Clock();
    final FeatureControlManager features;
    final ClusterControlManager cluster;
    final ConfigurationControlManager configs;
    final ReplicationControlManager replication;
    final Map<String, Uuid> topics = new TreeMap<>();
    final Map<Integer, Integer> incarnations = new TreeMap<>();
    final Map<String, String> shown = new LinkedHashMap<>();
    long offset = 1;
    int topicCount = 0;

    RandomOperations(long seed) {
        random = new Random(seed);
        SnapshotRegistry registry = new SnapshotRegistry(new LogContext());
        features = new FeatureControlManager.Builder().setSnapshotRegistry(registry)
            .setQuorumFeatures(new QuorumFeatures(1, FEATURES, List.of(1))).build();
        features.replay(new FeatureLevelRecord().setName("metadata.version").setFeatureLevel((short) 33));
        cluster = new ClusterControlManager.Builder().setSnapshotRegistry(registry).setClusterId("cluster").setTime(clock)
            .setSessionTimeoutNs(TimeUnit.MILLISECONDS.toNanos(SESSION_MS)).setFeatureControlManager(features)
            .setReplicaPlacer(new StripedReplicaPlacer(random))
            .setMetrics(new QuorumControllerMetrics(Optional.empty(), clock, (int) SESSION_MS))
            .setBrokerShutdownHandler(this::handleShutdown).build();
        configs = new ConfigurationControlManager.Builder().setSnapshotRegistry(registry).setFeatureControl(features)
            .setKafkaConfigSchema(kafka.server.KafkaRaftServer.configSchema()).build();
        replication = new ReplicationControlManager.Builder().setSnapshotRegistry(registry).setFeatureControl(features)
            .setClusterControl(cluster).setConfigurationControl(configs).build();
        cluster.activate();
    }

    void handleShutdown(int broker, boolean isClean, List<ApiMessageAndVersion> records) {
        replication.handleBrokerShutdown(broker, isClean, records);
    }

    static ControllerRequestContext context(int version) {
        return new ControllerRequestContext(
            new RequestHeaderData().setRequestApiVersion((short) version), KafkaPrincipal.ANONYMOUS, OptionalLong.empty());
    }

    // --- Records

    void replay(List<ApiMessageAndVersion> records) {
        for (ApiMessageAndVersion one : records) {
            ApiMessage record = one.message();
            if (record instanceof TopicRecord it) { replication.replay(it); topics.put(it.name(), it.topicId()); }
            else if (record instanceof PartitionRecord it) replication.replay(it);
            else if (record instanceof PartitionChangeRecord it) replication.replay(it);
            else if (record instanceof RemoveTopicRecord it) { topics.values().remove(it.topicId()); replication.replay(it); }
            else if (record instanceof ClearElrRecord it) replication.replay(it);
            else if (record instanceof ConfigRecord it) configs.replay(it);
            else if (record instanceof FeatureLevelRecord it) features.replay(it);
            else if (record instanceof RegisterBrokerRecord it) cluster.replay(it, offset);
            else if (record instanceof UnregisterBrokerRecord it) cluster.replay(it);
            else if (record instanceof BrokerRegistrationChangeRecord it) cluster.replay(it);
            else throw new IllegalStateException(record.toString());
            offset++;
        }
    }

    <T> T take(ControllerResult<T> result) {
        replay(result.records());
        return result.response();
    }

    // --- Operations: each returns the error code

    short register(int broker, int incarnation, boolean isClean) {
        BrokerRegistration before = cluster.registration(broker);
        BrokerRegistrationRequestData request = new BrokerRegistrationRequestData().setBrokerId(broker).setClusterId("cluster")
            .setRack(rack(broker)).setIncarnationId(new Uuid(broker, incarnation)).setLogDirs(List.of(new Uuid(7, broker)))
            .setPreviousBrokerEpoch(isClean && before != null ? before.epoch() : -1);
        FEATURES.forEach((name, range) -> request.features().add(new BrokerRegistrationRequestData.Feature().setName(name)
            .setMinSupportedVersion(range.min()).setMaxSupportedVersion(range.max())));
        take(cluster.registerBroker(request, offset, features.finalizedFeatures(Long.MAX_VALUE), true));
        return 0;
    }

    short heartbeat(int broker, boolean fence, boolean shutdown) {
        BrokerRegistration row = cluster.registration(broker);
        long epoch = row == null ? -1 : row.epoch();
        cluster.trackBrokerHeartbeat(broker, epoch);
        boolean began = take(replication.processBrokerHeartbeat(
            new BrokerHeartbeatRequestData().setBrokerId(broker).setBrokerEpoch(epoch).setCurrentMetadataOffset(CAUGHT_UP)
                .setWantFence(fence).setWantShutDown(shutdown),
            cluster.registerBrokerRecordOffset(broker).orElse(0))).inControlledShutdown();
        if (began) cluster.heartbeatManager().maybeUpdateControlledShutdownOffset(broker, offset - 1);
        return 0;
    }

    short pass(int ms) {
        clock.ms += ms;
        while (take(replication.maybeFenceOneStaleBroker())) { }
        return 0;
    }

    short create(String name, List<List<Integer>> assignment, String minIsr) {
        CreateTopicsRequestData.CreatableTopic topic = new CreateTopicsRequestData.CreatableTopic().setName(name)
            .setNumPartitions(-1).setReplicationFactor((short) -1);
        for (int i = 0; i < assignment.size(); i++)
            topic.assignments().add(new CreateTopicsRequestData.CreatableReplicaAssignment().setPartitionIndex(i).setBrokerIds(assignment.get(i)));
        if (minIsr != null) topic.configs().add(new CreateTopicsRequestData.CreatableTopicConfig().setName(MIN_ISR).setValue(minIsr));
        CreateTopicsRequestData request = new CreateTopicsRequestData();
        request.topics().add(topic);
        return take(replication.createTopics(context(7), request, Set.of(name), false)).topics().find(name).errorCode();
    }

    static String rack(int broker) { return "r" + broker % 3; }

    /** Lets the controller place a topic, notes how many of its replicas each rack has, and deletes it again. */
    short place(int replicas, List<Long> perRack) {
        CreateTopicsRequestData request = new CreateTopicsRequestData();
        request.topics().add(new CreateTopicsRequestData.CreatableTopic().setName("placed").setNumPartitions(1)
            .setReplicationFactor((short) replicas));
        short error = take(replication.createTopics(context(7), request, Set.of("placed"), false)).topics().find("placed").errorCode();
        if (error != 0) return error;
        Arrays.stream(replication.getPartition(topics.get("placed"), 0).replicas).boxed()
            .collect(Collectors.groupingBy(RandomOperations::rack, Collectors.counting())).values().stream().sorted().forEach(perRack::add);
        return delete("placed");
    }

    short delete(String name) {
        return take(replication.deleteTopics(context(6), List.of(topics.get(name)))).values().iterator().next().error().code();
    }

    short alter(int broker, String topic, int number, List<Integer> isr, int leaderEpoch, int partitionEpoch, int recovery) {
        BrokerRegistration row = cluster.registration(broker);
        AlterPartitionRequestData.PartitionData partition = new AlterPartitionRequestData.PartitionData().setPartitionIndex(number)
            .setLeaderEpoch(leaderEpoch).setPartitionEpoch(partitionEpoch).setLeaderRecoveryState((byte) recovery)
            .setNewIsrWithEpochs(isr.stream().map(one -> new AlterPartitionRequestData.BrokerState().setBrokerId(one)
                .setBrokerEpoch(-1)).toList());
        var response = take(replication.alterPartition(context(3), new AlterPartitionRequestData().setBrokerId(broker)
            .setBrokerEpoch(row == null ? -1 : row.epoch()).setTopics(List.of(new AlterPartitionRequestData.TopicData()
                .setTopicId(topics.get(topic)).setPartitions(List.of(partition))))));
        return response.errorCode() != 0 ? response.errorCode() : response.topics().get(0).partitions().get(0).errorCode();
    }

    short elect(String topic, int number, boolean isUnclean) {
        ElectLeadersRequestData request = new ElectLeadersRequestData().setElectionType((byte) (isUnclean ? 1 : 0));
        request.setTopicPartitions(new ElectLeadersRequestData.TopicPartitionsCollection());
        request.topicPartitions().add(new ElectLeadersRequestData.TopicPartitions().setTopic(topic).setPartitions(List.of(number)));
        return take(replication.electLeaders(request)).replicaElectionResults().get(0).partitionResult().get(0).errorCode();
    }

    short reassign(String topic, int number, List<Integer> replicas) {
        return take(replication.alterPartitionReassignments(new AlterPartitionReassignmentsRequestData().setTopics(List.of(
            new ReassignableTopic().setName(topic).setPartitions(List.of(
                new ReassignablePartition().setPartitionIndex(number).setReplicas(replicas)))))))
            .responses().get(0).partitions().get(0).errorCode();
    }

    short configure(ConfigResource.Type type, String name, String key, String value) {
        ConfigResource resource = new ConfigResource(type, name);
        return take(configs.incrementalAlterConfigs(Map.of(resource, Map.of(key, new SimpleImmutableEntry<>(
            value == null ? OpType.DELETE : OpType.SET, value))), false, false)).get(resource).error().code();
    }

    short turnOn() {
        return take(configs.updateFeatures(Map.of("eligible.leader.replicas.version", (short) 1), Map.of(), false, 1)).error().code();
    }

    // --- What is printed

    /** Do and print one operation. `asked` are its name and arguments. */
    void run(Supplier<Short> operation, Object... asked) {
        int error;
        try {
            error = operation.get();
        } catch (Exception exc) {
            error = Errors.forException(exc).code();
            if (error < 0) System.err.println(Arrays.asList(asked) + ": " + exc);
        }
        // As if every broker had sent another heartbeat: it has applied everything.
        cluster.brokerRegistrations().forEach((id, row) -> cluster.heartbeatManager().touch(id, row.fenced(), CAUGHT_UP));
        Map<String, String> now = new LinkedHashMap<>();
        cluster.brokerRegistrations().forEach((id, row) ->
            now.put("" + id, row.fenced() ? "\"FENCED\"" : row.inControlledShutdown() ? "\"SHUTTING_DOWN\"" : "\"ALIVE\""));
        topics.forEach((name, id) -> {
            PartitionRegistration row;
            for (int i = 0; (row = replication.getPartition(id, i)) != null; i++)
                now.put(name + ":" + i, arrays(row.replicas, row.isr, row.addingReplicas, row.removingReplicas,
                    new int[] {row.leader, row.leaderEpoch, row.partitionEpoch, row.leaderRecoveryState.value()},
                    row.elr, row.lastKnownElr));
        });
        Map<String, String> changed = new LinkedHashMap<>(now);
        changed.entrySet().removeAll(shown.entrySet());
        shown.keySet().stream().filter(key -> !now.containsKey(key)).forEach(key -> changed.put(key, "null"));
        shown.clear();
        shown.putAll(now);
        System.out.println("{\"asked\":" + json(Arrays.asList(asked)) + ",\"error\":" + error + ",\"changed\":{" +
            changed.entrySet().stream().map(one -> "\"" + one.getKey() + "\":" + one.getValue()).collect(Collectors.joining(",")) + "}}");
    }

    static String arrays(int[]... parts) {
        return Arrays.stream(parts).map(part -> Arrays.toString(part).replace(" ", "")).collect(Collectors.joining(",", "[", "]"));
    }

    static String json(Object value) {
        if (value instanceof List<?> list) return list.stream().map(RandomOperations::json).collect(Collectors.joining(",", "[", "]"));
        return value instanceof String ? "\"" + value + "\"" : String.valueOf(value);
    }

    // --- What is asked

    boolean chance(int percent) { return random.nextInt(100) < percent; }
    int broker() { return 1 + random.nextInt(BROKERS); }
    <T> T any(List<T> list) { return list.get(random.nextInt(list.size())); }

    List<Integer> brokers(int count) {
        List<Integer> all = IntStream.rangeClosed(1, BROKERS).boxed().collect(Collectors.toList());
        Collections.shuffle(all, random);
        return all.subList(0, count);
    }

    boolean isUnfenced(int broker) {
        BrokerRegistration row = cluster.registration(broker);
        return row != null && !row.fenced();
    }

    /** Heartbeats of all brokers but one keep them as they are; then the session of that one ends. */
    void silence(int broker) {
        for (int half = 0; half < 2; half++) {
            for (int one = 1; one <= BROKERS; one++)
                if (isUnfenced(one) && one != broker) askHeartbeat(one, false, cluster.inControlledShutdown(one));
            run(() -> pass(5000), "wait", 5000);
        }
    }

    void askHeartbeat(int broker, boolean fence, boolean shutdown) {
        BrokerRegistration row = cluster.registration(broker);
        if (row != null && row.fenced() && row.inControlledShutdown()) return;  // it has ended, and would register first
        run(() -> heartbeat(broker, fence, shutdown), "heartbeat", broker, fence, shutdown);
    }

    void askRegister(int broker, boolean isNew, boolean isClean) {
        int incarnation = incarnations.merge(broker, isNew ? 1 : 0, Integer::sum);
        run(() -> register(broker, incarnation, isClean), "register", broker, incarnation, isClean);
    }

    void start() {
        run(this::turnOn, "enable");
        run(() -> configure(ConfigResource.Type.BROKER, "", MIN_ISR, "2"), "config", "broker", "", MIN_ISR, "2");
        for (int one = 1; one <= BROKERS; one++) {
            askRegister(one, true, false);
            askHeartbeat(one, false, false);
        }
    }

    void step() {
        int broker = broker();
        if (chance(15)) {
            int replicas = 2 + random.nextInt(BROKERS - 1);
            List<Long> perRack = new ArrayList<>();
            run(() -> place(replicas, perRack), "place", replicas, perRack);
            return;
        }
        if (chance(4)) {  // a controlled shutdown, to its end
            for (int beat = 0; beat < 3 && isUnfenced(broker); beat++) askHeartbeat(broker, false, true);
            return;
        }
        if (topics.size() < 3 || chance(3)) {
            String name = "t" + topicCount++;
            int replicas = chance(80) ? 3 : 1 + random.nextInt(4);
            List<List<Integer>> assignment = List.of(brokers(replicas), brokers(replicas));
            String minIsr = chance(30) ? "" + (1 + random.nextInt(3)) : null;
            run(() -> create(name, assignment, minIsr), "create", name, assignment, minIsr);
            return;
        }
        String topic = any(List.copyOf(topics.keySet()));
        int number = random.nextInt(2);
        PartitionRegistration row = replication.getPartition(topics.get(topic), number);
        int choice = random.nextInt(100);
        if (choice < 45) alterIsr(topic, number, row);
        else if (choice < 60) askHeartbeat(broker, chance(20), chance(40));
        else if (choice < 70) {
            silence(broker);
            if (chance(80)) {
                askRegister(broker, chance(90), chance(50));
                if (chance(80)) askHeartbeat(broker, false, false);
            }
        } else if (choice < 78) {
            boolean isUnclean = chance(40);
            run(() -> elect(topic, number, isUnclean), "elect", topic, number, isUnclean);
        } else if (choice < 86) {
            // A replica that was removed must not come back here: Kafka leaves it eligible, without a log.
            List<Integer> removed = Arrays.stream(row.elr).boxed().filter(one -> !Replicas.contains(row.replicas, one)).toList();
            List<Integer> wanted = brokers(row.replicas.length > 3 || chance(80) ? 3 : 1 + random.nextInt(4));
            if (!Collections.disjoint(wanted, removed)) return;
            // Where there is no leader and any may lead, YAKt elects one at once.
            if (row.leader < 0 && configs.uncleanLeaderElectionEnabledForTopic(topic)) return;
            List<Integer> replicas = row.addingReplicas.length + row.removingReplicas.length > 0 || chance(10) ? null : wanted;
            run(() -> reassign(topic, number, replicas), "reassign", topic, number, replicas);
        } else if (choice < 90) {
            String value = chance(20) ? null : "" + (1 + random.nextInt(3));
            run(() -> configure(ConfigResource.Type.TOPIC, topic, MIN_ISR, value), "config", "topic", topic, MIN_ISR, value);
        } else if (choice < 92) {
            String value = chance(20) ? null : "" + (1 + random.nextInt(3)), name = chance(50) ? "" : "" + broker;
            if (name.isEmpty() && value != null && value.equals(configs.clusterConfig().get(MIN_ISR))) return;
            run(() -> configure(ConfigResource.Type.BROKER, name, MIN_ISR, value), "config", "broker", name, MIN_ISR, value);
        } else if (choice < 95) {
            String value = chance(60) ? null : "true";
            run(() -> configure(ConfigResource.Type.TOPIC, topic, UNCLEAN, value), "config", "topic", topic, UNCLEAN, value);
            for (int i = 0; i < 2; i++) {  // so that nothing is left for the periodic elections
                int each = i;
                run(() -> elect(topic, each, true), "elect", topic, each, true);
            }
        } else if (choice < 97) {
            run(() -> delete(topic), "delete", topic);
        } else if (cluster.registration(broker) != null) {
            run(() -> { take(replication.unregisterBroker(broker)); return (short) 0; }, "unregister", broker);
        }
    }

    /** What the leader of the partition asks for, or sometimes another broker, or with wrong epochs or members. */
    void alterIsr(String topic, int number, PartitionRegistration row) {
        int sender = row.leader < 0 || chance(3) ? broker() : row.leader;
        List<Integer> isr = new ArrayList<>();
        for (int one : row.replicas)
            if (one == sender || (chance(60) && (chance(5) || cluster.isActive(one)))) isr.add(one);
        int leaderEpoch = row.leaderEpoch + (chance(3) ? random.nextInt(3) - 1 : 0);
        int partitionEpoch = row.partitionEpoch + (chance(3) ? random.nextInt(3) - 1 : 0);
        int recovery = chance(90) ? 0 : 1;
        run(() -> alter(sender, topic, number, isr, leaderEpoch, partitionEpoch, recovery),
            "alter", sender, topic, number, isr, leaderEpoch, partitionEpoch, recovery);
    }

    public static void main(String[] arguments) {
        RandomOperations all = new RandomOperations(Long.parseLong(arguments[0]));
        all.start();
        for (int i = 0; i < Integer.parseInt(arguments[1]); i++) all.step();
    }
}
