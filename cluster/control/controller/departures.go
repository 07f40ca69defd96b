package controller

import (
	"slices"

	"kserver/cluster/metadata"
)

// When all brokers fail at once, the controller still removes them from the ISR one by one. The first leaves an ISR that
// is large enough to commit, so it does not enter the ELR, although it misses nothing. If no heartbeat of the remaining
// members shows that they have seen it leave, it becomes a witness (compare.go) when the ISR gets too small.
//
// They may have committed records between two heartbeats. So a partition gets only one such witness, and of any
// two witnesses, one has certainly had all records. It must stay out of the ELR, from which the controllers of Kafka and of
// earlier releases elect without a comparison. So a new controller knows no departures, which can only prolong a wait.

// departure lists the ISRs that a broker left when it was last fenced.
type departure struct {
	after  int64                          // the metadata version before that
	epochs map[metadata.PartitionID]int32 // the partition epochs that began then
}

// noteDepartures is called with the records that turn the draft into next.
func (c *Controller) noteDepartures(records []metadata.Record, next *metadata.MetadataImage) {
	for _, r := range records {
		change, ok := r.(*metadata.PartitionChangeRecord)
		if !ok || change.ISR == nil {
			continue
		}
		id := metadata.PartitionID{TopicID: change.TopicID, Index: change.Index}
		_, p := partitionOf(c.draft, id)
		if p == nil {
			continue
		}
		if change.LastKnownELR != nil && len(change.LastKnownELR) == 0 {
			delete(c.sessions.departed, id)
		}
		for _, left := range without(p.ISR, change.ISR...) {
			if b, ok := next.Broker(left); ok && b.Fenced {
				d := &c.sessions.of(left).departure
				if d.epochs == nil || d.after != c.draft.Version {
					*d = departure{c.draft.Version, map[metadata.PartitionID]int32{}}
				}
				d.epochs[id] = p.PartitionEpoch + 1
			}
		}
	}
}

// unseenDeparture returns a replica that the previous change has removed from an ISR that could commit without it, if
// no member is known to have seen that.
func (pc *partitionChange) unseenDeparture() (id int32, found bool) {
	if len(pc.old.ISR) < pc.minISR() || len(pc.old.ELR) > 0 {
		return 0, false
	}
	for _, id := range without(pc.Replicas, pc.ISR...) {
		d := &pc.c.sessions.peek(id).departure
		if epoch, left := d.epochs[pc.id()]; !left || epoch != pc.old.PartitionEpoch {
			continue
		}
		saw := func(member int32) bool { return pc.c.sessions.peek(member).published > d.after }
		if b, ok := pc.image.Broker(id); ok && b.ReportsAllLosses() && !slices.ContainsFunc(pc.old.ISR, saw) {
			return id, true
		}
	}
	return 0, false
}

// departedUnseen reports whether a replica has become a witness in that way.
func (pc *partitionChange) departedUnseen(id int32) bool {
	departed, ok := pc.c.sessions.departed[pc.id()]
	return ok && departed == id && slices.Contains(pc.LastKnownELR, id)
}
