package metadata

import (
	"encoding/json"
	"slices"

	"kserver/internal/idset"
)

// MoveNote tells the brokers how to copy the new replicas of a partition. The controller writes it when a move
// starts, and removes it when the move has ended. It needs HasOwnFeatures.
type MoveNote struct {
	// Rate replaces replica.move.throttled.rate for this move, unless it is 0.
	Rate int64 `json:"rate,omitempty"`
	// Dirs holds, by broker, the log directory that has room for the new replica.
	Dirs map[int32]UUID `json:"dirs,omitempty"`
	// Rebuilt lists those of the brokers that create their replica again, because its disk has failed.
	Rebuilt []int32 `json:"rebuilt,omitempty"`
}

// MoveNotes is the resource that holds the MoveNotes, as JSON under PartitionID.NoteName.
var MoveNotes = ConfigResource{Type: ResourceNotes, Name: "moves"}

// MoveNote returns the note of a partition, which is empty if it has none.
func (m *MetadataImage) MoveNote(id PartitionID) (note MoveNote) {
	if notes := m.configs[MoveNotes]; len(notes) > 0 {
		if text, ok := notes[id.NoteName()]; ok && json.Unmarshal([]byte(text), &note) != nil {
			return MoveNote{}
		}
	}
	return note
}

// SetMoveNote returns the record that sets the note of a partition or removes an empty one, unless that changes nothing.
func (m *MetadataImage) SetMoveNote(id PartitionID, note MoveNote) []Record {
	r := &ConfigRecord{Resource: MoveNotes, Name: id.NoteName()}
	var text []byte
	if note.Rate > 0 || len(note.Dirs)+len(note.Rebuilt) > 0 {
		text, _ = json.Marshal(note) // cannot fail: only numbers and ids
		r.Value = new(string(text))
	}
	if m.configs[MoveNotes][r.Name] == string(text) {
		return nil
	}
	return []Record{r}
}

// HasMoveRates reports whether a move can have its own rate, which Kafka's brokers would ignore.
func (m *MetadataImage) HasMoveRates() bool {
	_, mixed := m.KafkaBroker()
	return m.HasOwnFeatures() && !mixed
}

// Unbuilt returns the replicas that were created again because their disk has failed, and have not caught up yet.
func (m *MetadataImage) Unbuilt(id PartitionID, p *Partition) []int32 {
	if len(p.ISR) == len(p.Replicas) {
		return nil
	}
	return idset.Select(m.MoveNote(id).Rebuilt, func(broker int32) bool {
		return slices.Contains(p.Replicas, broker) && !slices.Contains(p.ISR, broker)
	})
}
