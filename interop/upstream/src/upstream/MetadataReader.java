package upstream;

import java.io.File;
import java.util.List;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.record.internal.RecordBatch;
import org.apache.kafka.image.MetadataDelta;
import org.apache.kafka.image.MetadataImage;
import org.apache.kafka.image.MetadataProvenance;
import org.apache.kafka.metadata.MetadataRecordSerde;

/** Builds the MetadataImage of a node from its metadata log. */
final class MetadataReader {
    static final String PARTITION = "__cluster_metadata-0";

    /** Replicas and coordinators follow the metadata a moment later, and the tests take the image as a sign that they have. */
    private static final long SETTLE_MS = 60;

    private final Node node;
    private MetadataImage image = MetadataImage.EMPTY;

    MetadataReader(Node node) {
        this.node = node;
    }

    /** Returns the image at the offset that the node says it has applied, or at the end of the log if the node is down. */
    synchronized MetadataImage image() throws Exception {
        List<RecordBatch> unread = Segments.batches(new File(node.config.metadataLogDir(), PARTITION)).stream()
            .filter(batch -> batch.lastOffset() > image.offset())
            .toList();
        if (unread.isEmpty()) {
            return image;
        }
        long appliedOffset = node.process.isAlive() ? node.process.metric("kserver_controller_metadata_offset") : Long.MAX_VALUE;
        for (RecordBatch batch : unread) {
            if (batch.lastOffset() > appliedOffset) {
                break;
            }
            replay(batch);
        }
        Thread.sleep(SETTLE_MS);
        return image;
    }

    private void replay(RecordBatch batch) {
        MetadataDelta delta = new MetadataDelta.Builder().setImage(image).build();
        if (!batch.isControlBatch()) {
            for (var entry : batch) {
                delta.replay(MetadataRecordSerde.INSTANCE.read(new ByteBufferAccessor(entry.value()), entry.valueSize()).message());
            }
        }
        image = delta.apply(new MetadataProvenance(batch.lastOffset(), batch.partitionLeaderEpoch(), batch.maxTimestamp(), true));
    }
}
