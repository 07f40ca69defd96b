package metadata

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// The notes about the cluster as a whole.
var (
	// noteFormed is the time at which the cluster was formed, in Unix milliseconds. The clusters of
	// earlier releases and of Kafka have none.
	noteFormed = note{"cluster", "formed"}
	// noteAdopted is the end offset of Kafka's metadata log at kserver adopt. Earlier releases wrote none.
	noteAdopted = note{"cluster", "adopted"}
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

// AdoptedRecord returns the record that notes the end offset of the Kafka log whose metadata was adopted in full.
func AdoptedRecord(end int64) Record { return noteAdopted.setInt(end) }

// AdoptedInFull reports whether the image has the note of AdoptedRecord.
func (m *MetadataImage) AdoptedInFull() bool { return noteAdopted.in(m) != "" }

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

// RetentionHeldUntil returns the time until which retention.ms does not apply to a topic, in Unix milliseconds, or 0.
// A change of the topic's retention.ms ends the hold.
func (m *MetadataImage) RetentionHeldUntil(t *Topic) int64 {
	text, retention, _ := strings.Cut(noteRetentionHeld(t).in(m), " ")
	if retention != t.Configs["retention.ms"] {
		return 0
	}
	until, _ := strconv.ParseInt(text, 10, 64) // 0 without the note
	return until
}

// endsPerNote keeps a note below the 32,767 bytes that Kafka allows for a string.
const endsPerNote = 1000

// noteRestoredEnds holds the end offsets of the nth chunk of a topic's partitions when it was restored.
func noteRestoredEnds(topic UUID, n int) note {
	if n == 0 {
		return note{topic.String(), "restored.ends"}
	}
	return note{topic.String(), "restored.ends." + strconv.Itoa(n)}
}

// RestoredRecords returns the records that note the end offsets of a restored topic's partitions.
func RestoredRecords(topic UUID, ends []int64) (records []Record) {
	for chunk := range slices.Chunk(ends, endsPerNote) {
		texts := make([]string, len(chunk))
		for i, end := range chunk {
			texts[i] = strconv.FormatInt(end, 10)
		}
		records = append(records, noteRestoredEnds(topic, len(records)).set(strings.Join(texts, ",")))
	}
	return records
}

// RestoredEnds returns the offsets up to which the partitions of a topic were restored from the
// bucket. It is nil if the topic was never restored, and lacks partitions that were added later.
func (m *MetadataImage) RestoredEnds(topic UUID) (ends []int64) {
	for n := 0; noteRestoredEnds(topic, n).in(m) != ""; n++ {
		for text := range strings.SplitSeq(noteRestoredEnds(topic, n).in(m), ",") {
			end, _ := strconv.ParseInt(text, 10, 64) // only RestoredRecords writes the notes
			ends = append(ends, end)
		}
	}
	return ends
}
