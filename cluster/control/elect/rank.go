package elect

import (
	"slices"

	"kserver/cluster/metadata"
	"kserver/internal/planted"
)

// Every election tries the ISR, then the other replicas (compare.go), and then perhaps an unclean election (unclean.go).
// Among the eligible replicas of one such group it takes the one with the lowest drawbacks, and among equals
// the first in the assignment. Among equals, those in the topic's leader.preferred.racks come before the others.

// Eligible reports whether p.Replicas[at] may be in the ISR and lead: its broker is registered,
// unfenced and not shutting down, and its log directory is online.
func Eligible(image *metadata.MetadataImage, p *metadata.Partition, at int) bool {
	b, ok := image.Broker(p.Replicas[at])
	return ok && (b.Active() || planted.Is(planted.FencedLeads)) && b.HasOnlineDir(p)
}

func (pc *partitionChange) eligible(id int32) bool {
	at := slices.Index(pc.Replicas, id)
	return at >= 0 && Eligible(pc.image, &pc.Partition, at)
}

func (pc *partitionChange) registered(id int32) bool {
	_, ok := pc.image.Broker(id)
	return ok
}

// drawbacks is a set of reasons not to elect a replica. Each outweighs all that are listed before it.
type drawbacks uint8

const (
	tooSlow       drawbacks = 1 << iota // its disk or link is far slower than its peers
	withoutLogins                       // its broker cannot check the credentials of some clients
	inMaintenance                       // its broker is about to be stopped
	onFullDisk                          // it rejects producers
	damaged                             // it cannot serve some records, or is being fetched again
	unreachable                         // the other replicas cannot fetch from it
	unusable                            // its log cannot be opened
	onStalledDisk                       // its disk hangs
)

func (pc *partitionChange) drawbacks(id int32) (d drawbacks) {
	b := pc.plan.evidence.Broker(id)
	var dir metadata.UUID
	if at := slices.Index(pc.Replicas, id); at >= 0 && pc.Directories != nil {
		dir = pc.Directories[at]
	}
	if pc.plan.evidence.Slow().Holds(&pc.Partition, id) {
		d |= tooSlow
	}
	if len(b.Logins().Outages) > 0 {
		d |= withoutLogins
	}
	if pc.image.InMaintenance(id) {
		d |= inMaintenance
	}
	if b.Dirs().Full.MayHold(dir) {
		d |= onFullDisk
	}
	if pc.image.Damaged(pc.topic.ID, pc.index, id) {
		d |= damaged
	}
	if pc.plan.evidence.Unreachable(&pc.Partition, id) {
		d |= unreachable
	}
	if b.Damage()[pc.id()].Unusable {
		d |= unusable
	}
	if b.Dirs().Stalled.MayHold(dir) {
		d |= onStalledDisk
	}
	return d
}

// freeOf returns a filter for the replicas that have none of the drawbacks d.
func (pc *partitionChange) freeOf(d drawbacks) func(id int32) bool {
	return func(id int32) bool { return pc.drawbacks(id)&d == 0 }
}

// best returns the replica among ids that should lead, or NoLeader if none is eligible.
func (pc *partitionChange) best(ids []int32) int32 {
	leader, least, racks := metadata.NoLeader, drawbacks(0), metadata.LeaderRacks(pc.topic.Configs)
	for at, id := range pc.Replicas {
		if !slices.Contains(ids, id) || !Eligible(pc.image, &pc.Partition, at) {
			continue
		}
		d, nearer := pc.drawbacks(id), pc.image.InRacks(id, racks) && !pc.image.InRacks(leader, racks)
		if leader == metadata.NoLeader || d < least || (d == least && nearer) {
			leader, least = id, d
		}
	}
	return leader
}

// elect makes the best replica that has all committed records the leader, and reports whether there is one.
func (pc *partitionChange) elect() bool {
	if pc.old.Leader != metadata.NoLeader && pc.best(pc.ISR) != metadata.NoLeader {
		pc.setLeader(pc.best(pc.ISR))
		return true
	}
	pc.setLeader(metadata.NoLeader)
	pc.wait = pc.electByComparison()
	return pc.Leader != metadata.NoLeader
}
