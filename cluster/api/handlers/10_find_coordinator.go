package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/share/state"
	"kserver/cluster/coordinator/txn"
	"kserver/protocol"
)

// FindCoordinator (key 10), versions 0-6.
//
// Returns the coordinator of a group, transactional id or share partition: the leader of the internal
// topic partition that the key maps to. A missing internal topic is created first. While the
// partition has no leader, the result is COORDINATOR_NOT_AVAILABLE.
// v0 groups only · v1 key type, error message · v3 flexible · v4 several keys (KIP-699) · v6 key type
// 2, share (KIP-932).
func handle10FindCoordinator(b *Broker, r *Request) {
	req := kmsg.NewPtrFindCoordinatorRequest()
	if !r.Decode(req) {
		return
	}
	kind := coordinator.KeyType(req.CoordinatorType)
	keys := coordinatorKeys(req)
	if kind == coordinator.KeyShare && r.Version < 6 {
		r.Reply(foundCoordinators(r.Version, coordinator.NotFound(keys, protocol.InvalidRequest)))
		return
	}
	r.Async()
	finder := coordinator.Finder{Directory: directory{&b.Metadata}, Topics: coordinatorTopics}
	finder.Find(kind, keys, r.Client.Listener, func(found []coordinator.Found) {
		r.Reply(foundCoordinators(r.Version, found))
	})
}

func coordinatorKeys(req *kmsg.FindCoordinatorRequest) []string {
	if req.Version < 4 {
		return []string{req.CoordinatorKey}
	}
	return req.CoordinatorKeys
}

// foundCoordinators builds the response, which has a single coordinator before v4. On success the
// error message matches Kafka's: the name of the code before v4, and empty from v4.
func foundCoordinators(version int16, found []coordinator.Found) *kmsg.FindCoordinatorResponse {
	resp := kmsg.NewPtrFindCoordinatorResponse()
	if version < 4 {
		f := &found[0]
		message := f.Code.String()
		if f.Code != protocol.None {
			message = f.Code.Message()
		}
		resp.ErrorCode, resp.ErrorMessage = int16(f.Code), &message
		resp.NodeID, resp.Host, resp.Port = f.Endpoint.NodeID, f.Endpoint.Host, f.Endpoint.Port
		return resp
	}
	for i := range found {
		f := &found[i]
		message := f.Code.Message()
		c := kmsg.NewFindCoordinatorResponseCoordinator()
		c.Key, c.ErrorCode, c.ErrorMessage = f.Key, int16(f.Code), &message
		c.NodeID, c.Host, c.Port = f.Endpoint.NodeID, f.Endpoint.Host, f.Endpoint.Port
		resp.Coordinators = append(resp.Coordinators, c)
	}
	return resp
}

// coordinatorTopics holds the internal topic of each key type.
var coordinatorTopics = map[coordinator.KeyType]string{
	coordinator.KeyGroup:       group.TopicName,
	coordinator.KeyTransaction: txn.TopicName,
	coordinator.KeyShare:       state.TopicName,
}

// directory looks up coordinators in the metadata image. It implements coordinator.Directory.
type directory struct{ *Metadata }

// Partitions implements coordinator.Directory.
func (d directory) Partitions(topic string) int32 {
	t, ok := d.Image().Topic(topic)
	if !ok {
		return 0
	}
	return int32(len(t.Partitions))
}

// Leader implements coordinator.Directory.
func (d directory) Leader(topic string, partition int32, listener string) (coordinator.Endpoint, bool) {
	image := d.Image()
	t, ok := image.Topic(topic)
	if !ok || partition < 0 || int(partition) >= len(t.Partitions) {
		return coordinator.Endpoint{}, false
	}
	broker, ok := image.Broker(t.Partitions[partition].Leader)
	if !ok {
		return coordinator.Endpoint{}, false
	}
	e, ok := broker.Endpoint(listener)
	return coordinator.Endpoint{NodeID: broker.ID, Host: e.Host, Port: int32(e.Port)}, ok
}

// Create implements coordinator.Directory.
func (d directory) Create(topic string, done func(error)) { d.EnsureTopic(topic, done) }
