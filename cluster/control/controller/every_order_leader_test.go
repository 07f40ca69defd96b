package controller

import (
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/replica/state"
	"kserver/internal/idset"
)

// The leader's decisions in TestEveryOrderOfFaults are those of the real replication state.

// asLeader returns the state of the present leader, to which each replica has reported the end of its log.
func (o *orders) asLeader() *state.Replication {
	r, end := new(state.Replication), o.nodes[o.state.Leader].end
	r.Lead(o.state, end, 0)
	r.Loaded(end, end, min(end, o.committed))
	r.AppendedAlone(o.state.LeaderEpoch, o.acked)
	for _, id := range idset.Without(o.replicas, o.state.Leader) {
		fetch := state.Fetch{Follower: id, BrokerEpoch: -1, Synced: o.nodes[id].end, Next: o.nodes[id].end}
		if _, err := r.Fetched(fetch, end, 0); err != nil {
			o.t.Fatal(err)
		}
	}
	r.Advance(o.minISR)
	return r
}

func (o *orders) eligible(id int32, _ int64) bool { return o.active(id) }

// drains begins a drain, and reports whether it is complete.
func (o *orders) drains(r *state.Replication) bool {
	return r.Drain(0, o.eligible, func(int32, time.Duration) bool { return false }) == state.Drained
}

// writeAlone appends a record with acks=1 that no follower fetches, if the leader acknowledges it.
func (o *orders) writeAlone(leader *modelBroker) {
	r := o.asLeader()
	if leader.handover != 0 {
		o.drains(r)
	}
	if r.Synced(leader.end + 1); r.Acknowledgeable(o.now.Before(leader.leaseEnd)) > leader.end {
		leader.end++
		o.acked = leader.end
	}
}

// reviewISR sends the controller the ISR that the leader wants.
func (o *orders) reviewISR() {
	p, leader := o.state, o.nodes[o.state.Leader]
	members, _ := o.asLeader().Review(leader.end, 0, math.MaxInt64, o.eligible)
	if members == nil {
		return
	}
	change := kmsg.AlterPartitionRequestTopicPartition{LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch}
	for _, m := range members {
		change.NewISR = append(change.NewISR, m.ID)
	}
	o.call(&kmsg.AlterPartitionRequest{BrokerID: p.Leader, BrokerEpoch: leader.epoch, Topics: []kmsg.AlterPartitionRequestTopic{
		{TopicID: orderPartition.TopicID, Partitions: []kmsg.AlterPartitionRequestTopicPartition{change}},
	}})
}

// commit appends a record with acks=all that the running replicas fetch, if the leader commits it.
func (o *orders) commit() (committed bool) {
	before, leader := o.nodes, &o.nodes[o.state.Leader]
	leader.end++
	o.replicate()
	if committed = o.asLeader().HighWatermark() == leader.end; committed {
		o.committed, o.acked = leader.end, leader.end
	} else {
		o.nodes = before
	}
	return committed
}
