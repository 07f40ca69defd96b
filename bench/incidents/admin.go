package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cmd/kbench/wire"
)

const requestTimeout = 10 * time.Second

// ask sends a request to a broker on a new connection, which no earlier fault can delay.
func ask[R kmsg.Response](ctx context.Context, n *node, req kmsg.Request) (none R, err error) {
	conn, err := wire.Dial(ctx, n.Addr(), "admin", requestTimeout)
	if err != nil {
		return none, err
	}
	defer conn.Close()
	version, err := conn.Version(req.Key(), 0, req.MaxVersion())
	if err != nil {
		return none, err
	}
	req.SetVersion(version)
	resp, err := conn.Do(req, requestTimeout)
	if err != nil {
		return none, err
	}
	return resp.(R), nil
}

// createTopic creates a topic in which broker p%3+1 is the preferred leader of partition p.
func (r *run) createTopic(name string, partitions int32) {
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for p := range partitions {
		t.ReplicaAssignment = append(t.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{
			Partition: p, Replicas: []int32{p%brokers + 1, (p+1)%brokers + 1, (p+2)%brokers + 1},
		})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, t)
	r.await("create topic "+name, func() error {
		resp, err := ask[*kmsg.CreateTopicsResponse](r.ctx, r.nodes[0], req)
		if err != nil || resp.Topics[0].ErrorCode == kerr.TopicAlreadyExists.Code {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	})
	r.awaitInSync(name)
}

// eachPartition calls f with every broker's view of every partition of a topic, until f returns an error.
func (r *run) eachPartition(name string, f func(kmsg.MetadataResponseTopicPartition) error) error {
	for _, n := range r.nodes[:brokers] {
		resp, err := ask[*kmsg.MetadataResponse](r.ctx, n, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}})
		if err != nil {
			return err
		}
		if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil {
			return err
		}
		for _, p := range resp.Topics[0].Partitions {
			if err := f(p); err != nil {
				return fmt.Errorf("%s-%d: %w", name, p.Partition, err)
			}
		}
	}
	return nil
}

func (r *run) awaitInSync(name string) {
	r.await("wait for the replicas", func() error {
		return r.eachPartition(name, func(p kmsg.MetadataResponseTopicPartition) error {
			if len(p.ISR) < brokers {
				return fmt.Errorf("the ISR is %v", p.ISR)
			}
			return nil
		})
	})
}

func (r *run) electPreferred() {
	r.await("elect the preferred leaders", func() error {
		return r.eachPartition(topic, func(p kmsg.MetadataResponseTopicPartition) error {
			if p.Leader == p.Replicas[0] {
				return nil
			}
			_, err := ask[*kmsg.ElectLeadersResponse](r.ctx, r.nodes[0], kmsg.NewPtrElectLeadersRequest())
			return errors.Join(fmt.Errorf("the leader is %d", p.Leader), err)
		})
	})
}

// leaderEpochs returns the sum of the leader epochs of a topic.
func (r *run) leaderEpochs(name string) (sum int32) {
	epochs := map[int32]int32{}
	r.await("read the leader epochs", func() error {
		return r.eachPartition(name, func(p kmsg.MetadataResponseTopicPartition) error {
			epochs[p.Partition] = max(epochs[p.Partition], p.LeaderEpoch)
			return nil
		})
	})
	for _, epoch := range epochs {
		sum += epoch
	}
	return sum
}

// chooseNodes sets r.controller and r.leader.
func (r *run) chooseNodes() {
	req := &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{
		{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}},
	}}
	r.await("find the active controller", func() error {
		resp, err := ask[*kmsg.DescribeQuorumResponse](r.ctx, r.nodes[0], req)
		if err != nil {
			return err
		}
		if len(resp.Topics) == 0 || resp.Topics[0].Partitions[0].LeaderID < 1 {
			return errors.New("the quorum has no leader")
		}
		id := resp.Topics[0].Partitions[0].LeaderID
		r.controller, r.leader = r.nodes[id-1], r.nodes[id%brokers]
		return nil
	})
}

// setRequestQuota sets request_percentage for the default user, or for one of its client ids. Without authentication, all connections
// have the same user.
func (r *run) setRequestQuota(client *string, percentage float64) {
	entity := []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user"}}
	if client != nil {
		entity = append(entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: "client-id", Name: client})
	}
	req := &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{
		{Entity: entity, Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: "request_percentage", Value: percentage}}},
	}}
	r.await("set the quota", func() error {
		resp, err := ask[*kmsg.AlterClientQuotasResponse](r.ctx, r.nodes[0], req)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Entries[0].ErrorCode)
	})
}
