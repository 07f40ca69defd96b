package console

import "kserver/protocol/operations"

// movesPage is the data of moves.html. A list without items is nil.
type movesPage struct {
	status
	Slowness        slowness
	Repairing       *excerpt[operations.Repair]
	Moving, Planned *excerpt[operations.Move]
	Stuck           *excerpt[operations.Stuck]
	Pinned, Held    *excerpt[operations.PinnedTopic]
	Directories     *excerpt[dirMove]
}

// excerpt is the first page of a list in a status.
type excerpt[T any] struct {
	Rows  []T
	Total int
}

func newExcerpt[T any](l operations.List[T]) *excerpt[T] {
	if l.Total == 0 {
		return nil
	}
	return &excerpt[T]{l.Items[:min(len(l.Items), pageSize)], l.Total}
}

// newMovesPage selects the rows to show. disks is nil if it is unknown.
func newMovesPage(s status, disks *storage) movesPage {
	page := movesPage{
		status: s, Repairing: newExcerpt(s.Repairs), Moving: newExcerpt(s.Moves),
		Planned: newExcerpt(s.Balancer.Plan), Stuck: newExcerpt(s.Balancer.Stuck), Pinned: newExcerpt(s.Balancer.Pinned),
		Held: newExcerpt(s.Balancer.Held),
	}
	if disks != nil {
		page.Directories = newExcerpt(disks.Moves)
	}
	return page
}

func showMoves(v *visit) (any, error) {
	v.Title, v.Tabs = "Moves and repairs", healthTabs()
	m, s, err := v.status()
	if err != nil {
		return nil, err
	}
	disks, err := v.cluster.Storage(v.ctx)
	if err != nil {
		v.handler.logger.Debug("console cannot list the moves between log directories", "err", err)
	}
	page := newMovesPage(s, disks)
	page.Slowness = v.cluster.Slowness(v.ctx, m, s)
	return page, nil
}

// moving holds the replication factors of the partitions that are being reassigned. Their metadata
// lists both the old and the new replicas, and so looks under-replicated.
type moving map[operations.Partition]int

// moving returns the partitions that are being reassigned, as far as the user may know.
func (v *visit) moving(m *metadata) moving {
	s, err := v.cluster.Status(v.ctx, m)
	if err != nil {
		return nil
	}
	return newMoving(s.Moves.Items)
}

func newMoving(moves []operations.Move) moving {
	factors := make(moving, len(moves))
	for _, move := range moves {
		factors[move.Partition] = max(len(move.From), len(move.To))
	}
	return factors
}

// factor returns the replication factor of a partition, and whether it is being reassigned.
func (m moving) factor(topic string, partition int32, replicas []int32) (factor int, moves bool) {
	if factor, ok := m[operations.Partition{Topic: topic, Index: partition}]; ok {
		return min(factor, len(replicas)), true
	}
	return len(replicas), false
}
