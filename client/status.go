package client

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/health"
	"kserver/protocol/operations"
)

// probeTimeout is how long a reduced status waits for a broker or for the controller before it counts
// them as down.
const probeTimeout = 3 * time.Second

// Status is like DescribeStatus, but it works with any Kafka cluster. If the broker does not have that
// API, Status derives a Reduced status from Kafka's own APIs.
func Status(ctx context.Context, cl *kgo.Client) (*operations.Status, error) {
	s, err := DescribeStatus(ctx, cl)
	if err == nil && s.Reduced && (s.Controller != operations.NoController || s.QuorumUnknown) {
		// The controller does not report heartbeats, so health.Confirm would not notice a broker that hangs.
		probeBrokers(ctx, cl, s.Nodes, func(n *operations.Node) { n.SilentMs = operations.NeverHeard })
	}
	if !errors.Is(err, ErrUnsupported) {
		return s, err
	}
	m, err := kadm.NewClient(cl).Metadata(ctx)
	if err != nil {
		return nil, err
	}
	r := describeReduced(ctx, cl, m)
	if r.denied { // as for DescribeStatus: a voter would otherwise always seem safe to stop
		return nil, ResponseError(statusSubject, kerr.ClusterAuthorizationFailed, "")
	}
	probeBrokers(ctx, cl, r.Brokers, func(n *operations.Node) { n.AsBroker = operations.RoleDown })
	r.readMinISR(ctx)
	return r.status(), ctx.Err()
}

// Overview is a cheaper Status for a caller that has the metadata, and shows only the nodes and the offline
// and under-replicated partitions. It needs no permission on the cluster.
func Overview(ctx context.Context, cl *kgo.Client, m kadm.Metadata) (*operations.Status, error) {
	s, err := DescribeStatus(ctx, cl)
	if errors.Is(err, ErrUnsupported) || errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return describeReduced(ctx, cl, m).status(), ctx.Err()
	}
	return s, err
}

// BrokerStatus is a Reduced status of the brokers and of the partitions in m, without the quorum. The risks of
// stopping a node are therefore only those for its partitions. The cluster must have an active controller.
func BrokerStatus(ctx context.Context, cl *kgo.Client, m kadm.Metadata) (*operations.Status, error) {
	r := &reduced{cl: cl, topics: m.Topics, minISR: map[string]int{}} // Controller is 0, so it counts as present
	r.readBrokers(ctx, m.Brokers)
	r.readMoves(ctx)
	r.readMinISR(ctx)
	return r.status(), ctx.Err()
}

// RisksTogether returns what stopping several nodes of s at the same time risks, beyond the StopRisks of each, and what it could not check.
func RisksTogether(ctx context.Context, cl *kgo.Client, s *operations.Status, ids []int32) (risks, unchecked []string, _ error) {
	m, err := kadm.NewClient(cl).Metadata(ctx)
	if err != nil {
		return nil, nil, err
	}
	r := &reduced{cl: cl, topics: m.Topics, minISR: map[string]int{}}
	r.readMoves(ctx)
	r.readMinISR(ctx)
	return health.RisksTogether(s, r.partitions, ids), r.unchecked, ctx.Err()
}

// reduced collects the input of health.Evaluate through Kafka's own APIs.
type reduced struct {
	health.Cluster
	cl        *kgo.Client
	topics    kadm.TopicDetails
	moves     kadm.ListPartitionReassignmentsResponses
	minISR    map[string]int // by topic
	unchecked []string
	denied    bool // the user may not describe the cluster
}

func describeReduced(ctx context.Context, cl *kgo.Client, m kadm.Metadata) *reduced {
	r := &reduced{cl: cl, topics: m.Topics, minISR: map[string]int{}}
	r.unchecked = []string{"log directories, and topics that this user may not describe: the cluster has only Kafka's APIs"}
	r.readBrokers(ctx, m.Brokers)
	r.readQuorum(ctx, m.Controller)
	if r.Controller != operations.NoController { // only the controller lists reassignments
		r.readMoves(ctx)
	}
	return r
}

// readBrokers lists the live brokers, and the fenced ones if the cluster names them (KIP-1073).
func (r *reduced) readBrokers(ctx context.Context, live kadm.BrokerDetails) {
	add := func(id int32, host string, port int32, rack *string, status operations.RoleStatus) {
		n := operations.Node{ID: id, Host: host, Port: port, AsBroker: status}
		if rack != nil {
			n.Rack = *rack
		}
		r.Brokers = append(r.Brokers, n)
	}
	for _, b := range live {
		add(b.NodeID, b.Host, b.Port, b.Rack, operations.RoleUp)
	}
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	if resp, err := req.RequestWith(ctx, r.cl); err == nil {
		for _, b := range resp.Brokers {
			if b.IsFenced {
				add(b.NodeID, b.Host, b.Port, b.Rack, operations.RoleDown)
			}
		}
	}
}

// readQuorum finds the active controller and the voters. A cluster without DescribeQuorum does not use
// KRaft, so the controller in its metadata is the real one.
func (r *reduced) readQuorum(ctx context.Context, fromMetadata int32) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	resp, err := health.NewQuorumRequest().RequestWith(ctx, r.cl)
	switch {
	case err != nil && notAdvertised(err):
		r.Controller, r.QuorumUnknown = fromMetadata, true
	case err != nil || resp.ErrorCode == kerr.RequestTimedOut.Code:
		r.Controller = operations.NoController
	default:
		r.SetQuorum(resp)
		r.denied = resp.ErrorCode == kerr.ClusterAuthorizationFailed.Code
	}
}

// readMoves finds the reassignments in progress. If it fails, their new replicas count as out of sync.
func (r *reduced) readMoves(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	resp, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, r.cl)
	if err != nil {
		return
	}
	r.moves = kadm.ListPartitionReassignmentsResponses{}
	for _, t := range resp.Topics {
		r.moves[t.Topic] = map[int32]kadm.ListPartitionReassignmentsResponse{}
		for _, p := range t.Partitions {
			r.moves[t.Topic][p.Partition] = kadm.ListPartitionReassignmentsResponse{
				AddingReplicas: p.AddingReplicas, RemovingReplicas: p.RemovingReplicas,
			}
		}
	}
}

// probeBrokers calls silent, concurrently, for the brokers that count as up but do not respond. The metadata
// lists a dead broker until its session expires, which takes 9 s with Kafka's defaults.
func probeBrokers(ctx context.Context, cl *kgo.Client, nodes []operations.Node, silent func(*operations.Node)) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var probes sync.WaitGroup
	for i := range nodes {
		if b := &nodes[i]; b.AsBroker == operations.RoleUp {
			probes.Go(func() {
				req := kmsg.NewPtrMetadataRequest()
				req.Topics = []kmsg.MetadataRequestTopic{} // none; nil means all
				if _, err := cl.Broker(int(b.ID)).RetriableRequest(ctx, req); err != nil {
					silent(b)
				}
			})
		}
	}
	probes.Wait()
}

// readMinISR reads min.insync.replicas of all topics. See partitions for the topics whose value stays unknown.
func (r *reduced) readMinISR(ctx context.Context) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for name := range r.topics {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, ConfigNames: []string{"min.insync.replicas"},
		})
	}
	if len(req.Resources) == 0 {
		return
	}
	if resp, _ := req.RequestWith(ctx, r.cl); resp != nil {
		for _, resource := range resp.Resources {
			for _, c := range resource.Configs {
				if c.Name == "min.insync.replicas" && c.Value != nil {
					r.minISR[resource.ResourceName], _ = strconv.Atoi(*c.Value)
				}
			}
		}
	}
	if len(r.minISR) < len(r.topics) {
		r.unchecked = append(r.unchecked, "min.insync.replicas of some topics: it is assumed to be the replication factor minus 1")
	}
}

func (r *reduced) partitions(yield func(health.Partition) bool) {
	for _, t := range r.topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			move := r.moves[t.Topic][p.Partition]
			minISR, known := r.minISR[t.Topic]
			if !known { // the strictest value with which one node can still be stopped
				minISR = len(p.Replicas) - len(move.AddingReplicas) - 1
			}
			if !yield(health.Partition{
				Partition: operations.Partition{Topic: t.Topic, Index: p.Partition}, Leader: p.Leader, Replicas: p.Replicas, ISR: p.ISR,
				Adding: len(move.AddingReplicas), Removing: len(move.RemovingReplicas), MinISR: minISR,
			}) {
				return
			}
		}
	}
}

func (r *reduced) status() *operations.Status {
	r.Partitions = r.partitions
	s := health.Evaluate(&r.Cluster)
	s.Reduced, s.Health.Unchecked = true, append(s.Health.Unchecked, r.unchecked...)
	return &s
}
