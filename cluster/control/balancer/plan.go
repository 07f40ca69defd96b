package balancer

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"kserver/cluster/control/balancer/planner"
	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/internal/idset"
	"kserver/protocol/operations"
)

// tolerance is the acceptable difference between the bytes of two brokers.
type tolerance struct {
	percent int
	bytes   int64
}

// A cluster at rest has the wide tolerance. Once replicas must move, the balancer aims for the narrow one,
// so that a little growth or a deleted segment does not start the next moves.
var wide, narrow = tolerance{10, 16 << 20}, tolerance{5, 64 << 10}

// survey is the input of a plan. Nothing that it refers to changes, so the planner needs no lock.
type survey struct {
	situation
	image        *metadata.MetadataImage
	usage        map[int32]*metadata.Usage
	usageReports int64
	previous     *plan // or nil; only its immutable fields are read
	now          time.Time
	minISR       func(*metadata.MetadataImage, *metadata.Topic) int
}

// plan is what the balancer learns from one visit of all partitions. Only queue changes afterwards.
type plan struct {
	situation    situation
	version      int64 // of the image
	usageReports int64
	made         time.Time
	took         time.Duration

	// queue holds the moves that have not started, most urgent first. The moves of a group start together.
	queue [][]move
	// report has the lists of the status.
	report operations.Balancer
	// narrow is true if the next plan must use the narrow tolerance.
	narrow bool
	peaks  peaks
	// stuck holds the reason of each partition that cannot move. newlyStuck holds, by reason, those
	// that the previous plan did not have.
	stuck      map[metadata.PartitionID]string
	newlyStuck map[string]*operations.List[operations.Partition]

	holders     map[int32]bool         // the brokers that have replicas
	lagging     map[int32]bool         // the brokers that have replicas to catch up, apart from new ones
	failedDisks map[int32]bool         // the running brokers that have replicas in offline log directories
	manual      []metadata.PartitionID // the reassignments in progress that are not the balancer's
	copying     bool                   // some move of the balancer is copying data
}

// move is one entry of a plan.
type move struct {
	metadata.PartitionID
	from, to []int32
	reason   planner.Reason
	// added lists the brokers to which the move copies the partition. dirs holds the log directories of those
	// that must be told.
	added []int32
	dirs  map[int32]metadata.UUID
}

// evacuates reports whether a move leaves a broker that is gone or draining, or a disk that has failed or is full.
func evacuates(r planner.Reason) bool {
	return r == planner.BrokerGone || r == planner.BrokerDraining || r == planner.DiskLost || r == planner.OutOfSpace
}

// reorders reports whether the move copies nothing.
func (m *move) reorders() bool { return len(m.added) == 0 }

// inPlace reports whether the move creates a replica again in another log directory of its broker.
func (m *move) inPlace() bool { return m.reason == planner.DiskLost && slices.Equal(m.from, m.to) }

func (s *survey) newMove(id metadata.PartitionID, planned *planner.Move) move {
	m := move{PartitionID: id, from: planned.From, to: planned.To, reason: planned.Reason, dirs: map[int32]metadata.UUID{}}
	for _, c := range planned.Copies {
		m.added = append(m.added, c.Broker)
		if dirs := dirsOf(s.usage[c.Broker]); c.Dir != planner.UnknownDir && (len(dirs) > 1 || m.inPlace()) {
			m.dirs[c.Broker] = dirs[c.Dir].ID
		}
	}
	return m
}

// plan visits all partitions and plans their moves.
func (s *survey) plan() *plan {
	p := &plan{
		situation: s.situation, version: s.image.Version, usageReports: s.usageReports, holders: map[int32]bool{}, lagging: map[int32]bool{},
		failedDisks: map[int32]bool{}, stuck: map[metadata.PartitionID]string{},
		newlyStuck: map[string]*operations.List[operations.Partition]{},
	}
	cluster, ids := s.describe(p)
	name := func(i int) operations.Partition {
		return operations.Partition{Topic: cluster.Partitions[i].Topic, Index: ids[i].Index}
	}
	list := func(result planner.Result) (moves operations.List[operations.Move], total int64) {
		for _, m := range slices.Concat(result.Moves, result.Later) {
			bytes := cluster.Partitions[m.Partition].Bytes * int64(len(m.Copies))
			total += bytes
			moves.Add(operations.Move{
				Partition: name(m.Partition), From: m.From, To: m.To, Reason: string(m.Reason), Progress: operations.Progress{TotalBytes: bytes},
			})
		}
		return moves, total
	}
	result := s.solve(cluster, p, true)
	spreadIsDue := s.spread || p.changesHolders(s.image, &result)
	if !spreadIsDue && result.Any(func(m planner.Move) bool { return m.Reason == planner.SpreadTopic }) {
		p.report.OnRequest, p.report.OnRequestBytes = list(result)
		result = s.solve(cluster, p, false)
	}
	p.report.Plan, p.report.PlanBytes = list(result)
	var group []move
	for _, planned := range result.Moves {
		m := s.newMove(ids[planned.Partition], &planned)
		if group = append(group, m); !planned.Paired {
			p.queue, group = append(p.queue, group), nil
		}
	}
	for _, stuck := range result.Stuck {
		s.addStuck(p, ids[stuck.Partition], name(stuck.Partition), stuckReason(stuck))
	}
	return p
}

// describe converts the image to the planner's types, and notes in p what else it finds. ids is parallel
// to the partitions.
func (s *survey) describe(p *plan) (cluster planner.Cluster, ids []metadata.PartitionID) {
	own := moveNotesOf(s.image)
	var before peaks
	if s.previous != nil {
		before = s.previous.peaks
	}
	p.peaks = before.next(s.now)
	cluster.Brokers = slices.Clone(s.brokers)
	dirs := map[int32][]planner.Dir{}
	for i, b := range cluster.Brokers {
		dirs[b.ID] = s.describeDirs(b.ID)
		cluster.Brokers[i].Dirs = dirs[b.ID]
	}
	for t := range s.image.Topics() {
		notes, leaderRacks := s.image.TopicNotes(t), metadata.LeaderRacks(t.Configs)
		held := notes.Has(noteHeld)
		if held {
			p.report.Held.Add(operations.PinnedTopic{Topic: t.Name, Partitions: len(t.Partitions)})
		}
		if n := pinsOf(s.image, t).count(); n > 0 {
			p.report.Pinned.Add(operations.PinnedTopic{Topic: t.Name, Partitions: n})
		}
		for i, part := range t.Partitions {
			id := metadata.PartitionID{TopicID: t.ID, Index: int32(i)}
			in := planner.Partition{Topic: t.Name, Replicas: part.Replicas, Bytes: SizeOf(s.usage, id, part), LeaderRacks: leaderRacks, Held: held}
			in.Peak, in.Pin = p.peaks.add(id, in.Bytes, &before), s.pinOf(t, notes, id.Index)
			if part.Reassigning() {
				in.Replicas, in.Moving = part.Target(), !s.blocked(s.image, part)
				if !own.Has(id.NoteName()) {
					p.manual = append(p.manual, id)
				} else if copying(part) {
					p.copying = true
				}
			}
			if part.Leader != metadata.NoLeader {
				// A copy of a damaged replica that has nobody to take turns with would stop at the damage, and hold up other moves.
				if len(part.ISR) > 1 || !s.image.Damaged(t.ID, id.Index, part.Leader) {
					in.InSync = len(part.ISR)
				}
				if len(rebuildingOf(s.image, id, part)) > 0 {
					in.Moving, p.copying = true, true
				}
			}
			s.describeOutOfSync(&in, t, part)
			s.locate(&in, id, part, dirs)
			p.noteReplicas(s.image, part)
			cluster.Partitions, ids = append(cluster.Partitions, in), append(ids, id)
		}
	}
	return cluster, ids
}

// describeOutOfSync sets in.OutOfSync, in.MinISR and in.Lost.
func (s *survey) describeOutOfSync(in *planner.Partition, t *metadata.Topic, p *metadata.Partition) {
	for _, id := range in.Replicas {
		if !slices.Contains(p.ISR, id) {
			in.OutOfSync, in.MinISR = append(in.OutOfSync, id), p.MinISR(s.minISR(s.image, t))
		}
		if slices.Contains(s.disksLost, id) && onFailedDisk(s.image, p, slices.Index(p.Replicas, id)) {
			in.Lost = append(in.Lost, id)
		}
	}
}

// noteReplicas adds a partition's brokers to holders, lagging and failedDisks.
func (p *plan) noteReplicas(image *metadata.MetadataImage, part *metadata.Partition) {
	for at, id := range part.Replicas {
		if p.holders[id] = true; onFailedDisk(image, part, at) {
			p.failedDisks[id] = true
		}
		if part.Leader != metadata.NoLeader && !slices.Contains(part.ISR, id) && !slices.Contains(part.Adding, id) &&
			elect.Eligible(image, part, at) {
			p.lagging[id] = true
		}
	}
}

// solve calls the planner with the right tolerance, and chooses the tolerance of the next plan.
func (s *survey) solve(cluster planner.Cluster, p *plan, spreadTopics bool) planner.Result {
	// While the balancer is off, the moves that empty a draining broker must not also replace one that is gone,
	// or a failed disk.
	if !s.enabled && slices.ContainsFunc(s.brokers, func(b planner.Broker) bool { return b.State == planner.Draining && p.holders[b.ID] }) {
		for i, b := range cluster.Brokers {
			if b.State == planner.Gone {
				cluster.Brokers[i].State = planner.Closed
			}
		}
		for i := range cluster.Partitions {
			cluster.Partitions[i].Lost = nil
		}
	}
	within := func(t tolerance) (result planner.Result, copies bool) {
		o := planner.Options{MaxDiskPercent: s.settings.MaxDiskPercent, SpreadTopics: spreadTopics}
		if s.sized {
			o.TolerancePercent, o.ToleranceBytes = t.percent, t.bytes
		}
		result = planner.Plan(cluster, o)
		return result, p.copying || result.Any(func(m planner.Move) bool { return len(m.Copies) > 0 })
	}
	if s.previous == nil || !s.previous.narrow {
		if result, copies := within(wide); !copies {
			p.narrow = false
			return result
		}
	}
	result, copies := within(narrow)
	p.narrow = copies
	return result
}

// addStuck adds a partition that cannot move to a plan, with its first reason only.
func (s *survey) addStuck(p *plan, id metadata.PartitionID, name operations.Partition, reason string) {
	if _, twice := p.stuck[id]; twice {
		return
	}
	p.stuck[id] = reason
	p.report.Stuck.Add(operations.Stuck{Partition: name, Reason: reason})
	if s.previous != nil && s.previous.stuck[id] == reason {
		return
	}
	if p.newlyStuck[reason] == nil {
		p.newlyStuck[reason] = &operations.List[operations.Partition]{}
	}
	p.newlyStuck[reason].Add(name)
}

func stuckReason(s planner.Stuck) string {
	switch s.Reason {
	case planner.BrokerGone:
		return fmt.Sprintf("broker %d is gone, but %s", s.Broker, s.Obstacle)
	case planner.DiskLost:
		return fmt.Sprintf("a disk of broker %d has failed, but %s", s.Broker, s.Obstacle)
	case planner.BrokerDraining:
		return fmt.Sprintf("broker %d is draining, but %s", s.Broker, s.Obstacle)
	}
	return fmt.Sprintf("the replica on broker %d should move to another rack, but %s", s.Broker, s.Obstacle)
}

// logStuck logs why partitions cannot move, unless the previous plan had the same reason for them.
func (b *Balancer) logStuck(p *plan) {
	for _, reason := range slices.Sorted(maps.Keys(p.newlyStuck)) {
		l := p.newlyStuck[reason]
		b.cfg.Logger.Warn("partitions cannot move: kserver cluster balance --dry-run lists them",
			"reason", reason, "partitions", l.Total, "topic", l.Items[0].Topic, "partition", l.Items[0].Index)
	}
}

// excludes reports whether balancer.exclude.topics covers a topic.
func (s *situation) excludes(topic string) bool {
	return slices.ContainsFunc(s.settings.ExcludeTopics, func(pattern string) bool { return operations.MatchesTopic(pattern, topic) })
}

// blocked reports whether a reassignment has nothing left to copy, or only to lost replicas. It may then wait
// for ever for a lost replica, so the balancer may give it another target.
func (s *situation) blocked(image *metadata.MetadataImage, p *metadata.Partition) bool {
	return !slices.ContainsFunc(pendingOf(p), func(id int32) bool { return !s.lostReplica(image, p, id) })
}

// SizeOf returns the size of a partition: that of its largest in-sync replica, or 0 if it is unknown.
func SizeOf(usage map[int32]*metadata.Usage, id metadata.PartitionID, p *metadata.Partition) (bytes int64) {
	for _, broker := range p.ISR {
		bytes = max(bytes, usage[broker].Size(id))
	}
	return bytes
}

// pendingOf returns the new replicas of a reassignment that are not in sync yet.
func pendingOf(p *metadata.Partition) []int32 {
	return idset.Select(p.Adding, func(id int32) bool { return !slices.Contains(p.ISR, id) })
}

// arrivingOf returns the brokers that are copying a partition for a move of any kind.
func arrivingOf(image *metadata.MetadataImage, id metadata.PartitionID, p *metadata.Partition) []int32 {
	return append(pendingOf(p), rebuildingOf(image, id, p)...)
}

// copying reports whether a reassignment has data to copy, and a leader to copy it from.
func copying(p *metadata.Partition) bool {
	return p.Leader != metadata.NoLeader && len(pendingOf(p)) > 0
}
