package membership

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/clock"
)

// LogDirs reports to the active controller which log directory holds each replica of this broker
// (AssignReplicasToDirs, KIP-858). When a directory fails, only the partitions in it then lose their
// leader. One request is in flight at a time.
type LogDirs struct {
	Controller *ToController
	NodeID     int32
	// BrokerEpoch returns the epoch of this broker's registration, or -1 before it has registered.
	BrokerEpoch func() int64
	Clock       clock.Clock

	mu       sync.Mutex
	waiting  map[assignment][16]byte // the directory id of each replica still to report
	inFlight bool
}

// assignment identifies a replica on this broker.
type assignment struct {
	topic [16]byte
	index int32
}

const (
	// maxAssignments bounds the replicas of one request.
	maxAssignments = 2000
	// assignTimeout is the request timeout, and assignBackoff the backoff after a failed request.
	assignTimeout = 10 * time.Second
	assignBackoff = time.Second
)

// Assign queues a report that a replica is in directory dir.
func (d *LogDirs) Assign(topic [16]byte, index int32, dir [16]byte) {
	d.mu.Lock()
	if d.waiting == nil {
		d.waiting = map[assignment][16]byte{}
	}
	d.waiting[assignment{topic, index}] = dir
	if d.inFlight {
		d.mu.Unlock()
		return
	}
	d.inFlight = true
	d.mu.Unlock()
	d.Clock.AfterFunc(0, d.sendQueued) // send later, so that the other partitions of the topic go in the same request
}

// sendQueued sends the queued assignments.
func (d *LogDirs) sendQueued() {
	epoch := d.BrokerEpoch()
	d.mu.Lock()
	if len(d.waiting) == 0 {
		d.inFlight = false
		d.mu.Unlock()
		return
	}
	if epoch < 0 {
		d.mu.Unlock()
		d.Clock.AfterFunc(assignBackoff, d.sendQueued)
		return
	}
	asked := slices.SortedFunc(maps.Keys(d.waiting), func(a, b assignment) int {
		return cmp.Or(bytes.Compare(a.topic[:], b.topic[:]), cmp.Compare(a.index, b.index))
	})
	asked = asked[:min(len(asked), maxAssignments)]
	dirs := make([][16]byte, len(asked))
	for i, a := range asked {
		dirs[i] = d.waiting[a]
	}
	d.mu.Unlock()
	d.Controller.Send("control", assignRequest(d.NodeID, epoch, asked, dirs), assignTimeout, func(resp kmsg.Response, err error) {
		if r, ok := resp.(*kmsg.AssignReplicasToDirsResponse); err == nil && ok && r.ErrorCode == 0 {
			d.onResponse(asked, dirs)
			d.sendQueued()
			return
		}
		d.Clock.AfterFunc(assignBackoff, d.sendQueued)
	})
}

func assignRequest(node int32, epoch int64, asked []assignment, in [][16]byte) *kmsg.AssignReplicasToDirsRequest {
	req := kmsg.NewPtrAssignReplicasToDirsRequest()
	req.BrokerID, req.BrokerEpoch = node, epoch
	dirs, topics := map[[16]byte]int{}, map[[2][16]byte]int{} // indexes in the request
	for i, a := range asked {
		id := in[i]
		at, ok := dirs[id]
		if !ok {
			at = len(req.Directories)
			dirs[id] = at
			dir := kmsg.NewAssignReplicasToDirsRequestDirectory()
			dir.ID = id
			req.Directories = append(req.Directories, dir)
		}
		dir := &req.Directories[at]
		at, ok = topics[[2][16]byte{id, a.topic}]
		if !ok {
			at = len(dir.Topics)
			topics[[2][16]byte{id, a.topic}] = at
			topic := kmsg.NewAssignReplicasToDirsRequestDirectoryTopic()
			topic.TopicID = a.topic
			dir.Topics = append(dir.Topics, topic)
		}
		p := kmsg.NewAssignReplicasToDirsRequestDirectoryTopicPartition()
		p.Partition = a.index
		dir.Topics[at].Partitions = append(dir.Topics[at].Partitions, p)
	}
	return req
}

// onResponse removes the reported assignments from the queue. It ignores partition errors, because the
// controller rejects replicas that no longer exist.
func (d *LogDirs) onResponse(asked []assignment, dirs [][16]byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, a := range asked {
		if d.waiting[a] == dirs[i] {
			delete(d.waiting, a)
		}
	}
}
