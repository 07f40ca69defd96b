package balancer

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"kserver/cluster/control/balancer/planner"
	"kserver/cluster/metadata"
	"kserver/internal/idset"
	"kserver/protocol/operations"
)

// Describe returns the balancer's part of the status. The caller may change its lists.
func (b *Balancer) Describe() operations.Balancer {
	if b.cfg.Settings == nil {
		return operations.Balancer{State: operations.BalancerOff}
	}
	b.observeBrokers()
	s := b.status()
	s.Plan.Items, s.Stuck.Items, s.Pinned.Items = slices.Clone(s.Plan.Items), slices.Clone(s.Stuck.Items), slices.Clone(s.Pinned.Items)
	s.OnRequest.Items, s.Held.Items = slices.Clone(s.OnRequest.Items), slices.Clone(s.Held.Items)
	return s
}

// status says what the balancer is doing. The result shares its lists with the plan.
func (b *Balancer) status() (s operations.Balancer) {
	if b.plan != nil {
		s = b.plan.report
	}
	unplanned := b.currentPlan() == nil
	if !b.needed() {
		unplanned = false
	} else {
		s.Outdated = unplanned || b.plan.version != b.cfg.Draft().Version || b.cfg.Uncommitted()
	}
	s.Once, s.Copying = b.situation.once, len(b.progress)
	if len(b.postponed) > 0 {
		s.Stuck.Items = slices.Clip(s.Stuck.Items)
		b.addPostponed(&s.Stuck)
	}
	s.State, s.Reason = b.summarize(&s, unplanned)
	if held := b.cfg.Draft().HeldBackBrokers(); len(held) > 0 {
		const format = "%s Broker %d gets no replicas, because its settings differ from the others': see kserver cluster health."
		s.Reason = strings.TrimSpace(fmt.Sprintf(format, s.Reason, held[0]))
	}
	return s
}

// summarize summarizes a status. unplanned is true while the first plan for these brokers is missing.
func (b *Balancer) summarize(s *operations.Balancer, unplanned bool) (state operations.BalancerState, reason string) {
	urgent := s.Plan.Total > 0 && b.situation.urgent(planner.Reason(s.Plan.Items[0].Reason))
	switch {
	case s.Copying > 0 || b.plan != nil && b.plan.copying || urgent && len(b.postponed) == 0:
		return operations.BalancerMoving, ""
	case !b.cfg.Draft().HasOwnFeatures():
		return operations.BalancerOff, "Moving replicas " + metadata.NeedsOwnFeatures + "."
	case !b.situation.enabled && b.situation.settings.Enable == "auto":
		return operations.BalancerOff, "This cluster was upgraded, so the balancer only reports its plan until you set balancer.enable=true."
	case !b.situation.enabled:
		return operations.BalancerOff, "balancer.enable is false, so the balancer only reports its plan."
	case b.pause != "":
		return operations.BalancerPaused, b.pause
	case unplanned:
		return operations.BalancerPaused, "The balancer is making its plan."
	case len(b.postponed) > 0 || s.Plan.Total == 0 && s.Stuck.Total > 0:
		return operations.BalancerStalled, "Some partitions cannot move."
	case s.Plan.Total > 0 && b.delayLeft() > 0:
		left := (b.delayLeft() + time.Second - 1).Truncate(time.Second)
		return operations.BalancerPaused, fmt.Sprintf("The moves start in %v, if the cluster stays stable.", left)
	case s.Plan.Total > 0:
		return operations.BalancerMoving, ""
	}
	for _, broker := range b.situation.brokers {
		dirs := dirsOf(b.cfg.Evidence.Usage()[broker.ID])
		if broker.State == planner.Active && dirs != nil && !slices.ContainsFunc(dirs, func(d metadata.DirUsage) bool {
			return !d.Cordoned && !diskAbove(d, b.situation.settings.MaxDiskPercent) && b.closed[dirID{broker.ID, d.ID}].IsZero()
		}) {
			return operations.BalancerBalanced, fmt.Sprintf("Broker %d gets no replicas, because its disks are too full.", broker.ID)
		}
	}
	if s.OnRequest.Total > 0 {
		return operations.BalancerBalanced, "Some topics are spread unevenly. kserver cluster balance copies replicas to spread them."
	}
	return operations.BalancerBalanced, ""
}

// addPostponed adds the partitions whose moves made no progress to a list.
func (b *Balancer) addPostponed(stuck *operations.List[operations.Stuck]) {
	for _, id := range slices.SortedFunc(maps.Keys(b.postponed), metadata.PartitionID.Compare) {
		if t, _ := b.cfg.Draft().Partition(id); t != nil {
			stuck.Add(operations.Stuck{
				Partition: operations.Partition{Topic: t.Name, Index: id.Index},
				Reason:    fmt.Sprintf("its last move copied nothing for %v, and is tried again later", progressTimeout),
			})
		}
	}
}

// DescribeMoves lists the reassignments in progress, and sums their bytes. Any goroutine may call it.
func DescribeMoves(image *metadata.MetadataImage,
	usage map[int32]*metadata.Usage) (moves operations.List[operations.Move], sum operations.Progress) {
	own := moveNotesOf(image)
	for t := range image.Topics() {
		for i, p := range t.Partitions {
			if !p.Reassigning() {
				continue
			}
			id := metadata.PartitionID{TopicID: t.ID, Index: int32(i)}
			m := operations.Move{
				Partition: operations.Partition{Topic: t.Name, Index: id.Index}, Reason: own.Values[id.NoteName()], To: p.Target(),
				From: idset.Select(p.Replicas, func(id int32) bool { return !slices.Contains(p.Adding, id) }),
			}
			size := SizeOf(usage, id, p)
			m.TotalBytes = size * int64(len(p.Adding))
			m.CopiedBytes = m.TotalBytes
			for _, broker := range pendingOf(p) {
				m.CopiedBytes -= max(0, size-usage[broker].Size(id))
			}
			moves.Add(m)
			sum.CopiedBytes, sum.TotalBytes = sum.CopiedBytes+m.CopiedBytes, sum.TotalBytes+m.TotalBytes
		}
	}
	return moves, sum
}
