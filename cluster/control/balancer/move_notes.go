package balancer

import (
	"slices"
	"strconv"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// Each move may have a metadata.MoveNote. Whatever starts a move replaces the note, and the balancer's next tick
// after the end of the move removes it. So a rate never outlasts its move, whatever happens to the client.

// drainRatesOf returns the notes that hold, by broker id, the rate of the moves away from a draining broker.
func drainRatesOf(image *metadata.MetadataImage) metadata.Notes { return image.Notes("drain.rates") }

// CheckMoveRate refuses a rate that would not be obeyed. 0 is no rate.
func CheckMoveRate(image *metadata.MetadataImage, rate int64) *protocol.Error {
	switch {
	case rate < 0:
		return protocol.Errorf(protocol.InvalidRequest, "The rate of a move must be positive.")
	case rate > 0 && !image.HasMoveRates():
		return protocol.Errorf(protocol.UnsupportedVersion, "A move can have its own rate only when no node runs Apache Kafka.")
	}
	return nil
}

// Continues reports whether a reassignment to target is in progress.
func Continues(p *metadata.Partition, target []int32) bool {
	return p != nil && p.Reassigning() && slices.Equal(p.Target(), target)
}

// NoteReassignment returns the record that updates the note of a partition for an operator's valid request. A
// request for the move in progress keeps its rate, unless it has one.
func NoteReassignment(
	image *metadata.MetadataImage, id metadata.PartitionID, target []int32, rate int64, dirs *DirChooser,
) []metadata.Record {
	_, p := image.Partition(id)
	before := image.MoveNote(id)
	note := metadata.MoveNote{Rate: rate, Dirs: map[int32]metadata.UUID{}, Rebuilt: image.Unbuilt(id, p)}
	if !image.HasOwnFeatures() || !p.Reassigning() && slices.Equal(p.Replicas, target) {
		return nil
	}
	if rate == 0 && Continues(p, target) {
		note.Rate = before.Rate
	}
	for _, broker := range target {
		dir, ok := before.Dirs[broker]
		if !slices.Contains(p.Replicas, broker) {
			dir, ok = dirs.choose(broker, SizeOf(dirs.usage, id, p))
		}
		if ok {
			note.Dirs[broker] = dir
		}
	}
	return image.SetMoveNote(id, note)
}

// NoteDrainRate returns the record that sets the rate of a draining broker, or with 0 removes it.
func NoteDrainRate(image *metadata.MetadataImage, broker int32, rate int64) []metadata.Record {
	switch rates, name := drainRatesOf(image), strconv.Itoa(int(broker)); {
	case rate > 0:
		return []metadata.Record{rates.Set(name, strconv.FormatInt(rate, 10))}
	case rates.Has(name):
		return []metadata.Record{rates.Remove(name)}
	}
	return nil
}

// drainRate returns the rate of one of the balancer's moves: that of a draining broker which it leaves, or 0.
func drainRate(image *metadata.MetadataImage, m *move) int64 {
	for _, id := range m.from {
		rate, err := strconv.ParseInt(drainRatesOf(image).Values[strconv.Itoa(int(id))], 10, 64)
		if err == nil && image.Draining(id) && !slices.Contains(m.to, id) {
			return rate
		}
	}
	return 0
}

// underWay reports whether a partition has a reassignment in progress, or a replica is being rebuilt.
func underWay(image *metadata.MetadataImage, id metadata.PartitionID) bool {
	_, p := image.Partition(id)
	return p != nil && (p.Reassigning() || len(image.Unbuilt(id, p)) > 0)
}

// clearEndedMoves returns the records that remove the notes of the moves and the drains that have ended.
func clearEndedMoves(image *metadata.MetadataImage) (records []metadata.Record) {
	for _, n := range []metadata.Notes{moveNotesOf(image), image.Notes(metadata.MoveNotes.Name)} {
		for _, name := range n.Names() {
			if !underWay(image, metadata.ParsePartitionID(name)) {
				records = append(records, n.Remove(name))
			}
		}
	}
	rates := drainRatesOf(image)
	for _, name := range rates.Names() {
		if id, _ := strconv.ParseInt(name, 10, 32); !image.Draining(int32(id)) {
			records = append(records, rates.Remove(name))
		}
	}
	return records
}
