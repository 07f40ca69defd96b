package controller

import (
	"maps"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"kserver/cluster/control/balance"
	"kserver/cluster/metadata"
)

// The balancer keeps its durable state in notes, from kserver.version 1 on. These are its own:
const (
	// noteOnByDefault is written when a cluster is created. It makes balancer.enable=auto mean true.
	noteOnByDefault = "on.by.default"
	// noteOnce enables the balancer until the cluster is balanced.
	noteOnce = "once"
	// noteGone, followed by a broker id, saves the next controller from waiting for that broker again.
	noteGone = "gone."
)

// These notes of a topic hold sets of its partitions; see pins.
const (
	// notePinned holds the partitions that an operator has assigned.
	notePinned = "pinned"
	// noteDisplaced holds those of them that the balancer has had to move since. It may have put two replicas
	// in one rack, so it may move them again to spread them.
	noteDisplaced = "displaced"
)

func balancerNotesOf(image *metadata.MetadataImage) notes { return notesNamed(image, "balancer") }

// moveNotesOf returns the notes that mark the balancer's reassignments. Their values are the reasons.
func moveNotesOf(image *metadata.MetadataImage) notes { return notesNamed(image, "balancer.moves") }

func goneNote(broker int32) string { return noteGone + strconv.Itoa(int(broker)) }

// updateNotes returns the records that bring the balancer's notes up to date.
func (c *Controller) updateNotes(image *metadata.MetadataImage) (records []metadata.Record) {
	b, own, records := c.balancer, balancerNotesOf(image), clearEndedMoves(image)
	if own.has(noteOnce) && c.idle() && (b.situation.sized || b.pause == "") { // without sizes, a plan leaves bytes out
		c.log.Info("the balancer has carried out its plan")
		records = append(records, own.remove(noteOnce))
	}
	if b.plan == nil || image.KServerVersion() < 1 { // only a plan finds the unregistered brokers that have replicas
		return records
	}
	gone := map[string]bool{}
	for _, id := range b.situation.down {
		if name := goneNote(id); b.brokers[id].gone {
			if gone[name] = true; !own.has(name) {
				records = append(records, own.set(name, ""))
			}
		}
	}
	for _, name := range sortedKeys(own.values) {
		if strings.HasPrefix(name, noteGone) && !gone[name] {
			records = append(records, own.remove(name))
		}
	}
	return records
}

// pins is a set of a topic's partitions. Each hexadecimal digit holds four partitions, the lowest first.
type pins string

const hexDigits = "0123456789abcdef"

func pinsOf(image *metadata.MetadataImage, t *metadata.Topic) pins {
	return pins(notesOf(image, t).values[notePinned])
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

// pinning collects the changes that one operation makes to the pins.
type pinning struct {
	image  *metadata.MetadataImage
	digits map[[2]string][]byte // the new pins, by the name of the topic's notes and that of the note
}

func newPinning(image *metadata.MetadataImage) *pinning {
	return &pinning{image, map[[2]string][]byte{}}
}

// add pins the partitions of a topic from first up to, but not including, end.
func (p *pinning) add(t *metadata.Topic, first, end int32) {
	p.mark(t, notePinned, first, end, true)
	p.mark(t, noteDisplaced, first, end, false)
}

// mark adds a range of partitions to the set in a note, or removes it.
func (p *pinning) mark(t *metadata.Topic, note string, first, end int32, member bool) {
	n := notesOf(p.image, t)
	key := [2]string{n.resource.Name, note}
	digits, ok := p.digits[key]
	if !ok {
		digits = []byte(n.values[note])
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

// records returns the notes that change.
func (p *pinning) records() (records []metadata.Record) {
	if p.image.KServerVersion() < 1 {
		return nil
	}
	for _, key := range slices.SortedFunc(maps.Keys(p.digits), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		if n, text := notesNamed(p.image, key[0]), string(p.digits[key]); n.values[key[1]] != text {
			records = append(records, n.set(key[1], text))
		}
	}
	return records
}

// pinOf returns the reasons for which a partition may move.
func (s *situation) pinOf(t *metadata.Topic, n notes, index int32) balance.Pin {
	switch {
	case s.excludes(t.Name):
		return balance.Excluded
	case t.Partitions[index].Reassigning():
		return balance.Pinned
	case !pins(n.values[notePinned]).has(index):
		return balance.Free
	case pins(n.values[noteDisplaced]).has(index):
		return balance.Displaced
	}
	return balance.Pinned
}

// takeOverMoves is called with the changes of an operator's reassignments. It returns the records that
// remove the balancer's marks from these partitions, and starts the balancer's delay again.
func (c *Controller) takeOverMoves(image *metadata.MetadataImage, changes []metadata.Record) (records []metadata.Record) {
	moves := moveNotesOf(image)
	for _, r := range changes {
		change := r.(*metadata.PartitionChangeRecord)
		if name := (metadata.PartitionID{TopicID: change.TopicID, Index: change.Index}).NoteName(); moves.has(name) {
			records = append(records, moves.remove(name))
		}
		c.balancer.calmSince = c.awake.Now()
	}
	return records
}
