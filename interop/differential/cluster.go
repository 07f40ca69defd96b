package differential

import (
	"errors"
	"reflect"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// place describes the target broker's position in its cluster. The scripts were recorded on a single
// broker. So the target is made leader of all partitions that they use, with replicas on all other
// brokers, and the other brokers are left out of rendered responses.
type place struct {
	node   int32
	others []int32
	ports  []int // client ports of the other brokers
	// elected is true if a topic of the current case was first led by another broker.
	elected bool
}

// findPlace finds the broker with this port in a cluster's broker list.
func findPlace(brokers []kmsg.MetadataResponseBroker, port int) (p *place, err error) {
	p = &place{node: -1}
	for _, b := range brokers {
		if int(b.Port) == port {
			p.node = b.NodeID
		} else {
			p.others, p.ports = append(p.others, b.NodeID), append(p.ports, int(b.Port))
		}
	}
	if p.node < 0 {
		return p, errors.New("the broker is missing from the broker list in its own metadata")
	}
	return p, nil
}

// replicas returns the ids of all brokers, the target first.
func (p *place) replicas() []int32 { return append([]int32{p.node}, p.others...) }

// leads reports whether the target leads these partitions, with in-sync replicas on all other brokers.
// If not, it starts the reassignments or elections that are needed.
func (t *Target) leads(topic string, partitions []kmsg.MetadataResponseTopicPartition) (bool, error) {
	p := t.env.place
	move := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	move.TimeoutMillis = 10_000
	elect := kmsg.NewPtrElectLeadersRequest()
	elect.Version, elect.TimeoutMillis = 1, 10_000
	mt, et := kmsg.NewAlterPartitionAssignmentsRequestTopic(), kmsg.NewElectLeadersRequestTopic()
	mt.Topic, et.Topic = topic, topic
	complete := true
	for _, q := range partitions {
		switch {
		case !slices.Equal(q.Replicas, p.replicas()):
			mp := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
			mp.Partition, mp.Replicas = q.Partition, p.replicas()
			mt.Partitions = append(mt.Partitions, mp)
		case q.Leader != p.node && slices.Contains(q.ISR, p.node):
			et.Partitions = append(et.Partitions, q.Partition)
		case q.Leader != p.node || len(q.ISR) != len(q.Replicas):
			complete = false
		}
	}
	// Reassign before electing: the preferred leader is the first replica.
	if len(mt.Partitions) > 0 {
		move.Topics = append(move.Topics, mt)
		_, err := t.side.Do(move)
		return false, err
	}
	if len(et.Partitions) > 0 {
		elect.Topics = append(elect.Topics, et)
		t.env.place.elected = true
		_, err := t.side.Do(elect)
		return false, err
	}
	return complete, nil
}

// isOther reports whether a list element describes a broker other than the target.
func (p *place) isOther(v reflect.Value) bool {
	if v.Kind() != reflect.Struct {
		return false
	}
	id := v.FieldByName("NodeID")
	return id.IsValid() && slices.Contains(p.others, int32(id.Int()))
}

// replicaLists names the fields that hold lists of broker ids.
var replicaLists = []string{"Replicas", "ISR", "OfflineReplicas"}

// ids replaces a non-empty list of broker ids with just the target's id.
func (p *place) ids(field string, v reflect.Value) reflect.Value {
	if len(p.others) == 0 || v.Len() == 0 || !slices.Contains(replicaLists, field) {
		return v
	}
	return reflect.ValueOf([]int32{p.node})
}

// isFirstEpoch reports whether a coordinator epoch would be 0 without the election that made the target
// the leader.
func (p *place) isFirstEpoch(field string, v reflect.Value) bool {
	return field == "CoordinatorEpoch" && len(p.others) > 0 && v.Int() == 1
}

// number renders any broker id as the target's id. It renders leader epoch 1 as 0 if the election only
// served to make the target the leader.
func (p *place) number(field string, v int64) string {
	switch {
	case slices.Contains([]string{"ControllerID", "NodeID", "Leader", "LeaderID", "BrokerID"}, field) && slices.Contains(p.others, int32(v)):
		v = int64(p.node)
	case p.elected && field == "LeaderEpoch" && v == 1:
		v = 0
	}
	return strconv.FormatInt(v, 10)
}
