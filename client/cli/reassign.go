package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/internal/placement"
)

// maxMovesPerRequest bounds the partitions of one reassignment request; controllers refuse more than 10,000.
const maxMovesPerRequest = 1000

type topicPartition struct {
	topic string
	index int32
}

func (p topicPartition) String() string { return fmt.Sprintf("%s/%d", p.topic, p.index) }

func nameOf(p kadm.PartitionDetail) topicPartition { return topicPartition{p.Topic, p.Partition} }

// layout is the replica assignment of a cluster.
type layout struct {
	brokers []placement.Broker // brokers that are down are marked closed: a copy to them would not finish
	topics  kadm.TopicDetails
	// moving holds the replicas that partitions will have after their reassignments. Meanwhile the
	// metadata lists the old and the new replicas together.
	moving map[topicPartition][]int32
	// adding holds the replicas that these reassignments add.
	adding     map[topicPartition][]int32
	nodeStates // only planningLayout sets them
}

// move is a change of the replicas of a partition.
type move struct {
	topicPartition
	from, to []int32
}

func (cc *clusterClient) layout(ctx context.Context) (*layout, error) {
	moving, adding, err := reassignments(ctx, cc)
	if err != nil {
		return nil, err
	}
	m, err := cc.adm.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	l := &layout{topics: m.Topics, moving: moving, adding: adding}
	for _, b := range m.Brokers {
		l.brokers = append(l.brokers, placement.Broker{ID: b.NodeID, Rack: deref(b.Rack)})
	}
	registered, _, err := cc.registeredBrokers(ctx)
	for _, b := range registered {
		if !l.runs(b.NodeID) {
			l.brokers = append(l.brokers, placement.Broker{ID: b.NodeID, Rack: deref(b.Rack), State: placement.Closed})
		}
	}
	return l, err
}

// planningLayout is layout with the states of the nodes.
func (cc *clusterClient) planningLayout(ctx context.Context) (*layout, error) {
	l, err := cc.layout(ctx)
	if err == nil {
		l.nodeStates, err = cc.nodeStates(ctx)
	}
	return l, err
}

// reassignments returns the target replicas and the new replicas of all reassignments in progress.
func reassignments(ctx context.Context, cc *clusterClient) (targets, adding map[topicPartition][]int32, err error) {
	if err := cc.need(ctx, "moving replicas", kmsg.ListPartitionReassignments, kmsg.AlterPartitionAssignments); err != nil {
		return nil, nil, err
	}
	resp, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, cc.cl)
	if err != nil {
		return nil, nil, err
	}
	targets, adding = map[topicPartition][]int32{}, map[topicPartition][]int32{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			name := topicPartition{t.Topic, p.Partition}
			targets[name], adding[name] = without(p.Replicas, p.RemovingReplicas), p.AddingReplicas
		}
	}
	return targets, adding, brokerError("the cluster", resp.ErrorCode, resp.ErrorMessage)
}

// without returns the elements of list that are not in others.
func without(list, others []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(list), func(id int32) bool { return slices.Contains(others, id) })
}

// running returns the brokers that are not down, sorted.
func (l *layout) running() (ids []int32) {
	for _, b := range l.brokers {
		if b.State == placement.Active {
			ids = append(ids, b.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// open returns the brokers that can get replicas.
func (l *layout) open() []int32 {
	return without(l.running(), slices.Concat(l.inMaintenance, l.draining))
}

// registered returns all brokers, sorted.
func (l *layout) registered() (ids []int32) {
	for _, b := range l.brokers {
		ids = append(ids, b.ID)
	}
	slices.Sort(ids)
	return ids
}

// has reports whether a broker is registered.
func (l *layout) has(id int32) bool {
	return slices.ContainsFunc(l.brokers, func(b placement.Broker) bool { return b.ID == id })
}

func (l *layout) runs(id int32) bool { return slices.Contains(l.running(), id) }

func (l *layout) detail(name topicPartition) kadm.PartitionDetail {
	return l.topics[name.topic].Partitions[name.index]
}

// partitions returns the partitions that match, sorted by name.
func (l *layout) partitions(match func(kadm.PartitionDetail) bool) (list []kadm.PartitionDetail) {
	for _, t := range l.topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			if match(p) {
				list = append(list, p)
			}
		}
	}
	return list
}

func (l *layout) isMoving(p kadm.PartitionDetail) bool {
	_, ok := l.moving[nameOf(p)]
	return ok
}

// target returns the replicas that a partition has, or will have after its reassignment.
func (l *layout) target(p kadm.PartitionDetail) []int32 {
	if replicas, ok := l.moving[nameOf(p)]; ok {
		return replicas
	}
	return p.Replicas
}

// original returns the replicas that a partition has, or had before its reassignment.
func (l *layout) original(p kadm.PartitionDetail) []int32 {
	return without(p.Replicas, l.adding[nameOf(p)])
}

// place returns the moves that give each partition of the topics the replication factor (0 keeps the
// current factor), and that remove all replicas from the leaving brokers. The moves are in the same
// order as the topics.
func (l *layout) place(topics []string, factor int, leaving ...int32) (moves []move) {
	var brokers []placement.Broker
	for _, id := range leaving {
		brokers = append(brokers, placement.Broker{ID: id, State: placement.Leaving})
	}
	open := l.open()
	for _, b := range l.brokers {
		if !slices.Contains(open, b.ID) {
			b.State = placement.Closed
		}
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

// origin says who has chosen the replicas of a move.
type origin bool

const (
	// assigned replicas were named by the operator. The balancer leaves their partitions alone.
	assigned origin = false
	// placed replicas were chosen by the command. The balancer may move them later.
	placed origin = true
)

// startMoves is reassign, but fails if the controller refuses any move.
func (cc *clusterClient) startMoves(moves []move, o origin) error {
	refused, err := cc.reassign(moves, o)
	var failures tally
	for _, topic := range slices.Sorted(maps.Keys(refused)) {
		failures.add(refused[topic])
	}
	return errors.Join(err, failures.err())
}

// reassign starts the reassignments, and cancels those whose target is nil. It returns the controller's
// first error for each topic.
func (cc *clusterClient) reassign(moves []move, o origin) (refused map[string]error, err error) {
	refused = map[string]error{}
	for batch := range slices.Chunk(moves, maxMovesPerRequest) {
		ctx, cancel := cc.step()
		req := reassignRequest(batch, o, cc.conn.Timeout)
		if cc.moveRate != 0 {
			client.LimitMoves(req, int64(cc.moveRate))
		}
		resp, err := req.RequestWith(ctx, cc.cl)
		cancel()
		if err == nil {
			err = brokerError("the cluster", resp.ErrorCode, resp.ErrorMessage)
		}
		if err != nil {
			return nil, err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil && !errors.Is(err, kerr.NoReassignmentInProgress) && refused[t.Topic] == nil {
					refused[t.Topic] = client.TopicError(t.Topic, err, deref(p.ErrorMessage))
				}
			}
		}
	}
	return refused, nil
}

// reassignRequest returns the request for moves that are sorted by topic.
func reassignRequest(moves []move, o origin, timeout time.Duration) *kmsg.AlterPartitionAssignmentsRequest {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = int32(min(timeout.Milliseconds(), math.MaxInt32))
	if o == placed {
		client.LeaveUnpinned(req)
	}
	for i, m := range moves {
		if i == 0 || m.topic != moves[i-1].topic {
			req.Topics = append(req.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{Topic: m.topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: m.index, Replicas: m.to})
	}
	return req
}
