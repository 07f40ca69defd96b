package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/internal/placement"
)

const (
	// maxMovesPerRequest bounds the partitions of one reassignment request; controllers refuse more than 10,000.
	maxMovesPerRequest = 1000
	// progressInterval is how often a command reports the progress of reassignments.
	progressInterval = 5 * time.Second
)

type topicPartition struct {
	topic string
	index int32
}

func (p topicPartition) String() string { return fmt.Sprintf("%s/%d", p.topic, p.index) }

// layout is the replica assignment of a cluster.
type layout struct {
	brokers []placement.Broker // brokers that are down are marked closed: a copy to them would not finish
	topics  kadm.TopicDetails
	// moving holds the replicas that partitions will have after their reassignments. Meanwhile the
	// metadata lists the old and the new replicas together.
	moving map[topicPartition][]int32
}

// move is a change of the replicas of a partition.
type move struct {
	topicPartition
	from, to []int32
}

func (s *session) layout(ctx context.Context) (*layout, error) {
	moving, err := s.reassignments(ctx)
	if err != nil {
		return nil, err
	}
	m, err := s.adm.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	l := &layout{topics: m.Topics, moving: moving}
	for _, b := range m.Brokers {
		l.brokers = append(l.brokers, placement.Broker{ID: b.NodeID, Rack: deref(b.Rack)})
	}
	registered, _, err := s.registeredBrokers(ctx)
	for _, b := range registered {
		if !l.runs(b.NodeID) {
			l.brokers = append(l.brokers, placement.Broker{ID: b.NodeID, Rack: deref(b.Rack), State: placement.Closed})
		}
	}
	return l, err
}

// reassignments returns the target replicas of all reassignments in progress.
func (s *session) reassignments(ctx context.Context) (map[topicPartition][]int32, error) {
	if err := s.need(ctx, "moving replicas", kmsg.ListPartitionReassignments, kmsg.AlterPartitionAssignments); err != nil {
		return nil, err
	}
	resp, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, s.cl)
	if err != nil {
		return nil, err
	}
	targets := map[topicPartition][]int32{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			targets[topicPartition{t.Topic, p.Partition}] = without(p.Replicas, p.RemovingReplicas)
		}
	}
	return targets, brokerError("the cluster", resp.ErrorCode, resp.ErrorMessage)
}

// without returns the elements of list that are not in others.
func without(list, others []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(list), func(id int32) bool { return slices.Contains(others, id) })
}

// running returns the brokers that can get replicas.
func (l *layout) running() (ids []int32) {
	for _, b := range l.brokers {
		if b.State == placement.Active {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

func (l *layout) runs(id int32) bool { return slices.Contains(l.running(), id) }

func (l *layout) isMoving(p kadm.PartitionDetail) bool {
	_, ok := l.moving[topicPartition{p.Topic, p.Partition}]
	return ok
}

// target returns the replicas that a partition has, or will have after its reassignment.
func (l *layout) target(p kadm.PartitionDetail) []int32 {
	if replicas, ok := l.moving[topicPartition{p.Topic, p.Partition}]; ok {
		return replicas
	}
	return p.Replicas
}

// place returns the moves that give each partition of the topics the replication factor (0 keeps the
// current factor), and that remove all replicas from the leaving brokers. The moves are in the same
// order as the topics.
func (l *layout) place(topics []string, factor int, leaving ...int32) (moves []move) {
	var brokers []placement.Broker
	for _, id := range leaving {
		brokers = append(brokers, placement.Broker{ID: id, State: placement.Leaving})
	}
	for _, b := range l.brokers {
		if !slices.Contains(leaving, b.ID) {
			brokers = append(brokers, b)
		}
	}
	var load placement.Load
	l.topics.EachPartition(func(p kadm.PartitionDetail) { load.Add(l.target(p)) })
	for _, name := range topics {
		details := l.topics[name].Partitions.Sorted()
		topic := make([]placement.Partition, len(details))
		for i, p := range details {
			topic[i] = placement.Partition{Replicas: l.target(p), Factor: factor, OutOfSync: without(l.target(p), p.ISR)}
		}
		for i, to := range placement.Place(brokers, load, topic) {
			if from := topic[i].Replicas; !slices.Equal(from, to) {
				load.Move(from, to)
				moves = append(moves, move{topicPartition{name, details[i].Partition}, from, to})
			}
		}
	}
	return moves
}

// reassign starts the reassignments. It returns the controller's first error for each topic.
func (s *session) reassign(ctx context.Context, moves []move) (refused map[string]error, err error) {
	refused = map[string]error{}
	for batch := range slices.Chunk(moves, maxMovesPerRequest) {
		var req kadm.AlterPartitionAssignmentsReq
		for _, m := range batch {
			req.Assign(m.topic, m.index, m.to)
		}
		answers, err := s.adm.AlterPartitionAssignments(ctx, req)
		if err != nil {
			return nil, err
		}
		for _, a := range answers.Sorted() {
			if a.Err != nil && refused[a.Topic] == nil {
				refused[a.Topic] = client.TopicError(a.Topic, a.Err, a.ErrMessage)
			}
		}
	}
	return refused, nil
}

// awaitMoves waits until no partition is pending, however long copying takes. It fails if partitions
// are still pending but none has had a reassignment in progress for the duration of --timeout.
func (s *session) awaitMoves(pending func(*layout, kadm.PartitionDetail) bool) error {
	told, lastMoving := time.Now(), time.Now()
	for {
		ctx, cancel := context.WithTimeout(s.signals, s.conn.timeout)
		l, err := s.layout(ctx)
		cancel()
		if err != nil {
			return err
		}
		left, down := 0, map[int32]bool{}
		running := l.running()
		l.topics.EachPartition(func(p kadm.PartitionDetail) {
			if !pending(l, p) {
				return
			}
			left++
			if target, ok := l.moving[topicPartition{p.Topic, p.Partition}]; ok {
				lastMoving = time.Now()
				for _, id := range without(target, running) {
					down[id] = true
				}
			}
		})
		switch {
		case left == 0:
			return nil
		case time.Since(lastMoving) > s.conn.timeout:
			return client.Failf(client.ExitFailed, "%s left, but no reassignment is in progress: a partition is new, or its reassignment was cancelled; run the command again",
				count(left, "partition"))
		case time.Since(told) > progressInterval:
			told = time.Now()
			s.note("%s left to move; the reassignment continues if you press Ctrl-C", count(left, "partition"))
			if len(down) > 0 {
				s.note("brokers that are down may delay the reassignment: %s", ids(slices.Sorted(maps.Keys(down))))
			}
		}
		select {
		case <-s.signals.Done():
			return client.Failf(client.ExitInterrupted, "interrupted; the reassignment continues: run the same command again to wait for it")
		case <-time.After(retryPause):
		}
	}
}
