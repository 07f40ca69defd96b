package upstream;

import java.io.File;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.apache.kafka.common.errors.CorruptRecordException;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.RecordBatch;

/** Reads the log segments of a running node with Kafka's code. */
final class Segments {
    private Segments() {}

    /** Returns the batches of a partition's directory, in the order of their offsets. */
    static List<RecordBatch> batches(File directory) throws IOException {
        List<RecordBatch> batches = new ArrayList<>();
        File[] segments = directory.listFiles((parent, name) -> name.endsWith(".log"));
        if (segments == null) {
            return batches;
        }
        Arrays.sort(segments);
        for (File segment : segments) {
            try {
                MemoryRecords.readableRecords(ByteBuffer.wrap(Files.readAllBytes(segment.toPath()))).batches().forEach(batches::add);
            } catch (NoSuchFileException | CorruptRecordException changing) {
                // The node is deleting or writing the segment. The batches up to here are valid.
            }
        }
        return batches;
    }
}
