package state

import (
	"fmt"
	"slices"

	"kserver/internal/invariants"
	"kserver/internal/planted"
)

// check panics if the state breaks an invariant. It does nothing without the build tag "invariants".
func (r *Replication) check() {
	if !invariants.Enabled {
		return
	}
	if broken := r.brokenInvariant(); broken != "" {
		panic(fmt.Sprintf("state: it must hold that %s: %+v, %+v, %+v", broken, *r, r.partition, r.asLeader))
	}
}

// brokenInvariant returns the first invariant that does not hold, or "". highWatermark <= durable holds only when the high
// watermark rises: a truncation may be reported after a sync that has followed it.
func (r *Replication) brokenInvariant() string {
	replicated := r.leading && len(r.partition.Replicas) > 1
	switch o := r.asLeader; {
	case replicated != (o != nil):
		return "exactly the leader of several replicas knows of followers"
	case r.leading && r.since > r.partition.LeaderEpoch:
		return "a leadership began in its present epoch or before"
	case o == nil:
		return ""
	case len(o.followers) != len(r.partition.Replicas)-1:
		return "each other replica is a follower"
	case o.drain != nil && o.drain.end > o.unreplicated:
		return "a drain waits only for records that no follower had to have"
	}
	for _, f := range r.asLeader.followers {
		switch {
		case f.inSync != slices.Contains(r.partition.ISR, f.id) && !planted.Is(planted.LeaverNotAwaited):
			return "a follower is in sync for as long as the controller may have it in the ISR"
		case f.joining && (f.inSync || !r.asLeader.proposing):
			return "a follower joins only from outside the ISR, by the proposal in flight"
		}
	}
	return ""
}

// checkCommitted panics if the high watermark has just passed a record that a replica in the metadata's ISR may lack.
func (r *Replication) checkCommitted() {
	if !invariants.Enabled || planted.Is(planted.LeaderCommitsAlone) || planted.Is(planted.LeaverNotAwaited) { // the simulator must find those
		return
	}
	lacks := func(f follower) bool { return slices.Contains(r.partition.ISR, f.id) && f.end < r.highWatermark }
	if r.highWatermark > r.durable || slices.ContainsFunc(r.followers(), lacks) {
		panic(fmt.Sprintf("state: a replica in the ISR lacks committed records: %+v, %+v, %+v", *r, r.partition, r.asLeader))
	}
}
