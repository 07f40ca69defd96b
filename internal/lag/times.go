package lag

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol/recordbatch"
)

// Bounds of the fetches that look for one record of each partition.
const (
	// fetchPartitions bounds the partitions of one Fetch.
	fetchPartitions = 200
	// fetchBytes bounds its answer.
	fetchBytes = 4 << 20
	// minBatchBytes is asked of a partition first. A batch may be larger: each further try asks for more.
	minBatchBytes = 4 << 10
	batchGrowth   = 16
	// maxFetches bounds the fetches from one broker in a round.
	maxFetches = 100
	// maxDecompressed bounds the records that are decompressed to find one.
	maxDecompressed = 16 << 20
)

// search looks for the first record of a partition at or after an offset.
type search struct {
	asked Position
	next  int64 // where to look now
	bytes int32 // to ask for
}

// Times implements Source.
func (l Leaders) Times(ctx context.Context, positions []Position) (map[Position]time.Time, error) {
	if len(positions) == 0 {
		return nil, nil
	}
	topics, leaders, err := byLeader(ctx, l.Cluster, positions, func(p Position) TopicPartition { return p.TopicPartition })
	var (
		wg    sync.WaitGroup
		mu    sync.Mutex
		found = make(map[Position]time.Time, len(positions))
		errs  = []error{err}
	)
	for leader, positions := range leaders {
		wg.Go(func() {
			times, err := l.timesOf(ctx, leader, topics, positions)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(found, times)
			errs = append(errs, err)
		})
	}
	wg.Wait()
	return found, errors.Join(errs...)
}

// timesOf fetches from one leader until all is found, or the bound of fetches is reached.
func (l Leaders) timesOf(ctx context.Context, leader int32, topics map[string]Topic, positions []Position) (map[Position]time.Time, error) {
	found := make(map[Position]time.Time, len(positions))
	open := make([]*search, len(positions))
	for i, p := range positions {
		open[i] = &search{asked: p, next: p.Offset, bytes: minBatchBytes}
	}
	var failed error
	for range maxFetches {
		if len(open) == 0 {
			break
		}
		req, asked := fetch(open, topics)
		resp, err := send[*kmsg.FetchResponse](ctx, l.Cluster, leader, req)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			return found, errors.Join(failed, err)
		}
		ended := make(map[*search]bool)
		for i := range resp.Topics {
			t := &resp.Topics[i]
			for j := range t.Partitions {
				p := &t.Partitions[j]
				key := fetched{topic: t.Topic, partition: p.Partition}
				if t.Topic == "" {
					key.id = t.TopicID
				}
				s := asked[key]
				if s == nil {
					continue // an answer to nothing that was asked
				}
				ms, done, err := s.read(p)
				if err != nil && failed == nil {
					failed = fmt.Errorf("time of record %d in partition %s-%d: %w", s.next, s.asked.Topic, s.asked.Partition, err)
				}
				switch {
				case !done || err != nil:
				case ms == noRecord:
					found[s.asked] = time.Time{}
				case ms != recordbatch.NoTimestamp:
					found[s.asked] = time.UnixMilli(ms)
				}
				ended[s] = done || err != nil
			}
		}
		// What is still open stays in front: the first partition of a fetch gets a whole batch, however large.
		rest := open[:0]
		for _, s := range open {
			if !ended[s] {
				rest = append(rest, s)
			}
		}
		open = rest
	}
	return found, failed
}

// fetched names a partition in the answer to a Fetch: by the topic's name, or from version 13 on by its id.
type fetched struct {
	topic     string
	id        [16]byte
	partition int32
}

// fetch makes a request for the first searches, one of each partition.
func fetch(open []*search, topics map[string]Topic) (*kmsg.FetchRequest, map[fetched]*search) {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = 0, 0, fetchBytes, -1
	asked := make(map[fetched]*search)
	taken := make(map[TopicPartition]bool)
	index := make(map[string]int)
	for _, s := range open {
		p := s.asked.TopicPartition
		if taken[p] {
			continue
		}
		if len(taken) == fetchPartitions {
			break
		}
		taken[p] = true
		id := topics[p.Topic].ID
		i, ok := index[p.Topic]
		if !ok {
			i = len(req.Topics)
			index[p.Topic] = i
			t := kmsg.NewFetchRequestTopic()
			t.Topic, t.TopicID = p.Topic, id
			req.Topics = append(req.Topics, t)
		}
		rp := kmsg.NewFetchRequestTopicPartition()
		rp.Partition, rp.FetchOffset, rp.PartitionMaxBytes = p.Partition, s.next, s.bytes
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, rp)
		asked[fetched{topic: p.Topic, partition: p.Partition}] = s
		asked[fetched{id: id, partition: p.Partition}] = s
	}
	return req, asked
}

// noRecord is the time when no record follows.
const noRecord = math.MinInt64

// read looks for the record in an answer. done says that the search is over: ms is the time of the record, or noRecord.
func (s *search) read(p *kmsg.FetchResponseTopicPartition) (ms int64, done bool, err error) {
	if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
		return 0, false, err
	}
	ms, next, err := FirstRecord(p.RecordBatches, s.next)
	switch {
	case err != nil:
		return 0, false, err
	case ms != noRecord:
		return ms, true, nil
	case next >= p.HighWatermark:
		return noRecord, true, nil
	case next == s.next:
		s.bytes = min(s.bytes*batchGrowth, fetchBytes)
	}
	s.next = next
	return 0, false, nil
}

// FirstRecord looks in batches for the first record at or after offset and returns its time in ms since 1970, which is
// recordbatch.NoTimestamp if its producer set none. When the batches hold no such record, Found reports false for ms, and
// the search goes on at next. A batch that is cut off at the end is passed over.
func FirstRecord(batches []byte, offset int64) (ms, next int64, err error) {
	for len(batches) > 0 {
		var b recordbatch.Batch
		b, batches, err = recordbatch.Next(batches)
		if errors.Is(err, recordbatch.ErrTruncated) {
			break
		}
		if err != nil {
			return noRecord, offset, err
		}
		if b.LastOffset() < offset {
			continue
		}
		if !b.IsControl() {
			for r, err := range b.Records(maxDecompressed) {
				if err != nil {
					return noRecord, offset, err
				}
				if b.BaseOffset()+int64(r.OffsetDelta) >= offset {
					return b.Timestamp(&r), offset, nil
				}
			}
		}
		offset = b.NextOffset()
	}
	return noRecord, offset, nil
}

// Found reports whether ms, a result of FirstRecord, belongs to a record.
func Found(ms int64) bool { return ms != noRecord }
