// Gives the files of histories.py to Kafka's loader in every division into steps, and compares with the nodes' image.
//
// The images, deltas, batch loader and authorizer are Kafka's. A broker's other caches are modelled: they take the
// changes that each delta reports, as Kafka's publishers do.

import java.io.*;
import java.lang.reflect.Method;
import java.nio.ByteBuffer;
import java.nio.file.*;
import java.util.*;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.image.*;
import org.apache.kafka.image.loader.MetadataBatchLoader;
import org.apache.kafka.image.writer.*;
import org.apache.kafka.metadata.MetadataRecordSerde;
import org.apache.kafka.metadata.authorizer.StandardAuthorizer;
import org.apache.kafka.raft.Batch;
import org.apache.kafka.raft.LeaderAndEpoch;
import org.apache.kafka.server.common.ApiMessageAndVersion;
import org.apache.kafka.server.fault.FaultHandler;

public class DivideHistories {
    /** How broker 1 gets the next commands: from the log while it runs, at its start, or as the nodes' snapshot. */
    enum Way { LOG, START, SNAPSHOT }

    /** One command. `brokers` are the distinct states in which a broker can be after it. */
    record Entry(
        String line, List<ApiMessageAndVersion> records, List<ApiMessageAndVersion> snapshot, List<Broker> brokers) {}

    static final Map<String, String> shortestPaths = new TreeMap<>();
    static MetadataBatchLoader loader;
    static Method flush;
    static Broker loading;
    static long steps;

    static class Broker {
        MetadataImage image = MetadataImage.EMPTY;
        /** The parts of the image, and the entries of the caches. A key starts with its kind, up to a colon. */
        final Map<String, Object> state = new HashMap<>();
        String path = "";
        boolean hadSnapshot;

        Broker after(Way way, List<Entry> entries) {
            steps++;
            Broker next = new Broker();
            next.image = image;
            next.state.putAll(state);
            next.path = path + " " + way + entries.stream().map(Entry::line).toList();
            next.hadSnapshot = hadSnapshot || way == Way.SNAPSHOT;
            try {
                if (way == Way.SNAPSHOT) next.loadSnapshot(entries.get(entries.size() - 1));
                else next.loadLog(entries);
                if (way == Way.START) next.publishWholeImage();
            } catch (Exception failure) {
                Throwable cause = failure;
                while (cause.getCause() != null) cause = cause.getCause();
                next.report(cause.getClass().getSimpleName());
            }
            return next;
        }

        void loadSnapshot(Entry entry) {
            MetadataDelta delta = new MetadataDelta.Builder().setImage(image).build();
            entry.snapshot.forEach(record -> delta.replay(record.message()));
            delta.finishSnapshot();
            publish(delta, delta.apply(MetadataProvenance.EMPTY), true);
        }

        void loadLog(List<Entry> entries) throws Exception {
            loading = this;
            loader.resetToImage(image);
            for (Entry entry : entries) loader.loadBatch(Batch.data(1, 1, 1, 1, entry.records), LeaderAndEpoch.UNKNOWN);
            flush.invoke(loader, Arrays.copyOf(new Object[] {LeaderAndEpoch.UNKNOWN, true}, flush.getParameterCount()));
        }

        void publishWholeImage() {
            MetadataDelta delta = new MetadataDelta.Builder().setImage(MetadataImage.EMPTY).build();
            ImageReWriter writer = new ImageReWriter(delta);
            image.write(writer, new ImageWriterOptions.Builder(image).build());
            state.clear();
            publish(delta, writer.image(), true);
        }

        void publish(MetadataDelta delta, MetadataImage next, boolean isSnapshot) {
            if (delta.topicsDelta() != null) publishReplicas(delta.topicsDelta().localChanges(1));
            if (delta.aclsDelta() != null) publishAcls(delta.aclsDelta(), next, isSnapshot);
            if (delta.configsDelta() != null) {
                for (var resource : delta.configsDelta().changes().keySet()) {
                    Properties values = next.configs().configProperties(resource);
                    put("config:" + resource, values.isEmpty() ? null : values);
                }
            }
            if (delta.clientQuotasDelta() != null) {
                delta.clientQuotasDelta().changes().forEach((entity, quotas) -> quotas.changes().forEach(
                    (key, value) -> put("quota:" + entity + key, value.isPresent() ? value : null)));
            }
            if (delta.scramDelta() != null) {
                delta.scramDelta().changes().forEach((mechanism, users) -> users.forEach(
                    (user, credential) -> put("login:" + mechanism + user, credential.orElse(null))));
            }
            if (delta.delegationTokenDelta() != null) {
                delta.delegationTokenDelta().changes().forEach(
                    (id, token) -> put("token:" + id, token.map(data -> data.toRecord()).orElse(null)));
            }

            image = next;
            put("image of features", image.features());
            put("image of servers", image.cluster());
            put("image of topics", image.topics());
            put("image of configs", image.configs());
            put("image of quotas", image.clientQuotas());
            put("image of producer ids", image.producerIds());
            put("image of ACLs", image.acls());
            put("image of users", image.scram());
            put("image of tokens", image.delegationTokens());
        }

        void publishReplicas(LocalReplicaChanges local) {
            local.deletes().forEach(partition -> put("replica:" + partition, null));
            for (var replicas : List.of(local.leaders(), local.followers())) {
                replicas.forEach((name, info) -> put("replica:" + name, List.of(info.topicId(), info.partition())));
            }
        }

        void publishAcls(AclsDelta delta, MetadataImage next, boolean isSnapshot) {
            StandardAuthorizer authorizer = new StandardAuthorizer();
            authorizer.loadSnapshot((isSnapshot ? next : image).acls().acls());
            if (!isSnapshot) {
                delta.changes().forEach((id, acl) -> {
                    if (acl.isPresent()) authorizer.addAcl(id, acl.get());
                    else authorizer.removeAcl(id);
                });
            }
            state.keySet().removeIf(key -> key.startsWith("ACL:"));
            authorizer.acls(AclBindingFilter.ANY).forEach(acl -> put("ACL:" + acl, true));
        }

        void put(String key, Object value) {
            if (value == null) state.remove(key);
            else state.put(key, value);
        }

        void compareWith(Broker expected) {
            expected.state.forEach((key, value) -> {
                if (!state.containsKey(key)) report("missing " + key);
                else if (!value.equals(state.get(key))) report("wrong " + key);
            });
            for (String key : state.keySet()) {
                if (!expected.state.containsKey(key)) report("extra " + key);
            }
        }

        void report(String difference) {
            String kind = difference.split(":")[0] + (hadSnapshot ? " after a snapshot" : "");
            shortestPaths.merge(kind, path, (known, other) -> known.length() <= other.length() ? known : other);
        }

        /** A difference that a snapshot explains must not hide the same difference without one. */
        boolean standsFor(Broker other) {
            return (!hadSnapshot || other.hadSnapshot) && state.equals(other.state);
        }
    }

    /** Reach the end of the history by one step, from every state that a broker can have had before. */
    static void divide(List<Entry> history) {
        Entry last = history.get(history.size() - 1);
        Broker expected = new Broker();
        expected.loadSnapshot(last);
        Broker fresh = new Broker().after(Way.START, history);
        fresh.compareWith(expected);
        last.brokers.add(fresh);

        for (Way way : Way.values()) {
            for (int first = 1; first < history.size(); first++) {
                for (Broker before : history.get(first - 1).brokers) {
                    Broker after = before.after(way, history.subList(first, history.size()));
                    after.compareWith(expected);
                    // Equal brokers have equal futures, so one of each is enough.
                    if (last.brokers.stream().noneMatch(known -> known.standsFor(after))) last.brokers.add(after);
                }
            }
        }
    }

    static List<byte[]> readValues(DataInputStream in) throws IOException {
        List<byte[]> values = new ArrayList<>();
        for (int count = in.readInt(); count > 0; count--) values.add(in.readNBytes(in.readInt()));
        return values;
    }

    static List<ApiMessageAndVersion> readRecords(DataInputStream in) throws IOException {
        List<ApiMessageAndVersion> records = new ArrayList<>();
        for (byte[] value : readValues(in)) {
            records.add(MetadataRecordSerde.INSTANCE.read(new ByteBufferAccessor(ByteBuffer.wrap(value)), value.length));
        }
        return records;
    }

    /** The loader's parameters differ between releases. Newer ones also take a filter for configs. */
    static void makeLoader() throws Exception {
        var constructor = MetadataBatchLoader.class.getConstructors()[0];
        var types = constructor.getParameterTypes();
        FaultHandler onFault = (text, cause) -> { throw new RuntimeException(text, cause); };
        MetadataBatchLoader.MetadataUpdater onStep = (delta, image, manifest) -> loading.publish(delta, image, false);
        Object logContext = types[0].getConstructor().newInstance();
        List<Object> arguments = new ArrayList<>(List.of(logContext, Time.SYSTEM, onFault, onStep));
        if (types.length > arguments.size()) arguments.add(types[4].getField("TRUE").get(null));
        loader = (MetadataBatchLoader) constructor.newInstance(arguments.toArray());
        for (Method method : MetadataBatchLoader.class.getMethods()) {
            if (method.getName().equals("maybeFlushBatches")) flush = method;
        }
    }

    public static void main(String[] files) throws Exception {
        makeLoader();
        for (String file : files) {
            DataInputStream in = new DataInputStream(new ByteArrayInputStream(Files.readAllBytes(Path.of(file))));
            List<Entry> history = new ArrayList<>();
            int histories = 0;
            for (; in.available() > 0; histories++) {
                history.subList(in.readInt(), history.size()).clear();
                String line = new String(readValues(in).get(0));
                history.add(new Entry(line, readRecords(in), readRecords(in), new ArrayList<>()));
                divide(history);
            }

            Path name = Path.of(file).getFileName();
            shortestPaths.forEach((kind, path) -> System.out.println("differs\t" + name + "\t" + kind + "\t" + path));
            System.out.println("done\t" + name + "\t" + histories + " histories, " + steps + " steps");
            shortestPaths.clear();
            steps = 0;
        }
    }
}
