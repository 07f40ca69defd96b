package handlers

import (
	"slices"
	"strings"
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// timeout converts the timeout of an admin request. As in Kafka 4, a value <= 0 has already expired
// on arrival: the request gets REQUEST_TIMED_OUT and changes nothing.
func timeout(ms int32) time.Duration { return time.Duration(ms) * time.Millisecond }

// respondOnWorker returns a completion callback for a controller operation, which runs respond on a
// worker. The request occupies no worker while it waits.
func respondOnWorker[R any](b *Broker, r *Request, respond func(R)) func(R) {
	r.Async()
	return func(result R) { b.Workers(responseBytes, func() { respond(result) }) }
}

// responseBytes is the estimated memory of the response to an admin request.
const responseBytes = 16 << 10

// codeAndMessage converts err to response fields. A nil message tells clients to use the code's
// default message.
func codeAndMessage(err *protocol.Error) (int16, *string) {
	if err == nil {
		return 0, nil
	}
	if err.Message == "" {
		return int16(err.Code), nil
	}
	return int16(err.Code), &err.Message
}

// cloneOf copies a string that may alias a request body, because the controller's arguments outlive
// the request. It returns nil for nil.
func cloneOf(s *string) *string {
	if s == nil {
		return nil
	}
	c := strings.Clone(*s)
	return &c
}

// aliveBrokers returns the unfenced brokers that have the listener, with their endpoints.
func aliveBrokers(image *metadata.MetadataImage, listener string) []listedBroker {
	var out []listedBroker
	for _, n := range image.Brokers() {
		if e, ok := n.Endpoint(listener); ok && !n.Fenced {
			out = append(out, listedBroker{n, e})
		}
	}
	return out
}

// listedBroker is a broker as seen through one listener.
type listedBroker struct {
	*metadata.Broker
	endpoint metadata.Endpoint
}

// adminBroker returns the broker id to report as the controller, or -1 if no broker is alive. Any
// broker accepts admin requests, so Kafka reports a random one; kserver prefers this broker.
func (b *Broker) adminBroker(alive []listedBroker) int32 {
	for _, n := range alive {
		if n.ID == b.Configs.NodeID {
			return n.ID
		}
	}
	if len(alive) == 0 {
		return -1
	}
	return alive[0].ID
}

// partitionView is what Metadata and DescribeTopicPartitions show of a partition
// to clients of one listener.
type partitionView struct {
	err     protocol.ErrorCode
	leader  int32
	offline []int32
}

// view returns a partition's leader and offline replicas, as seen through a listener.
func view(image *metadata.MetadataImage, p *metadata.Partition, listener string) partitionView {
	v := partitionView{leader: metadata.NoLeader}
	if n, ok := image.Broker(p.Leader); !ok {
		v.err = protocol.LeaderNotAvailable
	} else if _, ok := n.Endpoint(listener); !ok {
		v.err = protocol.ListenerNotFound
	} else {
		v.leader = p.Leader
	}
	for _, id := range p.Replicas {
		if n, _ := image.Broker(id); !reachable(image, id, listener) || !n.HasOnlineDir(p) {
			v.offline = append(v.offline, id)
		}
	}
	return v
}

// view is like the function view, but also checks whether the local replica is offline. An offline
// leader is reported as no leader, as Kafka's controller does after a log directory failure
// (KIP-858).
func (b *Broker) view(image *metadata.MetadataImage, topic string, index int32, p *metadata.Partition, listener string) partitionView {
	v := view(image, p, listener)
	if b.Replicas == nil || !b.Replicas.Offline(topic, index) { // nil on a node that hosts no replicas
		return v
	}
	if v.leader == b.Configs.NodeID {
		v.leader, v.err = metadata.NoLeader, protocol.LeaderNotAvailable
	}
	if !slices.Contains(v.offline, b.Configs.NodeID) {
		v.offline = append(v.offline, b.Configs.NodeID)
	}
	return v
}

// reachable reports whether a broker is alive and has the listener.
func reachable(image *metadata.MetadataImage, id int32, listener string) bool {
	n, ok := image.Broker(id)
	if !ok || n.Fenced {
		return false
	}
	_, ok = n.Endpoint(listener)
	return ok
}
