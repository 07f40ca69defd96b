package backend

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group/assign"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/replica"
	"kserver/protocol"
)

// Leaders asks the leaders of partitions, on any broker, where their logs begin and end.
type Leaders struct {
	NodeID int32
	// Image returns the metadata that requests see.
	Image    func() *metadata.MetadataImage
	Replicas *replica.Manager
	Peers    peer.Client
	// Nodes returns the address of a broker, and Timeout limits a request to it.
	Nodes   func(id int32) (peer.Node, bool)
	Timeout time.Duration
}

// LogStarts implements group.Config.LogStarts.
func (l *Leaders) LogStarts(partitions assign.Partitions, done func(map[assign.Partition]int64)) {
	l.listOffsets(protocol.EarliestTimestamp, partitions, done)
}

// listOffsets finds the earliest or the latest offsets of partitions. It calls done once, without those that it could not get.
func (l *Leaders) listOffsets(timestamp int64, partitions assign.Partitions, done func(map[assign.Partition]int64)) {
	image, found, requests := l.Image(), map[assign.Partition]int64{}, map[int32]*kmsg.ListOffsetsRequest{}
	for _, p := range partitions {
		t, state := image.Partition(metadata.PartitionID{TopicID: p.Topic, Index: p.Index})
		if state == nil {
			continue
		}
		if offset, ok := l.localOffset(timestamp, t.Name, p.Index); ok {
			found[p] = offset
			continue
		}
		if requests[state.Leader] == nil {
			requests[state.Leader] = &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1}
		}
		addPartition(requests[state.Leader], t.Name, p.Index, timestamp)
	}
	var mu sync.Mutex
	waiting := len(requests) + 1
	finish := func(resp kmsg.Response, err error) {
		mu.Lock()
		if listed, ok := resp.(*kmsg.ListOffsetsResponse); ok && err == nil {
			readOffsets(image, listed, found)
		}
		waiting--
		last := waiting == 0
		mu.Unlock()
		if last {
			done(found)
		}
	}
	for _, leader := range slices.Sorted(maps.Keys(requests)) {
		if node, ok := l.Nodes(leader); ok {
			l.Peers.Send(node, "offsets", requests[leader], l.Timeout, finish)
		} else {
			finish(nil, nil)
		}
	}
	finish(nil, nil)
}

// localOffset answers for a partition that this broker leads, if that needs no disk.
func (l *Leaders) localOffset(timestamp int64, topic string, partition int32) (offset int64, ok bool) {
	p, err := l.Replicas.Partition(topic, partition)
	switch {
	case err != nil || !p.Leadership().IsLeader || !p.Loaded():
		return 0, false
	case timestamp == protocol.EarliestTimestamp:
		return p.Log().LogStartOffset(), true
	}
	return p.HighWatermark(), true
}

// addPartition adds to a request. The partitions of a topic must come one after another.
func addPartition(req *kmsg.ListOffsetsRequest, topic string, partition int32, timestamp int64) {
	if len(req.Topics) == 0 || req.Topics[len(req.Topics)-1].Topic != topic {
		req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: topic})
	}
	one := kmsg.NewListOffsetsRequestTopicPartition()
	one.Partition, one.Timestamp = partition, timestamp
	t := &req.Topics[len(req.Topics)-1]
	t.Partitions = append(t.Partitions, one)
}

func readOffsets(image *metadata.MetadataImage, resp *kmsg.ListOffsetsResponse, found map[assign.Partition]int64) {
	for _, listed := range resp.Topics {
		t, known := image.Topic(listed.Topic)
		for _, p := range listed.Partitions {
			if known && p.ErrorCode == 0 {
				found[assign.Partition{Topic: t.ID, Index: p.Partition}] = p.Offset
			}
		}
	}
}
