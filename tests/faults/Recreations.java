import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.ScramCredentialInfo;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.clients.admin.UserScramCredentialDeletion;
import org.apache.kafka.clients.admin.UserScramCredentialUpsertion;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;

/**
 * Deletes topics, configs, users and ACLs, and creates them again under the same names, but with other contents.
 *
 * Nothing waits for a response, because broker_states.py compares the brokers with whatever has reached the log.
 */
public class Recreations {
    /** A name rests for ten minutes, because its next deletion would also remove what a broker has wrongly kept. */
    static final int NAMES = 50;
    /** No other user has this mechanism, so brokers see its first users come and go. */
    static final ScramMechanism MECHANISM = ScramMechanism.SCRAM_SHA_256;

    /** Four steps in a row delete, create, delete and create one name. */
    static void step(Admin admin, int number) {
        int turn = number / 4;
        String name = "again" + turn % NAMES;
        boolean creates = number % 2 == 1;
        var acl = new AclBinding(
            new ResourcePattern(ResourceType.TOPIC, name, PatternType.LITERAL),
            new AccessControlEntry("User:" + name, "*", AclOperation.READ, AclPermissionType.ALLOW));

        if (creates) {
            // Only the first of the two topics has a config, so the second shows whether it has inherited that.
            Map<String, String> configs = number % 4 == 1 ? Map.of("retention.bytes", "1000") : Map.of();
            admin.createTopics(List.of(new NewTopic(name, 1, (short) 3).configs(configs)));
            var credential = new ScramCredentialInfo(MECHANISM, 4096 + number % 1000);
            admin.alterUserScramCredentials(List.of(new UserScramCredentialUpsertion(name, credential, "password")));
            admin.createAcls(List.of(acl));
        } else {
            admin.deleteTopics(List.of(name));
            admin.alterUserScramCredentials(List.of(new UserScramCredentialDeletion(name, MECHANISM)));
            admin.deleteAcls(List.of(acl.toFilter()));
        }

        var entry = new ConfigEntry("log.retention.ms", Long.toString(Clients.YEAR_MS + number));
        var change = new AlterConfigOp(entry, creates ? AlterConfigOp.OpType.SET : AlterConfigOp.OpType.DELETE);
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.BROKER, ""), List.of(change)));
    }
}
