package metadata

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// clusterNotes holds the notes about the cluster as a whole.
var clusterNotes = ConfigResource{Type: ResourceNotes, Name: "cluster"}

const (
	// noteFormed is the time at which the cluster was formed, in Unix milliseconds. The clusters of
	// earlier releases and of Kafka have none.
	noteFormed = "formed"
	// noteAdopted is the end offset of Kafka's metadata log at kserver adopt. Earlier releases wrote none.
	noteAdopted = "adopted"
	// noteFirstProducerID is the producer id below which the ids belong to the cluster that was restored.
	noteFirstProducerID = "first.producer.id"
	// NoteReservedSchemaID is the id up to which schema ids may belong to the cluster that was restored. Unlike
	// the other notes, it is part of a backup.
	NoteReservedSchemaID = "reserved.schema.id"
	// noteRehearsal marks a cluster into which the backup of a running cluster was restored.
	noteRehearsal = "rehearsal"
	// noteRetentionHeld is a note of a restored topic: the time until which retention.ms does not apply, in Unix
	// milliseconds, then a space and the topic's own retention.ms at the restore.
	noteRetentionHeld = "retention.held"
	// noteRestoredEnds is a note of a topic: the end offsets of its partitions when it was restored.
	// Further partitions are in restored.ends.1, restored.ends.2 and so on.
	noteRestoredEnds = "restored.ends"
	// endsPerNote keeps a note below the 32,767 bytes that Kafka allows for a string.
	endsPerNote = 1000
)

// FormedRecord returns the record that notes when a new cluster was formed.
func FormedRecord(now time.Time) Record {
	return &ConfigRecord{Resource: clusterNotes, Name: noteFormed, Value: new(strconv.FormatInt(now.UnixMilli(), 10))}
}

// AdoptedRecord returns the record that notes the end offset of the Kafka log whose metadata was adopted in full.
func AdoptedRecord(end int64) Record {
	return &ConfigRecord{Resource: clusterNotes, Name: noteAdopted, Value: new(strconv.FormatInt(end, 10))}
}

// AdoptedInFull reports whether the image has the note of AdoptedRecord.
func (m *MetadataImage) AdoptedInFull() bool { return m.configs[clusterNotes][noteAdopted] != "" }

// Identity names this cluster as the owner of a bucket. Unlike the cluster id, which an operator may
// set, it differs for a cluster that is formed again on empty disks. It is empty until the cluster
// is formed.
func (m *MetadataImage) Identity() string {
	if formed := m.configs[clusterNotes][noteFormed]; formed != "" {
		return m.ClusterID + "@" + formed
	}
	return m.ClusterID
}

// ProducerIDsRestored returns the records that keep all producer ids below first from being handed out.
func ProducerIDsRestored(first int64) []Record {
	return []Record{
		&ProducerIDsRecord{NextProducerID: first},
		&ConfigRecord{Resource: clusterNotes, Name: noteFirstProducerID, Value: new(strconv.FormatInt(first, 10))},
	}
}

// FirstProducerID returns the lowest producer id that a broker may hand out, even from a block that it has.
func (m *MetadataImage) FirstProducerID() int64 {
	first, _ := strconv.ParseInt(m.configs[clusterNotes][noteFirstProducerID], 10, 64) // 0 without the note
	return first
}

// ReservedSchemaIDRecord returns the record that keeps the schema ids up to id from being given out.
func ReservedSchemaIDRecord(id int32) Record {
	return &ConfigRecord{Resource: clusterNotes, Name: NoteReservedSchemaID, Value: new(strconv.Itoa(int(id)))}
}

// ReservedSchemaID returns the id up to which the schema registry gives no ids, in any context.
func (m *MetadataImage) ReservedSchemaID() int32 {
	id, _ := strconv.ParseInt(m.configs[clusterNotes][NoteReservedSchemaID], 10, 32) // 0 without the note
	return int32(id)
}

// RehearsalRecord returns the record that makes the cluster a rehearsal, for good.
func RehearsalRecord() Record {
	return &ConfigRecord{Resource: clusterNotes, Name: noteRehearsal, Value: new("true")}
}

// Rehearsal reports whether the cluster serves the records of another cluster's bucket. Its logs continue
// differently from those in the bucket, so it must never write there.
func (m *MetadataImage) Rehearsal() bool { return m.configs[clusterNotes][noteRehearsal] != "" }

// RetentionHeldRecord returns the record that suspends retention.ms for a topic.
func RetentionHeldRecord(t *Topic, until time.Time) Record {
	value := strconv.FormatInt(until.UnixMilli(), 10) + " " + t.Configs["retention.ms"]
	return &ConfigRecord{Resource: ConfigResource{ResourceNotes, t.ID.String()}, Name: noteRetentionHeld, Value: &value}
}

// RetentionHeldUntil returns the time until which retention.ms does not apply to a topic, in Unix milliseconds, or 0.
// A change of the topic's retention.ms ends the hold.
func (m *MetadataImage) RetentionHeldUntil(t *Topic) int64 {
	text, retention, _ := strings.Cut(m.configs[ConfigResource{ResourceNotes, t.ID.String()}][noteRetentionHeld], " ")
	if retention != t.Configs["retention.ms"] {
		return 0
	}
	until, _ := strconv.ParseInt(text, 10, 64) // 0 without the note
	return until
}

func restoredEndsNote(n int) string {
	if n == 0 {
		return noteRestoredEnds
	}
	return noteRestoredEnds + "." + strconv.Itoa(n)
}

// RestoredRecords returns the records that note the end offsets of a restored topic's partitions.
func RestoredRecords(topic UUID, ends []int64) (records []Record) {
	for chunk := range slices.Chunk(ends, endsPerNote) {
		texts := make([]string, len(chunk))
		for i, end := range chunk {
			texts[i] = strconv.FormatInt(end, 10)
		}
		records = append(records, &ConfigRecord{
			Resource: ConfigResource{ResourceNotes, topic.String()}, Name: restoredEndsNote(len(records)),
			Value: new(strings.Join(texts, ",")),
		})
	}
	return records
}

// RestoredEnds returns the offsets up to which the partitions of a topic were restored from the
// bucket. It is nil if the topic was never restored, and lacks partitions that were added later.
func (m *MetadataImage) RestoredEnds(topic UUID) (ends []int64) {
	notes := m.configs[ConfigResource{ResourceNotes, topic.String()}]
	for n := 0; notes[restoredEndsNote(n)] != ""; n++ {
		for text := range strings.SplitSeq(notes[restoredEndsNote(n)], ",") {
			end, _ := strconv.ParseInt(text, 10, 64) // only RestoredRecords writes the notes
			ends = append(ends, end)
		}
	}
	return ends
}
