package lag

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Cluster looks up partition leaders and sends requests to them.
type Cluster interface {
	// Topics returns the topics that exist, by name.
	Topics(ctx context.Context, names []string) (map[string]Topic, error)
	// Send sends a request to a broker and waits for the response. It must be safe for concurrent use.
	Send(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error)
}

// Topic is the metadata needed to send requests for a topic's partitions.
type Topic struct {
	ID [16]byte
	// Leaders are the brokers that lead the partitions, by partition. A partition without a leader is left out.
	Leaders map[int32]int32
}

// Leaders implements Extents and Times of Source with requests to the partition leaders.
type Leaders struct{ Cluster Cluster }

// maxPartitions bounds the partitions in one ListOffsets.
const maxPartitions = 10_000

// byLeader groups items by the leader of their partition.
func byLeader[T any](ctx context.Context, c Cluster, items []T, partition func(T) TopicPartition) (topics map[string]Topic, leaders map[int32][]T, err error) {
	names := make(map[string]struct{})
	for _, item := range items {
		names[partition(item).Topic] = struct{}{}
	}
	topics, err = c.Topics(ctx, slices.Sorted(maps.Keys(names)))
	leaders = make(map[int32][]T)
	for _, item := range items {
		p := partition(item)
		if leader, ok := topics[p.Topic].Leaders[p.Partition]; ok {
			leaders[leader] = append(leaders[leader], item)
		}
	}
	return topics, leaders, err
}

// Extents implements Source.
func (l Leaders) Extents(ctx context.Context, partitions []TopicPartition) (map[TopicPartition]Extent, error) {
	_, leaders, err := byLeader(ctx, l.Cluster, partitions, func(p TopicPartition) TopicPartition { return p })
	var (
		wg     sync.WaitGroup
		mu     sync.Mutex
		starts = make(map[TopicPartition]int64, len(partitions))
		ends   = make(map[TopicPartition]int64, len(partitions))
		errs   = []error{err}
	)
	list := func(leader int32, partitions []TopicPartition, timestamp int64, found map[TopicPartition]int64) {
		for chunk := range slices.Chunk(partitions, maxPartitions) {
			resp, err := send[*kmsg.ListOffsetsResponse](ctx, l.Cluster, leader, listOffsets(chunk, timestamp))
			mu.Lock()
			if err != nil {
				errs = append(errs, err)
			} else {
				errs = append(errs, readOffsets(resp, found))
			}
			mu.Unlock()
		}
	}
	for leader, partitions := range leaders {
		wg.Go(func() { list(leader, partitions, latest, ends) })
		wg.Go(func() { list(leader, partitions, earliest, starts) })
	}
	wg.Wait()
	extents := make(map[TopicPartition]Extent, len(ends))
	for p, end := range ends {
		if start, ok := starts[p]; ok {
			extents[p] = Extent{Start: start, End: end}
		}
	}
	return extents, errors.Join(errs...)
}

// The special timestamps of ListOffsets.
const (
	latest   = -1
	earliest = -2
)

func listOffsets(partitions []TopicPartition, timestamp int64) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	topics := make(map[string]int)
	for _, p := range partitions {
		i, ok := topics[p.Topic]
		if !ok {
			i = len(req.Topics)
			topics[p.Topic] = i
			t := kmsg.NewListOffsetsRequestTopic()
			t.Topic = p.Topic
			req.Topics = append(req.Topics, t)
		}
		rp := kmsg.NewListOffsetsRequestTopicPartition()
		rp.Partition, rp.Timestamp = p.Partition, timestamp
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, rp)
	}
	return req
}

// readOffsets stores the offsets of a response in found, and returns the first partition error.
func readOffsets(resp *kmsg.ListOffsetsResponse, found map[TopicPartition]int64) (first error) {
	for i := range resp.Topics {
		t := &resp.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			switch err := kerr.ErrorForCode(p.ErrorCode); {
			case err == nil && p.Offset >= 0:
				found[TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p.Offset
			case err != nil && first == nil:
				first = fmt.Errorf("offsets of partition %s-%d: %w", t.Topic, p.Partition, err)
			}
		}
	}
	return first
}

// send sends a request whose response has type R.
func send[R kmsg.Response](ctx context.Context, c Cluster, broker int32, req kmsg.Request) (R, error) {
	resp, err := c.Send(ctx, broker, req)
	if err != nil {
		var none R
		return none, fmt.Errorf("%s to broker %d: %w", kmsg.NameForKey(req.Key()), broker, err)
	}
	r, ok := resp.(R)
	if !ok {
		return r, fmt.Errorf("%s to broker %d: unexpected response %T", kmsg.NameForKey(req.Key()), broker, resp)
	}
	return r, nil
}
