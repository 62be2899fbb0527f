package adapter;

import static java.util.concurrent.CompletableFuture.completedFuture;

import java.io.DataInputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.util.*;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.BrokerRegistrationRequestData;
import org.apache.kafka.common.message.CreateAclsRequestData;
import org.apache.kafka.common.message.DeleteAclsRequestData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.*;
import org.apache.kafka.metadata.BrokerRegistrationReply;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;

/**
 * Some tests prepare their cluster by calling the controller's methods. These calls become requests to the node.
 * Such clusters have one controller, with a PLAINTEXT listener.
 */
public class Writes {
    public static CompletableFuture<List<AclCreateResult>> createAcls(List<AclBinding> acls) throws IOException {
        var data = new CreateAclsRequestData().setCreations(acls.stream().map(CreateAclsRequest::aclCreation).toList());
        var response = (CreateAclsResponse) send(new CreateAclsRequest.Builder(data).build());

        List<AclCreateResult> results = new ArrayList<>();
        for (var result : response.results()) {
            Errors error = Errors.forCode(result.errorCode());
            if (error == Errors.NONE) results.add(AclCreateResult.SUCCESS);
            else results.add(new AclCreateResult(error.exception(result.errorMessage())));
        }
        return completedFuture(results);
    }

    public static CompletableFuture<List<AclDeleteResult>> deleteAcls(List<AclBindingFilter> acls) throws IOException {
        var filters = acls.stream().map(DeleteAclsRequest::deleteAclsFilter).toList();
        var data = new DeleteAclsRequestData().setFilters(filters);
        var response = (DeleteAclsResponse) send(new DeleteAclsRequest.Builder(data).build());

        List<AclDeleteResult> results = new ArrayList<>();
        for (var result : response.filterResults()) {
            Errors error = Errors.forCode(result.errorCode());
            var bindings = result.matchingAcls().stream().map(DeleteAclsResponse::aclBinding);
            var deleted = bindings.map(AclDeleteResult.AclBindingDeleteResult::new).toList();
            if (error == Errors.NONE) results.add(new AclDeleteResult(deleted));
            else results.add(new AclDeleteResult(error.exception(result.errorMessage())));
        }
        return completedFuture(results);
    }

    public static CompletableFuture<Map<ConfigResource, ApiError>> incrementalAlterConfigs(
            Map<ConfigResource, Map<String, Map.Entry<AlterConfigOp.OpType, String>>> changes) throws IOException {
        Map<ConfigResource, Collection<AlterConfigOp>> operations = new HashMap<>();
        for (ConfigResource resource : changes.keySet()) {
            operations.put(resource, new ArrayList<>());
            changes.get(resource).forEach((key, change) -> {
                var entry = new ConfigEntry(key, change.getValue());
                operations.get(resource).add(new AlterConfigOp(entry, change.getKey()));
            });
        }

        var request = new IncrementalAlterConfigsRequest.Builder(changes.keySet(), operations, false).build();
        var response = (IncrementalAlterConfigsResponse) send(request);
        return completedFuture(IncrementalAlterConfigsResponse.fromResponseData(response.data()));
    }

    public static CompletableFuture<BrokerRegistrationReply> registerBroker(BrokerRegistrationRequestData data)
            throws IOException {
        var response = (BrokerRegistrationResponse) send(new BrokerRegistrationRequest.Builder(data).build());
        Errors.forCode(response.data().errorCode()).maybeThrow();
        return completedFuture(new BrokerRegistrationReply(response.data().brokerEpoch()));
    }

    private static AbstractResponse send(AbstractRequest request) throws IOException {
        var header = new RequestHeader(request.apiKey(), request.version(), "adapter", 1);
        ByteBuffer body = request.serializeWithHeader(header);
        ByteBuffer frame = ByteBuffer.allocate(Integer.BYTES + body.remaining()).putInt(body.remaining()).put(body);

        Node node = Controllers.nodes.values().iterator().next();
        try (Socket socket = new Socket("localhost", node.kafkaPort)) {
            socket.getOutputStream().write(frame.array());
            var input = new DataInputStream(socket.getInputStream());
            return AbstractResponse.parseResponse(ByteBuffer.wrap(input.readNBytes(input.readInt())), header);
        }
    }
}
