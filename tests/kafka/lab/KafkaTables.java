// Prints, as one JSON object, what the jars of a Kafka release say about features, records, APIs, errors and configs.
// compare_release.py runs it, and compares the result with YAKt's tables.

import com.fasterxml.jackson.databind.ObjectMapper;
import java.math.BigInteger;
import java.util.*;
import java.util.function.Consumer;
import java.util.function.Predicate;
import kafka.server.ControllerConfigurationValidator;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.ApiMessageType.ListenerType;
import org.apache.kafka.common.metadata.MetadataRecordType;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.coordinator.group.GroupConfig;
import org.apache.kafka.server.common.Feature;
import org.apache.kafka.server.common.FeatureVersion;
import org.apache.kafka.server.common.MetadataVersion;
import org.apache.kafka.server.config.DynamicBrokerConfig;
import org.apache.kafka.server.config.DynamicConfig;
import org.apache.kafka.server.config.ServerTopicConfigSynonyms;
import org.apache.kafka.server.metrics.ClientMetricsConfigs;
import org.apache.kafka.storage.internals.log.LogConfig;

public class KafkaTables {
    /** Values that every config is tried with. They tell the types apart. */
    static final List<String> TEXTS = List.of("", "x", "TRUE", " true ", "0.5", "1.5", "-0.5", " 5 ", "a,b", "a,a", "a,,b", "__a");

    static final List<String> LISTS = List.of(",", "*", "*,", "0:1", "0:1,", ",0:1", "0:1, ,1:2", "0:1,0:1", "0:1,*", "0:");

    public static void main(String[] arguments) throws Exception {
        Map<String, Object> tables = new TreeMap<>();
        addFeatures(tables);
        addProtocol(tables);
        addConfigs(tables);
        System.out.println(new ObjectMapper().writeValueAsString(tables));
    }

    /** Only the levels that are ready for production: a release also has the next one's, for its own tests. */
    static void addFeatures(Map<String, Object> tables) {
        Map<String, List<Short>> features = new TreeMap<>();
        List<String> dependencies = new ArrayList<>();
        for (Feature feature : Feature.PRODUCTION_FEATURES) {
            features.put(feature.featureName(), List.of(feature.minimumProduction(), feature.latestProduction()));
            for (FeatureVersion version : feature.featureVersions()) {
                if (version.featureLevel() > feature.latestProduction()) continue;
                version.dependencies().forEach((other, level) -> dependencies.add(
                    feature.featureName() + " " + version.featureLevel() + " needs " + other + " " + level));
            }
        }
        features.put(MetadataVersion.FEATURE_NAME,
            List.of(MetadataVersion.MINIMUM_VERSION.featureLevel(), MetadataVersion.LATEST_PRODUCTION.featureLevel()));
        List<Short> changes = new ArrayList<>();
        for (MetadataVersion version : MetadataVersion.VERSIONS) {
            if (version.isProduction() && version.didMetadataChange()) changes.add(version.featureLevel());
        }
        tables.put("features", features);
        tables.put("dependencies", dependencies);
        tables.put("record_changes", changes);
    }

    static void addProtocol(Map<String, Object> tables) {
        Map<Short, Object> records = new TreeMap<>(), apis = new TreeMap<>(), errors = new TreeMap<>();
        for (MetadataRecordType type : MetadataRecordType.values()) {
            String name = type.newMetadataRecord().getClass().getSimpleName();
            records.put(type.id(), List.of(name, type.lowestSupportedVersion(), type.highestSupportedVersion()));
        }
        for (ApiKeys api : ApiKeys.apisForListener(ListenerType.CONTROLLER)) {
            short latest = api.latestVersion(false);
            if (latest >= api.oldestVersion()) apis.put(api.id, List.of(api.name, api.oldestVersion(), latest));
        }
        for (Errors error : Errors.values()) errors.put(error.code(), error.name());
        tables.put("records", records);
        tables.put("apis", apis);
        tables.put("errors", errors);
    }

    /** A value of a topic, group or subscription is judged as a controller with the default settings judges it. */
    static void addConfigs(Map<String, Object> tables) {
        Properties settings = new Properties();
        settings.putAll(Map.of("process.roles", "controller", "node.id", "1", "controller.listener.names", "C",
            "listeners", "C://127.0.0.1:9093", "controller.quorum.voters", "1@127.0.0.1:9093"));
        var validator = new ControllerConfigurationValidator(KafkaConfig.fromProps(settings, false));
        Map<String, Map<String, Object>> configs = new TreeMap<>();
        Map.of(
            ConfigResource.Type.TOPIC, LogConfig.configKeys(),
            ConfigResource.Type.GROUP, GroupConfig.CONFIG_DEF.configKeys(),
            ConfigResource.Type.CLIENT_METRICS, ClientMetricsConfigs.configDef().configKeys()
        ).forEach((type, keys) -> {
            Map<String, Object> described = new TreeMap<>();
            var resource = new ConfigResource(type, "name");
            keys.forEach((name, key) ->
                described.put(name, describe(key, value -> validator.validate(resource, Map.of(name, value), Map.of()))));
            configs.put(type.name().toLowerCase(Locale.ROOT).replace('_', '-'), described);
        });

        // Of a broker's config, only the declared type and range are known without a running broker.
        Map<String, Object> brokers = new TreeMap<>();
        Set<String> dynamic = new TreeSet<>(DynamicConfig.Broker.names());
        dynamic.removeAll(DynamicConfig.Broker.nonDynamicProps());
        Map<String, ConfigDef.ConfigKey> keys = new TreeMap<>(KafkaConfig.configDef().configKeys());
        keys.putAll(DynamicConfig.Broker.configKeys());
        keys.forEach((name, key) -> brokers.put(name, describe(key, !dynamic.contains(name) ? null : value -> {
            ConfigDef alone = new ConfigDef().define(name, key.type, key.defaultValue, key.validator, key.importance, "");
            alone.parse(Map.of(name, value));
        })));
        configs.put("broker", brokers);
        tables.put("configs", configs);
        tables.put("dynamic", dynamic);
        tables.put("per_broker", DynamicBrokerConfig.dynamicConfigUpdateModes().entrySet().stream()
            .filter(mode -> mode.getValue().equals("per-broker")).map(Map.Entry::getKey).toList());
        tables.put("synonyms", ServerTopicConfigSynonyms.TOPIC_CONFIG_SYNONYMS);
    }

    /** A config's type and default, and whether `validate` accepts each of some values. */
    static Map<String, Object> describe(ConfigDef.ConfigKey key, Consumer<String> validate) {
        Map<String, Object> described = new TreeMap<>();
        String byDefault = key.hasDefault() ? ConfigDef.convertToString(key.defaultValue, key.type) : null;
        described.put("type", key.type.name());
        described.put("default", byDefault);
        described.put("is_internal", key.internalConfig);
        Map<String, Boolean> verdicts = new LinkedHashMap<>();
        described.put("verdicts", verdicts);
        if (validate == null || key.type == ConfigDef.Type.CLASS) return described;
        Predicate<String> accepts = value -> {
            try {
                validate.accept(value);
                return true;
            } catch (org.apache.kafka.common.KafkaException refused) {
                return false;
            }
        };
        Set<String> values = new LinkedHashSet<>(TEXTS);
        if (byDefault != null) values.add(byDefault);
        if (key.type == ConfigDef.Type.LIST) values.addAll(LISTS);
        if (key.validator != null) {
            // A validator that allows only certain words prints them, as in "[compact, delete]".
            for (String word : key.validator.toString().split("[^\\w-]+")) {
                if (word.isEmpty() || !accepts.test(word)) continue;
                values.addAll(List.of(word, " " + word + " ", word.toUpperCase(Locale.ROOT)));
                if (key.type == ConfigDef.Type.LIST) values.addAll(List.of(word + ",", word + "," + word));
            }
        }
        if (Set.of(ConfigDef.Type.SHORT, ConfigDef.Type.INT, ConfigDef.Type.LONG).contains(key.type)) {
            values.addAll(List.of("-2", "-1", "0", "1"));
            var valid = values.stream().filter(value -> value.matches("-?\\d+") && accepts.test(value)).findFirst();
            BigInteger tooFar = BigInteger.TWO.pow(64);
            valid.map(BigInteger::new).ifPresent(start -> {
                values.addAll(limit(start, tooFar.negate(), accepts));
                values.addAll(limit(start, tooFar, accepts));
            });
        }
        for (String value : values) verdicts.put(value, accepts.test(value));
        return described;
    }

    /** The two numbers on either side of a limit. Bisection also finds the limits that no validator declares. */
    static List<String> limit(BigInteger accepted, BigInteger refused, Predicate<String> accepts) {
        while (accepted.subtract(refused).abs().compareTo(BigInteger.ONE) > 0) {
            BigInteger middle = accepted.add(refused).shiftRight(1);
            if (accepts.test(middle.toString())) accepted = middle;
            else refused = middle;
        }
        return List.of(accepted.toString(), refused.toString());
    }
}
