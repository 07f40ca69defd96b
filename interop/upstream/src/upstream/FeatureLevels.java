package upstream;

import java.io.IOException;
import java.util.Map;
import java.util.TreeMap;
import org.apache.kafka.clients.admin.FeatureUpdate;
import org.apache.kafka.common.message.UpdateFeaturesRequestData;
import org.apache.kafka.common.metadata.FeatureLevelRecord;
import org.apache.kafka.common.requests.UpdateFeaturesRequest;
import org.apache.kafka.common.requests.UpdateFeaturesResponse;

/** Moves a new cluster to the feature levels that the test gave to Kafka's format step. */
final class FeatureLevels {
    private FeatureLevels() {}

    static void apply(Node node) throws Exception {
        Map<String, Short> finalized = node.image().features().finalizedVersions();
        Map<String, Short> wanted = new TreeMap<>();
        finalized.keySet().forEach(feature -> wanted.put(feature, (short) 0));
        for (var entry : node.controller.bootstrapMetadata().records()) {
            if (entry.message() instanceof FeatureLevelRecord level) {
                wanted.put(level.name(), level.featureLevel());
            }
        }
        for (var entry : wanted.entrySet()) {
            String feature = entry.getKey();
            short current = finalized.getOrDefault(feature, (short) 0);
            if (!feature.matches("(kserver|kraft|metadata).version") && current != entry.getValue()) {
                update(node, feature, current, entry.getValue());
            }
        }
        node.image(); // lets the changes take effect
    }

    private static void update(Node node, String feature, short current, short wanted) throws IOException {
        var type = current < wanted ? FeatureUpdate.UpgradeType.UPGRADE : FeatureUpdate.UpgradeType.SAFE_DOWNGRADE;
        var request = new UpdateFeaturesRequestData().setTimeoutMs(10_000);
        request.featureUpdates().add(
            new UpdateFeaturesRequestData.FeatureUpdateKey().setFeature(feature).setMaxVersionLevel(wanted).setUpgradeType(type.code()));
        UpdateFeaturesResponse response = Requests.send(node.controllerPort(), new UpdateFeaturesRequest.Builder(request).build());
        if (response.data().errorCode() != 0) {
            node.lane.notes.add(Notes.Kind.REFUSED, feature + "=" + wanted, response.data().errorMessage());
        }
    }
}
