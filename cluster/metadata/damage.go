package metadata

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// DamageNote is the controller's note about a damaged replica. It exists from the broker's first report
// until the new copy is in sync, and needs HasOwnFeatures.
type DamageNote struct {
	// Repairing means that the controller has removed the replica from the ISR and ELR, and allows the
	// broker to fetch it again. Leader epoch Epoch began with that change.
	Repairing bool
	Epoch     int32
}

// ReplicaID identifies one replica of a partition.
type ReplicaID struct {
	PartitionID
	Broker int32
}

// damageNotes holds the DamageNotes. Names are "<topic id>/<partition>/<broker>", and values are
// "damaged" or "repairing <epoch>".
var damageNotes = ConfigResource{Type: ResourceNotes, Name: "damage"}

const (
	damagedValue    = "damaged"
	repairingPrefix = "repairing "
)

func (id ReplicaID) noteName() string {
	return fmt.Sprintf("%s/%d/%d", id.TopicID, id.Index, id.Broker)
}

// DamageRecord returns the record that sets the note of a replica, or removes it if note is nil.
func DamageRecord(id ReplicaID, note *DamageNote) Record {
	r := &ConfigRecord{Resource: damageNotes, Name: id.noteName()}
	if note != nil && note.Repairing {
		r.Value = new(repairingPrefix + strconv.Itoa(int(note.Epoch)))
	} else if note != nil {
		r.Value = new(damagedValue)
	}
	return r
}

// EndsDamage reports whether a record removes a DamageNote.
func EndsDamage(r *ConfigRecord) bool { return r.Resource == damageNotes && r.Value == nil }

// Damage returns the note of a replica. ok is false if the replica has none.
func (m *MetadataImage) Damage(id ReplicaID) (note DamageNote, ok bool) {
	notes := m.configs[damageNotes]
	if len(notes) == 0 {
		return note, false
	}
	value, ok := notes[id.noteName()]
	if text, repairing := strings.CutPrefix(value, repairingPrefix); repairing {
		epoch, err := strconv.ParseInt(text, 10, 32)
		note = DamageNote{Repairing: err == nil, Epoch: int32(epoch)}
	}
	return note, ok
}

// Damaged reports whether a replica is damaged or being fetched again.
func (m *MetadataImage) Damaged(topic UUID, index, broker int32) bool {
	_, ok := m.Damage(ReplicaID{PartitionID{topic, index}, broker})
	return ok
}

// DamagedReplicas lists the replicas that have a note, in a fixed order. Some may no longer exist.
func (m *MetadataImage) DamagedReplicas() (ids []ReplicaID) {
	for _, name := range slices.Sorted(maps.Keys(m.configs[damageNotes])) {
		var id ReplicaID
		topic, numbers, _ := strings.Cut(name, "/")
		if _, err := fmt.Sscanf(numbers, "%d/%d", &id.Index, &id.Broker); err == nil && id.TopicID.UnmarshalText([]byte(topic)) == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// DamageReport is a broker's report about one of its replicas that is damaged or being fetched again.
// It is not a metadata record: every heartbeat has the whole list (protocol.TagDamage).
type DamageReport struct {
	TopicID UUID  `json:"topic"`
	Index   int32 `json:"partition"`
	// LeaderEpoch is the newest epoch that the replica has acted on.
	LeaderEpoch int32 `json:"epoch"`

	// Damaged is false if the replica is a new copy without damage. Offset is the first damaged offset.
	// Unusable means that the log cannot be opened.
	Damaged  bool  `json:"damaged,omitempty"`
	Offset   int64 `json:"offset,omitempty"`
	Unusable bool  `json:"unusable,omitempty"`
	// Withheld is set on a leader: the offset at which a follower is stuck, because the records there are damaged.
	Withheld *int64 `json:"withheld,omitempty"`
	// Compacted means that the replica cannot be combined from two damaged copies.
	Compacted bool `json:"compacted,omitempty"`
	// Hold says why the broker cannot begin a repair now. Disabled means that self-repair is off.
	Hold     string `json:"hold,omitempty"`
	Disabled bool   `json:"disabled,omitempty"`

	// Copying means that the old files are set aside. Stuck means that neither the leader nor those files
	// can supply the next record, and that the broker would rather use the old files again.
	Copying     bool  `json:"copying,omitempty"`
	Stuck       bool  `json:"stuck,omitempty"`
	CopiedBytes int64 `json:"copied,omitempty"`
	TotalBytes  int64 `json:"total,omitempty"`
}

const (
	// MaxDamageReports limits the reports in one heartbeat.
	MaxDamageReports = 1000
	// maxDamageReportBytes and maxDamageReportFields are more than one encoded report has.
	maxDamageReportBytes  = 512
	maxDamageReportFields = 32
)

// EncodeDamageReports encodes the first MaxDamageReports reports.
func EncodeDamageReports(reports []DamageReport) []byte {
	b, _ := json.Marshal(reports[:min(len(reports), MaxDamageReports)]) // cannot fail: only numbers and strings
	return b
}

// DecodeDamageReports is the reverse of EncodeDamageReports.
func DecodeDamageReports(b []byte) (reports []DamageReport, err error) {
	if len(b) > MaxDamageReports*maxDamageReportBytes || bytes.Count(b, []byte(",")) > MaxDamageReports*maxDamageReportFields {
		return nil, fmt.Errorf("metadata: damage report is too large: %d bytes", len(b))
	}
	if err := json.Unmarshal(b, &reports); err != nil {
		return nil, fmt.Errorf("metadata: invalid damage report: %w", err)
	}
	return reports[:min(len(reports), MaxDamageReports)], nil
}
