package adapter;

import java.io.File;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.security.KeyStore;
import java.util.Base64;
import java.util.Collections;
import java.util.HashMap;
import java.util.Map;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.network.ListenerName;

/** The keys and certificates of tests with TLS. */
public class Keys {
    private static final Map<String, KeyPair> generated = new HashMap<>();
    private static int used;

    /** A key that the current test has not had yet. Later tests get the same keys, since each costs a second. */
    public static synchronized KeyPair next(KeyPairGenerator generator) {
        return generated.computeIfAbsent(generator.getAlgorithm() + used++, name -> generator.genKeyPair());
    }

    static synchronized void startTest() {
        used = 0;
    }

    /** Writes the PEM files that `yakt example-config --from-kafka` asks for. */
    static void convertStores(KafkaConfig config, Path home) throws Exception {
        if (!config.controllerListeners().head().securityProtocol().name.endsWith("SSL")) return;
        var settings = config.valuesWithPrefixOverride(new ListenerName(Controllers.listener(config)).configPrefix());
        Files.writeString(home.resolve("node" + config.nodeId() + ".pem"), asPem(settings, "keystore"));
        Files.writeString(home.resolve("node" + config.nodeId() + "-authorities.pem"), asPem(settings, "truststore"));
    }

    private static String asPem(Map<String, Object> settings, String kind) throws Exception {
        File file = new File((String) settings.get("ssl." + kind + ".location"));
        char[] storePassword = Controllers.text(settings.get("ssl." + kind + ".password")).toCharArray();
        char[] keyPassword = Controllers.text(settings.get("ssl.key.password")).toCharArray();
        KeyStore store = KeyStore.getInstance(file, storePassword);

        var pem = new StringBuilder();
        for (String alias : Collections.list(store.aliases())) {
            pem.append(block("CERTIFICATE", store.getCertificate(alias).getEncoded()));
            if (store.isKeyEntry(alias)) {
                pem.append(block("PRIVATE KEY", store.getKey(alias, keyPassword).getEncoded()));
            }
        }
        return pem.toString();
    }

    private static String block(String label, byte[] bytes) {
        String text = Base64.getMimeEncoder(64, new byte[] {'\n'}).encodeToString(bytes);
        return "-----BEGIN %s-----\n%s\n-----END %s-----\n".formatted(label, text, label);
    }
}
