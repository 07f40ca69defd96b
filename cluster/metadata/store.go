package metadata

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
	"kserver/protocol/operations"
)

// The metadata ties a cluster to its object store in both directions. It holds the id of the store, so that
// a broker can tell that store from an empty directory or another bucket. And the store holds a Position in
// the metadata, so that a broker can tell whether it runs on the disks that last wrote there, or on a copy.

const storeNotes = "store"

var (
	noteStoreID    = note{storeNotes, "id"}
	noteGeneration = note{storeNotes, "generation"}
	// noteUpload holds its own offset. It is written again after uploads.
	noteUpload = note{storeNotes, "upload"}
)

const (
	timelinePrefix = "timeline."
	// maxTimelines is the number of controller elections that a cluster can have without reaching its store.
	maxTimelines = 1000

	// UnknownStoreID is noted for a store that an earlier release has used, until a broker reports its id.
	UnknownStoreID = "unknown"
)

// StoreID returns the id of the cluster's object store, UnknownStoreID, or "" if no store has been used.
func (m *MetadataImage) StoreID() string {
	if id := noteStoreID.in(m); id != "" {
		return id
	}
	if !m.HasOwnFeatures() {
		return ""
	}
	if slices.ContainsFunc(m.Brokers(), func(b *Broker) bool { level, _ := b.Declared(storeKey); return level == 1 }) {
		return UnknownStoreID
	}
	if m.Position().Timeline == "" { // only a controller of an earlier release tiers topics without a timeline
		for t := range m.Topics() {
			if strings.EqualFold(strings.TrimSpace(t.Configs[TieringKey]), "true") {
				return UnknownStoreID
			}
		}
	}
	return ""
}

// StoreIDRecord returns the record that notes the id of the store.
func StoreIDRecord(id string) Record { return noteStoreID.set(id) }

// StoreGeneration returns the highest generation in which a broker has reported to own the store, or 0.
func (m *MetadataImage) StoreGeneration() int64 { return noteGeneration.intIn(m) }

// StoreGenerationRecord returns the record that notes a generation.
func StoreGenerationRecord(generation int64) Record { return noteGeneration.setInt(generation) }

// Position is a point in the history of the metadata. Each active controller begins a timeline with a random id.
// Copies of a cluster's disks elect their own controller, so they never share a timeline that began after the copy.
// The zero value comes before all others.
type Position struct {
	Timeline string `json:"timeline"`
	Began    int64  `json:"began"` // the first offset of the timeline
	Offset   int64  `json:"offset"`
	// Upload is the offset of the last UploadRecord. Offset alone would not do: elections and recoveries take offsets too.
	Upload   int64 `json:"upload,omitzero"`
	Recovery int32 `json:"recovery,omitzero"` // Recovery.Number
}

// UploadRecord returns the record that notes, directly after the image, that a broker has written to the store.
func (m *MetadataImage) UploadRecord() Record { return noteUpload.setInt(m.Version + 1) }

// timeline returns the id of the timeline that began at an offset, and the Position.Upload that it began with.
func (m *MetadataImage) timeline(began int64) (id string, upload int64) {
	id, text, _ := strings.Cut(noteTimeline(began).in(m), " ")
	upload, _ = strconv.ParseInt(text, 10, 64) // 0 before the first upload
	return id, upload
}

// noteTimeline holds the id of the timeline that began at an offset, a space, and noteUpload at its start.
func noteTimeline(began int64) note {
	return note{storeNotes, timelinePrefix + strconv.FormatInt(began, 10)}
}

// timelines returns the first offsets of the known timelines, in order.
func (m *MetadataImage) timelines() (began []int64) {
	for name := range m.configs[notesNamed(storeNotes)] {
		if text, ok := strings.CutPrefix(name, timelinePrefix); ok {
			offset, _ := strconv.ParseInt(text, 10, 64) // only BeginTimeline writes the notes
			began = append(began, offset)
		}
	}
	slices.Sort(began)
	return began
}

// BeginTimeline returns the records that begin a timeline directly after the image.
func (m *MetadataImage) BeginTimeline(id UUID) []Record {
	records := []Record{noteTimeline(m.Version + 1).set(id.String() + " " + noteUpload.in(m))}
	if known := m.timelines(); len(known) >= maxTimelines {
		records = append(records, noteTimeline(known[0]).remove())
	}
	return records
}

// Position returns the position of the image. It is zero before the first timeline.
func (m *MetadataImage) Position() Position {
	known := m.timelines()
	if len(known) == 0 {
		return Position{}
	}
	p := Position{Began: known[len(known)-1], Offset: m.Version, Upload: noteUpload.intIn(m), Recovery: m.Recovery().Number}
	p.Timeline, _ = m.timeline(p.Began)
	return p
}

// Descent says how an image relates to a Position.
type Descent int

// The values of Descent.
const (
	// Past means that the image has the position in its history.
	Past Descent = iota
	// Ahead means that the position is later in the image's own timeline.
	Ahead
	// Unknown means that the position is in a timeline that the image may have yet to learn of.
	Unknown
	// Diverged means that the image and the position come from different copies of the cluster.
	Diverged
)

// Locate finds a position in the image's history. timelines counts those that have begun since.
func (m *MetadataImage) Locate(p Position) (d Descent, timelines int) {
	if p.Timeline == "" {
		return Past, 0
	}
	known := m.timelines()
	i, found := slices.BinarySearch(known, p.Began)
	id, _ := m.timeline(p.Began)
	switch {
	case p.Began > m.Version:
		return Unknown, 0
	case !found || id != p.Timeline:
		return Diverged, 0
	case i+1 < len(known):
		if _, upload := m.timeline(known[i+1]); p.Offset >= known[i+1] || p.Upload > upload {
			return Diverged, 0
		}
	case p.Recovery < m.Recovery().Number: // the timeline has ended, and its successor is about to begin
		return Unknown, 0
	case p.Offset > m.Version:
		return Ahead, 0
	}
	return Past, len(known) - 1 - i
}

// StoreReport is what a broker with an object store tells the controller in each heartbeat.
type StoreReport struct {
	// ID is that of the store, and Generation that of its owner, once the broker may write to it.
	ID         string `json:"id,omitempty"`
	Generation int64  `json:"generation,omitempty"`
	// Writes counts this process's writes of records and backups.
	Writes int64 `json:"writes,omitempty"`
	// Problem says why the broker may not write, or is empty. Misplaced is set if only an operator can end that: the
	// store is not the cluster's, the cluster is not the one that wrote to it, or the store cannot work as it is set up.
	Problem   string `json:"problem,omitempty"`
	Misplaced bool   `json:"misplaced,omitempty"`
	// Refused counts the partitions that the broker does not upload, because their logs lack records that the store has.
	Refused int       `json:"refused,omitempty"`
	Lag     BackupLag `json:"lag"`
	// RemoteOnly lists topics with the default backup that are not whole on the disks, because a partition has lost all its replicas
	// and continues from the store. It has at most MaxRemoteOnly, and none that the metadata notes.
	RemoteOnly []UUID `json:"remoteOnly,omitempty"`
	// RemoteOnlyKnown means that the broker has been in service, and has judged all such partitions that it leads.
	RemoteOnlyKnown bool `json:"remoteOnlyKnown,omitempty"`
	// Point is nil until the broker has read the recovery points.
	Point *operations.RecoveryPoint `json:"point,omitempty"`
}

// MaxRemoteOnly keeps a StoreReport below maxStoreReportBytes.
const MaxRemoteOnly = 32

// BackupLag holds the age of the oldest change that the bucket lacks, for each kind of backup.
type BackupLag struct {
	Records   time.Duration `json:"records"`
	Snapshots time.Duration `json:"snapshots"`
	Offsets   time.Duration `json:"offsets"`
	Metadata  time.Duration `json:"metadata"`
}

// maxStoreReportBytes bounds the encoding of a StoreReport.
const maxStoreReportBytes = 4096

func (r *StoreReport) encode(tags *kmsg.Tags) {
	if r != nil {
		b, _ := json.Marshal(r) // plain values always encode
		tags.Set(protocol.TagStore, b)
	}
}

func decodeStoreReport(tags *kmsg.Tags) *StoreReport {
	var r StoreReport
	if b, found := protocol.Tag(tags, protocol.TagStore); !found || len(b) > maxStoreReportBytes || json.Unmarshal(b, &r) != nil {
		return nil
	}
	return &r
}
