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
