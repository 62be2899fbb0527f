// Prints, as one JSON object, the name and the range of versions of each API that a broker of this release forwards.
// Unlike KafkaTables.java, this program also fits the jars of Kafka 3.9.

import com.fasterxml.jackson.databind.ObjectMapper;
import java.util.*;
import org.apache.kafka.common.protocol.ApiKeys;

public class ForwardableApis {
    public static void main(String[] arguments) throws Exception {
        Map<Short, Object> apis = new TreeMap<>();
        for (ApiKeys api : ApiKeys.values()) {
            if (api.forwardable) apis.put(api.id, List.of(api.name, api.oldestVersion(), api.latestVersion(false)));
        }
        System.out.println(new ObjectMapper().writeValueAsString(apis));
    }
}
