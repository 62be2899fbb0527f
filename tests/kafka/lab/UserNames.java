import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import org.apache.kafka.common.security.kerberos.KerberosName;
import org.apache.kafka.common.security.kerberos.KerberosShortNamer;
import org.apache.kafka.common.security.ssl.SslPrincipalMapper;

/** Reads lines with a kind, rules and a name, and prints Kafka's user, or ! for bad rules. Texts are in hexadecimal. */
public class UserNames {
    public static void main(String[] arguments) {
        StringBuilder output = new StringBuilder();
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> {
            List<String> fields = Arrays.stream(line.split(" ", -1))
                .map(field -> new String(HexFormat.of().parseHex(field), StandardCharsets.UTF_8)).toList();
            try {
                String user = user(fields.get(0), fields.get(1), fields.get(2));
                output.append(HexFormat.of().formatHex(user.getBytes(StandardCharsets.UTF_8)));
            } catch (java.io.IOException noMatchingRule) {
                // The line stays empty.
            } catch (RuntimeException badRule) {
                output.append('!');
            }
            output.append('\n');
        });
        System.out.print(output);
    }

    private static String user(String kind, String rules, String name) throws java.io.IOException {
        if (kind.equals("certificate")) {
            return SslPrincipalMapper.fromRules(rules).getName(name);
        }
        List<String> list = List.of(rules.trim().split("\\s*,\\s*", -1));
        return KerberosShortNamer.fromUnparsedRules("HOME", list).shortName(KerberosName.parse(name));
    }
}
