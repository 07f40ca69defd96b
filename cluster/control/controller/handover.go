package controller

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"kserver/cluster/metadata"
)

// A working leader is replaced only after it has drained the partition. A plan that wants that asks mayHandOver, and
// is run again when the leader has reported. cluster/LEADERSHIP.md has the protocol.
//
//	mayHandOver --> in each lease --BrokerReport.Drained, or the timeout--> planned again --> forgotten

// urgency says how long a handover waits for its drain.
type urgency time.Duration

const (
	// optional is for speed or balance.
	optional = urgency(4 * time.Second)
	// required exceeds the default of replica.lag.time.max.ms, after which a follower that delays it has left the ISR.
	required = urgency(35 * time.Second)
)

// handover is a drain that the controller has asked for.
type handover struct {
	id          int64
	leaderEpoch int32
	urgency     urgency
	sent        time.Time // when it was first in a lease
	drained     bool
	settled     bool // it is drained or has timed out, and the plans have been run again since
}

// mayHandOver reports whether the leader may be replaced now. If not, it asks the leader to drain the partition. A leader
// that has failed is not asked, nor one that is shutting down: it has drained before it said so.
func (pc *partitionChange) mayHandOver(u urgency) bool {
	s, leader := &pc.c.sessions, pc.old.Leader
	b, registered := pc.image.Broker(leader)
	if !registered || !b.Drains() || !b.Active() || !b.HasOnlineDir(pc.old) {
		return true
	}
	session := &s.of(leader).session
	h := session.handovers[pc.id()]
	if h == nil || h.leaderEpoch != pc.old.LeaderEpoch || h.urgency < u && !h.drained {
		if session.handovers == nil {
			session.handovers = map[metadata.PartitionID]*handover{}
		}
		s.handovers++
		h = &handover{id: int64(pc.c.epoch)<<32 | int64(s.handovers), leaderEpoch: pc.old.LeaderEpoch, urgency: u}
		session.handovers[pc.id()] = h
	}
	return h.drained
}

// awaitHandOver is mayHandOver for a request whose response needs the outcome. The request waits for the drain.
func (pc *partitionChange) awaitHandOver(u urgency) bool {
	s, may := &pc.c.sessions, pc.mayHandOver(u)
	if !may && !s.peek(pc.old.Leader).session.handovers[pc.id()].settled {
		s.deferred++
	}
	return may
}

// doubtSuccessors empties the ELRs that lack records of a leader that is about to hand over or shut down. Only
// that leader knows which records above the high watermark were acknowledged.
func (c *Controller) doubtSuccessors(leader int32, undrained []metadata.PartitionID) {
	if len(undrained) == 0 {
		return
	}
	slices.SortFunc(undrained, metadata.PartitionID.Compare)
	c.start(&operation{
		plan: func(image *metadata.MetadataImage) (records []metadata.Record) {
			for _, id := range slices.Compact(undrained) {
				if t, p, ok := findReplica(image, metadata.ReplicaID{PartitionID: id, Broker: leader}); ok && p.Leader == leader {
					pc := c.change(image, t, id.Index)
					for _, replica := range p.ELR {
						pc.doubt(replica, maybeLost)
					}
					records = pc.appendTo(records)
				}
			}
			return records
		},
		done: c.logFailure("remove incomplete replicas from the ELR"),
	})
}

// handleDrains takes the drains that a heartbeat reports, and carries out or gives up the handovers that need wait no longer.
func (c *Controller) handleDrains(b *metadata.Broker, drained []int64) {
	handovers, now := c.sessions.peek(b.ID).session.handovers, c.awake.Now()
	slices.Sort(drained)
	due := false
	if len(c.sessions.parked) == 0 { // otherwise a request may still need the results that it has
		maps.DeleteFunc(handovers, func(_ metadata.PartitionID, h *handover) bool {
			due = due || h.settled && !h.drained // ask again if it is still wanted
			return h.settled
		})
	}
	for id, h := range handovers {
		if _, p := partitionOf(c.draft, id); p == nil || p.LeaderEpoch != h.leaderEpoch {
			delete(handovers, id)
			due = due || !h.settled
		} else if !h.settled && !h.sent.IsZero() {
			_, h.drained = slices.BinarySearch(drained, h.id)
			h.settled = h.drained || now.Sub(h.sent) >= time.Duration(h.urgency)
			due = due || h.settled
		}
	}
	if due {
		c.planAgain()
	}
}

// handoversOf returns the handovers for a broker's lease. Those that it omits are never carried out.
func (c *Controller) handoversOf(broker int32) (list []metadata.Handover) {
	for id, h := range c.sessions.peek(broker).session.handovers {
		if h.sent.IsZero() {
			h.sent = c.awake.Now()
		}
		if h.drained || !h.settled {
			list = append(list, metadata.Handover{ID: h.id, PartitionID: id, LeaderEpoch: h.leaderEpoch, Optional: h.urgency == optional})
		}
	}
	slices.SortFunc(list, func(a, b metadata.Handover) int { return cmp.Compare(a.ID, b.ID) })
	return list
}
