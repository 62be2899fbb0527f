package adapter;

import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;
import kafka.server.ControllerServer;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.metadata.FeatureLevelRecord;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.JaasContext;
import org.apache.kafka.metadata.bootstrap.BootstrapMetadata;
import org.apache.kafka.metadata.storage.Formatter;
import org.apache.kafka.server.common.MetadataVersion;
import org.junit.jupiter.api.extension.TestTemplateInvocationContext;
import org.opentest4j.TestAbortedException;

/** Turns the clusters that tests ask for into clusters that a user of YAKt can have, also for Kafka's controller. */
public class Clusters {
    private static final MetadataVersion OLDEST = MetadataVersion.IBP_3_7_IV4;

    /** Whether the current test has asked for combined servers. */
    public static volatile boolean isSplit;

    /** Combined servers are split, so a test's combined variant would only repeat its variant with separate servers. */
    public static Stream<TestTemplateInvocationContext> distinct(Stream<TestTemplateInvocationContext> variants) {
        List<TestTemplateInvocationContext> all = variants.toList();
        List<String> names = all.stream().map(variant -> variant.getDisplayName(0)).toList();
        return all.stream().filter(variant -> {
            String name = variant.getDisplayName(0);
            return !name.contains("Raft-Combined") || !names.contains(name.replace("Raft-Combined", "Raft-Isolated"));
        });
    }

    /** Replaces a level that is still in development, and the levels of 3.7 before its release. */
    public static MetadataVersion released(MetadataVersion version) {
        if (!version.isProduction()) return MetadataVersion.latestProduction();
        return version.shortVersion().equals(OLDEST.shortVersion()) ? OLDEST : version;
    }

    /** Most tests that name an old level when they build their own cluster do not depend on that level. */
    public static MetadataVersion supported(MetadataVersion version) {
        return version.isLessThan(OLDEST) ? OLDEST : released(version);
    }

    /** Whether the caller asks for the newest metadata.version as that of its cluster, and not as a server's limit. */
    public static boolean isChoosingVersion() {
        String caller = Evidence.callerOfHookedMethod();
        boolean checksLimits = caller.endsWith("FeatureCommandTest") || caller.endsWith("ApiVersionsRequestTest");
        return caller.contains("Test") && !checksLimits;
    }

    public static void skipIfTooOld(BootstrapMetadata bootstrap) {
        if (Runner.onYakt && bootstrap.metadataVersion().isLessThan(OLDEST)) {
            throw new TestAbortedException("the test needs metadata.version " + bootstrap.metadataVersion());
        }
    }

    /** Adds the options that an operator would give to kafka-storage.sh format. */
    public static void prepare(Formatter formatter, Collection<ControllerServer> controllers) {
        ControllerServer controller = controllers.iterator().next();

        // The harness of older releases gives the features only to the controller's constructor.
        for (var record : controller.bootstrapMetadata().records()) {
            if (record.message() instanceof FeatureLevelRecord feature
                    && !Set.of("metadata.version", "kraft.version").contains(feature.name())) {
                formatter.setFeatureLevel(feature.name(), feature.featureLevel());
            }
        }
        formatter.setScramArguments(plainUsers(controller.config()));
    }

    /** As docs/moving.md says, each PLAIN user of the controller's listener needs a SCRAM credential. */
    private static List<String> plainUsers(KafkaConfig config) {
        List<String> users = new ArrayList<>();
        boolean hasSasl = config.controllerListeners().head().securityProtocol().name.startsWith("SASL");
        if (!hasSasl || !config.getString("sasl.mechanism.controller.protocol").equals("PLAIN")) return users;

        var listener = new ListenerName(Controllers.listener(config));
        var settings = config.valuesWithPrefixOverride(listener.configPrefix());
        for (var entry : JaasContext.loadServerContext(listener, "PLAIN", settings).configurationEntries()) {
            entry.getOptions().forEach((key, password) -> {
                if (key.startsWith("user_")) {
                    users.add("SCRAM-SHA-256=[name=%s,password=%s]".formatted(key.split("_", 2)[1], password));
                }
            });
        }
        return users;
    }
}
