package recovery

import (
	"cmp"
	"slices"

	"kserver/cluster/metadata"
)

// Outcome says what a recovery means for a partition.
type Outcome string

// The outcomes of a partition.
const (
	// InSync means that a surviving replica is in the ISR or the ELR.
	InSync Outcome = "in-sync"
	// OutOfSync means that all in-sync replicas were on lost voters, so a lagging replica leads.
	OutOfSync Outcome = "out-of-sync"
	// Waiting means that the partition stays offline until a broker that did not answer returns.
	Waiting Outcome = "waiting"
	// NoReplica means that no replica has survived.
	NoReplica Outcome = "no-replica"
)

// Partition is a partition that may lose records or stays offline.
type Partition struct {
	Topic    string  `json:"topic"`
	Index    int32   `json:"partition"`
	Outcome  Outcome `json:"outcome"`
	Replicas []int32 `json:"replicas"`
}

// Stray is a log on a surviving broker that is not a replica according to the metadata.
type Stray struct {
	Topic string `json:"topic"`
	Index int32  `json:"partition"`
	Node  int32  `json:"node"`
}

type replicaKey struct {
	topic           metadata.UUID
	partition, node int32
}

// assessPartitions fills in the outcomes and the strays.
func (p *Plan) assessPartitions() {
	p.logs = map[replicaKey]Replica{}
	for _, r := range p.reports {
		for _, l := range r.Replicas {
			t, known := p.base.TopicByID(l.TopicID)
			if known && l.Partition >= 0 && int(l.Partition) < len(t.Partitions) && slices.Contains(t.Partitions[l.Partition].Replicas, r.Node) {
				p.logs[replicaKey{l.TopicID, l.Partition, r.Node}] = l
			} else {
				p.Strays = append(p.Strays, Stray{l.Topic, l.Partition, r.Node})
			}
		}
	}
	for t := range p.base.Topics() {
		for i, state := range t.Partitions {
			if outcome, _ := p.assess(t, int32(i)); outcome == InSync {
				p.InSync++
			} else {
				p.AtRisk = append(p.AtRisk, Partition{t.Name, int32(i), outcome, state.Replicas})
			}
		}
	}
}

// assess returns the outcome of a partition, and the surviving replica with the most records or NoLeader.
func (p *Plan) assess(t *metadata.Topic, index int32) (outcome Outcome, best int32) {
	state := t.Partitions[index]
	complete := slices.Concat(state.ISR, state.ELR)
	best, inSync := metadata.NoLeader, false
	var bestLog Replica
	for _, id := range state.Replicas {
		l, survives := p.logs[replicaKey{t.ID, index, id}]
		if !survives {
			continue
		}
		inSync = inSync || slices.Contains(complete, id)
		winsTie := id == state.Leader || p.base.Damaged(t.ID, index, best)
		if order := compareLogs(l, bestLog); best == metadata.NoLeader || order > 0 || order == 0 && winsTie {
			best, bestLog = id, l
		}
	}
	switch {
	case slices.ContainsFunc(state.ISR, p.mayReturn) && !p.confirmed():
		// This node may have stopped long before the others. The broker then has later records, and must not truncate them.
		return Waiting, best
	case inSync:
		return InSync, best
	case slices.ContainsFunc(state.Candidates(), p.mayReturn):
		return Waiting, best
	case best != metadata.NoLeader:
		return OutOfSync, best
	case slices.ContainsFunc(state.Replicas, p.mayReturn):
		return Waiting, best
	}
	return NoReplica, best
}

// confirmed reports whether another node with metadata has answered. Otherwise the age of this node's metadata is unknown.
func (p *Plan) confirmed() bool {
	return slices.ContainsFunc(p.reports, func(r *Report) bool { return r.Node != p.Node && r.Position.End > 0 })
}

// mayReturn reports whether a broker did not answer but is not given up.
func (p *Plan) mayReturn(id int32) bool {
	_, registered := p.base.Broker(id)
	return registered && p.report(id) == nil && !slices.Contains(p.Lost, id)
}

// compareLogs orders two replicas of a partition by how much of the latest leader's log they have. A
// running leader comes before its followers, whose end offsets may have been read later than its own.
func compareLogs(a, b Replica) int {
	switch {
	case a.Epoch < 0 || b.Epoch < 0: // retention has deleted all records, or there never were any
	case a.Epoch != b.Epoch:
		return cmp.Compare(a.Epoch, b.Epoch)
	case a.Leads && !b.Leads:
		return 1
	case b.Leads && !a.Leads:
		return -1
	}
	return cmp.Compare(a.End, b.End)
}
