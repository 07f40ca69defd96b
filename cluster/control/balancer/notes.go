package balancer

import (
	"maps"
	"math/bits"
	"slices"
	"strings"

	"kserver/cluster/control/balancer/planner"
	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
)

// The balancer keeps its durable state in notes, from kserver.version 1 on. These are its own:
const (
	// noteOnByDefault is written when a cluster is created. It makes balancer.enable=auto mean true.
	noteOnByDefault = "on.by.default"
	// noteOnce enables the balancer until the cluster is balanced.
	noteOnce = "once"
)

// These notes of a topic hold sets of its partitions; see pins.
const (
	// notePinned holds the partitions that an operator has assigned.
	notePinned = "pinned"
	// noteDisplaced holds those of them that the balancer has had to move since. It may have put two replicas
	// in one rack, so it may move them again to spread them.
	noteDisplaced = "displaced"
)

// FirstRecord returns the note with which a new cluster begins.
func FirstRecord(image *metadata.MetadataImage) metadata.Record {
	return image.BalancerNotes().Set(noteOnByDefault, "")
}

// moveNotesOf returns the notes that mark the balancer's reassignments. Their values are the reasons.
func moveNotesOf(image *metadata.MetadataImage) metadata.Notes { return image.Notes("balancer.moves") }

// updateNotes returns the records that bring the balancer's notes up to date.
func (b *Balancer) updateNotes(changes *elect.Plan) (records []metadata.Record) {
	image := changes.Image
	own, records := image.BalancerNotes(), clearEndedMoves(image)
	if own.Has(noteOnce) && b.idle() && (b.situation.sized || b.pause == "") { // without sizes, a plan leaves bytes out
		b.cfg.Logger.Info("the balancer has carried out its plan")
		records = append(records, own.Remove(noteOnce))
	}
	if b.plan == nil || !image.HasOwnFeatures() { // only a plan finds the unregistered brokers that have replicas
		return records
	}
	records = append(records, b.updateSpread(image)...)
	gone := map[string]bool{}
	for _, id := range b.situation.down {
		if name := metadata.GoneNote(id); b.brokers[id].gone {
			if gone[name] = true; !own.Has(name) {
				records = append(records, own.Set(name, ""))
			}
		}
	}
	for _, name := range own.Names() {
		if strings.HasPrefix(name, metadata.GonePrefix) && !gone[name] {
			records = append(records, own.Remove(name))
		}
	}
	return records
}

// pins is a set of a topic's partitions. Each hexadecimal digit holds four partitions, the lowest first.
type pins string

const hexDigits = "0123456789abcdef"

func pinsOf(image *metadata.MetadataImage, t *metadata.Topic) pins {
	return pins(image.TopicNotes(t).Values[notePinned])
}

func hexValue(digit byte) uint { return uint(max(0, strings.IndexByte(hexDigits, digit))) }

func (p pins) has(index int32) bool {
	return int(index/4) < len(p) && hexValue(p[index/4])&(1<<(index%4)) != 0
}

func (p pins) count() (n int) {
	for i := range len(p) {
		n += bits.OnesCount(hexValue(p[i]))
	}
	return n
}

// Pinning collects the changes that one operation makes to the pins.
type Pinning struct {
	image  *metadata.MetadataImage
	digits map[[2]string][]byte // the new pins, by the name of the topic's notes and that of the note
}

// NewPinning returns a Pinning without changes.
func NewPinning(image *metadata.MetadataImage) *Pinning {
	return &Pinning{image, map[[2]string][]byte{}}
}

// Add pins the partitions of a topic from first up to, but not including, end.
func (p *Pinning) Add(t *metadata.Topic, first, end int32) {
	p.mark(t, notePinned, first, end, true)
	p.mark(t, noteDisplaced, first, end, false)
}

// mark adds a range of partitions to the set in a note, or removes it.
func (p *Pinning) mark(t *metadata.Topic, note string, first, end int32, member bool) {
	n := p.image.TopicNotes(t)
	key := [2]string{n.Resource.Name, note}
	digits, ok := p.digits[key]
	if !ok {
		digits = []byte(n.Values[note])
	}
	for index := first; index < end && (member || int(index/4) < len(digits)); index++ {
		for len(digits) <= int(index/4) {
			digits = append(digits, '0')
		}
		value := hexValue(digits[index/4]) &^ (1 << (index % 4))
		if member {
			value |= 1 << (index % 4)
		}
		digits[index/4] = hexDigits[value]
	}
	p.digits[key] = digits
}

// Records returns the notes that change.
func (p *Pinning) Records() (records []metadata.Record) {
	if !p.image.HasOwnFeatures() {
		return nil
	}
	for _, key := range slices.SortedFunc(maps.Keys(p.digits), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		if n, text := p.image.Notes(key[0]), string(p.digits[key]); n.Values[key[1]] != text {
			records = append(records, n.Set(key[1], text))
		}
	}
	return records
}

// pinOf returns the reasons for which a partition may move.
func (s *situation) pinOf(t *metadata.Topic, n metadata.Notes, index int32) planner.Pin {
	switch {
	case s.excludes(t.Name):
		return planner.Excluded
	case t.Partitions[index].Reassigning():
		return planner.Pinned
	case !pins(n.Values[notePinned]).has(index):
		return planner.Free
	case pins(n.Values[noteDisplaced]).has(index):
		return planner.Displaced
	}
	return planner.Pinned
}

// TakeOverMoves is called with the changes of an operator's reassignments. It returns the records that
// remove the balancer's marks from these partitions, and starts the balancer's delay again.
func (b *Balancer) TakeOverMoves(image *metadata.MetadataImage, changes []metadata.Record) (records []metadata.Record) {
	moves := moveNotesOf(image)
	for _, r := range changes {
		change := r.(*metadata.PartitionChangeRecord)
		if name := (metadata.PartitionID{TopicID: change.TopicID, Index: change.Index}).NoteName(); moves.Has(name) {
			records = append(records, moves.Remove(name))
		}
		b.calmSince = b.cfg.Now()
	}
	return records
}
