package client

import (
	"context"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// TieredSize is the size of a tiered partition in bytes. Recent records count in both parts. A size that
// is not known is nil.
type TieredSize struct {
	Local  *int64 `json:"local_bytes,omitempty"`  // on the leader's disk
	Remote *int64 `json:"remote_bytes,omitempty"` // in the object store; Apache Kafka does not report it
}

// TieredSizes asks the leaders for the sizes of a topic's partitions. It leaves out the partitions whose
// leader does not answer, or does not let this user describe the cluster.
func TieredSizes(ctx context.Context, cl *kgo.Client, t kadm.TopicDetail) map[int32]TieredSize {
	led := map[int32][]int32{}
	for _, p := range t.Partitions {
		if p.Leader >= 0 {
			led[p.Leader] = append(led[p.Leader], p.Partition)
		}
	}
	responses := make(chan *kmsg.DescribeLogDirsResponse)
	for leader, partitions := range led {
		req := &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: t.Topic, Partitions: partitions}}}
		req.UnknownTags.Set(protocol.TagRemoteSize, []byte{})
		go func() {
			resp, _ := req.RequestWith(ctx, cl.Broker(int(leader)))
			responses <- resp
		}()
	}
	sizes := map[int32]TieredSize{}
	for range led {
		if resp := <-responses; resp != nil {
			addTieredSizes(sizes, resp)
		}
	}
	return sizes
}

func addTieredSizes(sizes map[int32]TieredSize, resp *kmsg.DescribeLogDirsResponse) {
	for _, dir := range resp.Dirs {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				size := TieredSize{Local: &p.Size}
				if value, _ := protocol.Tag(&p.UnknownTags, protocol.TagRemoteSize); len(value) == 8 {
					size.Remote = new(int64(binary.BigEndian.Uint64(value)))
				}
				if !p.IsFuture {
					sizes[p.Partition] = size
				}
			}
		}
	}
}
