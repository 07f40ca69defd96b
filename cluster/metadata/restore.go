package metadata

import (
	"strconv"
	"strings"
	"time"

	"kserver/protocol/operations"
)

// The notes about the cluster as a whole.
var (
	// noteFormed is the time at which the cluster was formed, in Unix milliseconds. The clusters of
	// earlier releases and of Kafka have none.
	noteFormed = note{"cluster", "formed"}
	// noteFirstProducerID is the producer id below which the ids belong to the cluster that was restored.
	noteFirstProducerID = note{"cluster", "first.producer.id"}
	// noteReservedSchemaID is the id up to which schema ids may belong to the cluster that was restored.
	noteReservedSchemaID = note{"cluster", NoteReservedSchemaID}
	// noteRehearsal marks a cluster into which the backup of a running cluster was restored.
	noteRehearsal = note{"cluster", "rehearsal"}
)

// NoteReservedSchemaID is the name of the only note that is part of a backup.
const NoteReservedSchemaID = "reserved.schema.id"

// FormedRecord returns the record that notes when a new cluster was formed.
func FormedRecord(now time.Time) Record { return noteFormed.setInt(now.UnixMilli()) }

// Identity names this cluster as the owner of a bucket. Unlike the cluster id, which an operator may
// set, it differs for a cluster that is formed again on empty disks. It is empty until the cluster
// is formed.
func (m *MetadataImage) Identity() string {
	if formed := noteFormed.in(m); formed != "" {
		return m.ClusterID + "@" + formed
	}
	return m.ClusterID
}

// ProducerIDsRestored returns the records that keep all producer ids below first from being handed out.
func ProducerIDsRestored(first int64) []Record {
	return []Record{&ProducerIDsRecord{NextProducerID: first}, noteFirstProducerID.setInt(first)}
}

// FirstProducerID returns the lowest producer id that a broker may hand out, even from a block that it has.
func (m *MetadataImage) FirstProducerID() int64 { return noteFirstProducerID.intIn(m) }

// ReservedSchemaIDRecord returns the record that keeps the schema ids up to id from being given out.
func ReservedSchemaIDRecord(id int32) Record { return noteReservedSchemaID.setInt(int64(id)) }

// ReservedSchemaID returns the id up to which the schema registry gives no ids, in any context.
func (m *MetadataImage) ReservedSchemaID() int32 { return int32(noteReservedSchemaID.intIn(m)) }

// RehearsalRecord returns the record that makes the cluster a rehearsal, for good.
func RehearsalRecord() Record { return noteRehearsal.set("true") }

// Rehearsal reports whether the cluster serves the records of another cluster's bucket. Its logs continue
// differently from those in the bucket, so it must never write there.
func (m *MetadataImage) Rehearsal() bool { return noteRehearsal.in(m) != "" }

// noteRetentionHeld is a note of a restored topic: the time until which retention.ms does not apply, in Unix
// milliseconds, then a space and the topic's own retention.ms at the restore.
func noteRetentionHeld(t *Topic) note { return note{t.ID.String(), "retention.held"} }

// RetentionHeldRecord returns the record that suspends retention.ms for a topic.
func RetentionHeldRecord(t *Topic, until time.Time) Record {
	return noteRetentionHeld(t).set(strconv.FormatInt(until.UnixMilli(), 10) + " " + t.Configs["retention.ms"])
}

// RetentionHold returns the two parts of that record. until is 0 for a topic that was not restored.
func (m *MetadataImage) RetentionHold(t *Topic) (until int64, restoredWith string) {
	text, restoredWith, _ := strings.Cut(noteRetentionHeld(t).in(m), " ")
	until, _ = strconv.ParseInt(text, 10, 64)
	return until, restoredWith
}

// noteRestoredEnds lists the end offsets of a topic's partitions when it was restored.
func noteRestoredEnds(topic UUID) note { return note{topic.String(), "restored.ends"} }

// RestoredRecords returns the records that note the end offsets of a restored topic's partitions.
func RestoredRecords(topic UUID, ends []int64) []Record { return noteRestoredEnds(topic).setList(ends) }

// RestoredEnds returns the offsets up to which the partitions of a topic were restored from the
// bucket. It is nil if the topic was never restored, and lacks partitions that were added later.
func (m *MetadataImage) RestoredEnds(topic UUID) []int64 { return noteRestoredEnds(topic).listIn(m) }

// Rewind says how a restore has returned a partition to a recovery point.
type Rewind struct {
	operations.Mark
	// LeaderEpoch is the first of the restored partition. What earlier leaders have written to the bucket counts only up to the mark.
	LeaderEpoch int32
	// Commits has the producers whose open transactions are committed.
	Commits []int64
}

// noteRestoredPoint lists Rewind.LeaderEpoch, and then Rewind.Commits.
func noteRestoredPoint(topic UUID) note { return note{topic.String(), "restored.point"} }

// noteRestoredMarks lists the markFields fields of each partition's mark.
func noteRestoredMarks(topic UUID) note { return note{topic.String(), "restored.marks"} }

// markFields divides numbersPerNote, so a mark lies within one chunk.
const markFields = 4

// RewindRecords returns the records that note the recovery point of a restored topic, if it has one.
func RewindRecords(topic UUID, t *operations.RestoredTopic) []Record {
	if len(t.Marks) == 0 {
		return nil
	}
	var marks []int64
	for _, m := range t.Marks {
		marks = append(marks, m.Start, m.End, int64(m.LastEpoch), m.Snapshot)
	}
	point := append([]int64{int64(t.LeaderEpoch)}, t.Commits...)
	return append(noteRestoredPoint(topic).setList(point), noteRestoredMarks(topic).setList(marks)...)
}

// Rewind returns the zero value, which no leader precedes, unless the partition was restored to a recovery point.
func (m *MetadataImage) Rewind(id PartitionID) Rewind {
	chunk, at := int(id.Index)*markFields/numbersPerNote, int(id.Index)*markFields%numbersPerNote
	point, marks := noteRestoredPoint(id.TopicID).listIn(m), noteRestoredMarks(id.TopicID).chunk(chunk).numbersIn(m)
	if len(point) == 0 || at+markFields > len(marks) {
		return Rewind{}
	}
	f := marks[at:]
	return Rewind{operations.Mark{Start: f[0], End: f[1], LastEpoch: int32(f[2]), Snapshot: f[3]}, int32(point[0]), point[1:]}
}
