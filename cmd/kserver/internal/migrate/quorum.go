package migrate

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/internal/health"
	"kserver/protocol"
)

const (
	// followTimeout is how long a node may take to show that it follows the leader. Nodes fetch twice a second.
	followTimeout = 3 * time.Second
	followPause   = 200 * time.Millisecond
)

type replicaState = kmsg.DescribeQuorumResponseTopicPartitionReplicaState

// quorum is the leader's view of the metadata quorum.
type quorum struct {
	*kmsg.DescribeQuorumResponseTopicPartition
	nodes []kmsg.DescribeQuorumResponseNode
	// since is the beginning of the survey on the leader's clock, in milliseconds.
	since int64
}

// watchQuorum describes the quorum until every node that was recently heard from has caught up, or for
// followTimeout. A single response would show a node as healthy that died a moment ago. The result is nil if
// no leader responds, or if the leader changes.
func watchQuorum(ctx context.Context, cl kmsg.Requestor) (*quorum, error) {
	first, err := describeQuorum(ctx, cl)
	if first == nil {
		return nil, err
	}
	for _, v := range first.CurrentVoters { // the leader's own entry has its current time
		first.since = max(first.since, v.LastFetchTimestamp)
	}
	q := first
	for end := time.Now().Add(followTimeout); !q.settled() && time.Now().Before(end); q.since = first.since {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(followPause):
		}
		if q, err = describeQuorum(ctx, cl); q == nil || q.LeaderEpoch != first.LeaderEpoch {
			return nil, err
		}
	}
	return q, nil
}

// describeQuorum returns nil if no leader responds. It fails only if the user may not describe the cluster.
func describeQuorum(ctx context.Context, cl kmsg.Requestor) (*quorum, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	resp, err := health.NewQuorumRequest().RequestWith(ctx, cl)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return nil, client.Failf(client.ExitFailed, "this user needs the Describe permission on the cluster: %w", err)
	}
	if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, nil
	}
	p := &resp.Topics[0].Partitions[0]
	if p.ErrorCode != 0 || p.LeaderID < 0 {
		return nil, nil
	}
	return &quorum{DescribeQuorumResponseTopicPartition: p, nodes: resp.Nodes}, nil
}

// settled reports whether waiting longer would tell nothing new about the voters and standbys.
func (q *quorum) settled() bool {
	pending := func(r replicaState) bool { return q.progress(r) != CaughtUp && q.recent(r) }
	return !slices.ContainsFunc(q.CurrentVoters, pending) &&
		!slices.ContainsFunc(q.Observers, func(r replicaState) bool { return r.ReplicaID >= protocol.StandbyIDBase && pending(r) })
}

// recent reports whether the leader has heard from a node shortly before the survey, or since.
func (q *quorum) recent(r replicaState) bool {
	return r.LastFetchTimestamp >= 0 && r.LastFetchTimestamp >= q.since-followTimeout.Milliseconds()
}

func (q *quorum) progress(r replicaState) Progress {
	switch {
	case r.LastCaughtUpTimestamp >= q.since:
		return CaughtUp
	case r.LastFetchTimestamp >= q.since:
		return Lagging
	}
	return Absent
}

// apply adds the leader, the voters and the observers to c. An observer may have several entries, one for each
// directory that it has had.
func (q *quorum) apply(c *Cluster) {
	c.Leader = q.LeaderID
	for _, r := range q.CurrentVoters {
		n := c.node(r.ReplicaID)
		n.Voter, n.AsVoter = true, q.progress(r)
	}
	for _, r := range q.Observers {
		switch {
		case !q.recent(r): // the leader remembers an observer for some minutes
		case r.ReplicaID >= protocol.StandbyIDBase:
			n := c.node(r.ReplicaID - protocol.StandbyIDBase)
			n.AsStandby = max(n.AsStandby, q.progress(r))
		default:
			n := c.node(r.ReplicaID)
			n.AsObserver = max(n.AsObserver, Lagging, q.progress(r))
		}
	}
	for _, e := range q.nodes {
		known := slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.ID == e.NodeID && !n.Broker })
		if known && len(e.Listeners) > 0 {
			c.node(e.NodeID).Address = address(e.Listeners[0].Host, int32(e.Listeners[0].Port))
		}
	}
}

func address(host string, port int32) string { return net.JoinHostPort(host, strconv.Itoa(int(port))) }
