package evidence

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"kserver/cluster/metadata"
)

// A working leader is replaced only after it has drained the partition. A plan that wants that returns a Drain, and
// is run again when the leader has reported. cluster/LEADERSHIP.md has the protocol.
//
//	Tracker.Drain --> in each lease --BrokerReport.Drained, or the timeout--> planned again --> forgotten

// Urgency says how long a handover waits for its drain.
type Urgency time.Duration

const (
	// Optional is for speed or balance.
	Optional = Urgency(4 * time.Second)
	// Required exceeds the default of replica.lag.time.max.ms, after which a follower that delays it has left the ISR.
	Required = Urgency(35 * time.Second)
)

// handover is a drain that the controller has asked for.
type handover struct {
	id          int64
	leaderEpoch int32
	urgency     Urgency
	sent        time.Time // when it was first in a lease
	drained     bool
	settled     bool // it is drained or has timed out, and the plans have been run again since
}

// Drain is a plan's wish that a leader drain a partition.
type Drain struct {
	metadata.PartitionID
	Leader, LeaderEpoch int32
	Urgency             Urgency
}

// handoverFor returns the handover that serves d, or nil.
func (v *View) handoverFor(d Drain) *handover {
	h := v.Broker(d.Leader).session.handovers[d.PartitionID]
	if h == nil || h.leaderEpoch != d.LeaderEpoch || h.urgency < d.Urgency && !h.drained {
		return nil
	}
	return h
}

// Drained reports whether the leader has completed d, and whether the wait is over, which it also is after the timeout.
func (v *View) Drained(d Drain) (drained, over bool) {
	h := v.handoverFor(d)
	return h != nil && h.drained, h != nil && h.settled
}

// Drain puts d into the leader's next leases, unless it is there already.
func (t *Tracker) Drain(d Drain) {
	if t.handoverFor(d) != nil {
		return
	}
	s := &t.of(d.Leader).session
	if s.handovers == nil {
		s.handovers = map[metadata.PartitionID]*handover{}
	}
	t.handovers++
	s.handovers[d.PartitionID] = &handover{id: int64(t.cfg.Epoch)<<32 | int64(t.handovers), leaderEpoch: d.LeaderEpoch, urgency: d.Urgency}
}

// takeDrains takes the drains in a heartbeat, and reports whether a handover need wait no longer.
func (t *Tracker) takeDrains(image *metadata.MetadataImage, broker int32, drained []int64, parked bool) (due bool) {
	handovers, now := t.Broker(broker).session.handovers, t.cfg.Now()
	slices.Sort(drained)
	if !parked { // otherwise a request may still need the results that it has
		maps.DeleteFunc(handovers, func(_ metadata.PartitionID, h *handover) bool {
			due = due || h.settled && !h.drained // ask again if it is still wanted
			return h.settled
		})
	}
	for id, h := range handovers {
		if _, p := image.Partition(id); p == nil || p.LeaderEpoch != h.leaderEpoch {
			delete(handovers, id)
			due = due || !h.settled
		} else if !h.settled && !h.sent.IsZero() {
			_, h.drained = slices.BinarySearch(drained, h.id)
			h.settled = h.drained || now.Sub(h.sent) >= time.Duration(h.urgency)
			due = due || h.settled
		}
	}
	return due
}

// handoversOf returns the handovers for a broker's lease. Those that it omits are never carried out.
func (t *Tracker) handoversOf(broker int32) (list []metadata.Handover) {
	for id, h := range t.Broker(broker).session.handovers {
		if h.sent.IsZero() {
			h.sent = t.cfg.Now()
		}
		if h.drained || !h.settled {
			list = append(list, metadata.Handover{ID: h.id, PartitionID: id, LeaderEpoch: h.leaderEpoch, Optional: h.urgency == Optional})
		}
	}
	slices.SortFunc(list, func(a, b metadata.Handover) int { return cmp.Compare(a.ID, b.ID) })
	return list
}
