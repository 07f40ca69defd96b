package upstream;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.message.CreateAclsRequestData;
import org.apache.kafka.common.message.CreateAclsResponseData;
import org.apache.kafka.common.message.DeleteAclsRequestData;
import org.apache.kafka.common.message.DeleteAclsResponseData;
import org.apache.kafka.common.requests.ApiError;
import org.apache.kafka.common.requests.CreateAclsRequest;
import org.apache.kafka.common.requests.CreateAclsResponse;
import org.apache.kafka.common.requests.DeleteAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsResponse;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;

/** The methods of Kafka's Authorizer, by requests to a controller. */
final class Acls {
    private Acls() {}

    static List<AclBinding> matching(Node node, AclBindingFilter filter) throws Exception {
        return node.image().acls().acls().values().stream().map(acl -> acl.toBinding()).filter(filter::matches).toList();
    }

    static List<CompletableFuture<AclCreateResult>> create(Node controller, List<AclBinding> acls) throws Exception {
        var request = new CreateAclsRequestData().setCreations(acls.stream().map(CreateAclsRequest::aclCreation).toList());
        CreateAclsResponse response = Requests.send(controller.controllerPort(), new CreateAclsRequest.Builder(request).build());
        awaitAllNodes(controller);
        return response.results().stream().map(Acls::createResult).map(CompletableFuture::completedFuture).toList();
    }

    static List<CompletableFuture<AclDeleteResult>> delete(Node controller, List<AclBindingFilter> filters) throws Exception {
        var request = new DeleteAclsRequestData().setFilters(filters.stream().map(DeleteAclsRequest::deleteAclsFilter).toList());
        DeleteAclsResponse response = Requests.send(controller.controllerPort(), new DeleteAclsRequest.Builder(request).build());
        awaitAllNodes(controller);
        return response.filterResults().stream().map(Acls::deleteResult).map(CompletableFuture::completedFuture).toList();
    }

    private static AclCreateResult createResult(CreateAclsResponseData.AclCreationResult result) {
        if (result.errorCode() != 0) {
            return new AclCreateResult(new ApiError(result.errorCode(), result.errorMessage()).exception());
        }
        return AclCreateResult.SUCCESS;
    }

    private static AclDeleteResult deleteResult(DeleteAclsResponseData.DeleteAclsFilterResult result) {
        if (result.errorCode() != 0) {
            return new AclDeleteResult(new ApiError(result.errorCode(), result.errorMessage()).exception());
        }
        return new AclDeleteResult(result.matchingAcls().stream()
            .map(acl -> new AclDeleteResult.AclBindingDeleteResult(DeleteAclsResponse.aclBinding(acl)))
            .toList());
    }

    /** Waits until every running node has applied what the controller has. */
    private static void awaitAllNodes(Node controller) throws Exception {
        long offset = controller.image().offset();
        for (Node node : controller.lane.nodes) {
            Wait.until("the metadata", () -> !node.process.isAlive() || node.image().offset() >= offset);
        }
    }
}
