package lag

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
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
	// fetchBytes limits the size of its response.
	fetchBytes = 4 << 20
	// minBatchBytes is the first fetch size for a partition. If that finds no record, each retry
	// multiplies the size by batchGrowth.
	minBatchBytes = 4 << 10
	batchGrowth   = 16
	// maxFetches bounds the fetches from one broker in a call. Each has one position of a partition, and each group may have another.
	maxFetches = 2 * maxBatchGroups
	// maxDecompressed limits the bytes that are decompressed to find one record.
	maxDecompressed = 16 << 20
)

// search looks for the first record of a partition at or after an offset.
type search struct {
	asked   Position
	next    int64 // the next fetch offset
	bytes   int32 // the next fetch size
	skipped int   // bytes
	// unstable is set once the search has reached the last stable offset. Until then it fetches with
	// read_committed, to learn which transactions are aborted.
	unstable bool
}

// Times implements Source.
func (l Leaders) Times(ctx context.Context, positions []Position) (map[Position]Stamp, error) {
	if len(positions) == 0 {
		return nil, nil
	}
	topics, leaders, err := byLeader(ctx, l.Cluster, positions, func(p Position) TopicPartition { return p.TopicPartition })
	var (
		wg    sync.WaitGroup
		mu    sync.Mutex
		found = make(map[Position]Stamp, len(positions))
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

// timesOf fetches from one leader until all timestamps are found, at most maxFetches times.
func (l Leaders) timesOf(ctx context.Context, leader int32, topics map[string]Topic, positions []Position) (map[Position]Stamp, error) {
	found := make(map[Position]Stamp, len(positions))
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
		ended, progress := make(map[*search]bool), false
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
					continue // a partition that was not requested
				}
				before := *s
				ms, done, err := s.read(p)
				if err != nil && failed == nil {
					failed = fmt.Errorf("timestamp of the record at offset %d in partition %s-%d: %w", s.next, s.asked.Topic, s.asked.Partition, err)
				}
				switch s.skipped += len(p.RecordBatches); {
				case err != nil:
				case !done:
					if done = s.skipped > MaxSkippedBytes && s.next > s.asked.Offset; done {
						found[s.asked] = Stamp{Next: s.next, Partial: true}
					}
				case ms == noRecord:
					found[s.asked] = Stamp{Next: s.next}
				case ms != recordbatch.NoTimestamp:
					found[s.asked] = Stamp{Time: time.UnixMilli(ms), Next: s.next, Unstable: s.unstable}
				}
				ended[s] = done || err != nil
				progress = progress || ended[s] || s.unstable != before.unstable || len(p.RecordBatches) > 0
			}
		}
		if !progress {
			break // the leader is still downloading the records from tiered storage: a later round gets them
		}
		// Unfinished searches stay first, because the first partition of a fetch always gets a whole
		// batch.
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

// fetched identifies a partition in a Fetch response: by topic name, or from version 13 by topic ID.
type fetched struct {
	topic     string
	id        [16]byte
	partition int32
}

// fetch builds a Fetch request for the first searches in the list, at most one per partition, and all
// with the same isolation level.
func fetch(open []*search, topics map[string]Topic) (*kmsg.FetchRequest, map[fetched]*search) {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = 0, 0, fetchBytes, -1
	if !open[0].unstable {
		req.IsolationLevel = 1
	}
	asked := make(map[fetched]*search)
	taken := make(map[TopicPartition]bool)
	index := make(map[string]int)
	for _, s := range open {
		p := s.asked.TopicPartition
		if taken[p] || s.unstable != open[0].unstable {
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

// read looks for the record in a response. If done is true, ms is the record's timestamp or noRecord.
func (s *search) read(p *kmsg.FetchResponseTopicPartition) (ms int64, done bool, err error) {
	if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
		return 0, false, err
	}
	var aborted []Aborted
	for _, t := range p.AbortedTransactions {
		aborted = append(aborted, Aborted{t.ProducerID, t.FirstOffset})
	}
	ms, next, err := FirstRecord(p.RecordBatches, s.next, aborted...)
	switch {
	case err != nil:
		return 0, false, err
	case ms != noRecord:
		return ms, true, nil
	case next >= p.HighWatermark:
		s.next = next
		return noRecord, true, nil
	}
	s.next, s.bytes, s.unstable = next, min(s.bytes*batchGrowth, fetchBytes), s.unstable || next >= p.LastStableOffset
	return 0, false, nil
}

// Aborted is an aborted transaction, as a read_committed fetch reports it.
type Aborted struct{ ProducerID, FirstOffset int64 }

// FirstRecord returns the timestamp (Unix ms) of the first record in batches at or after offset, or
// recordbatch.NoTimestamp if the producer set none. If there is no such record, Found(ms) is false,
// and the search continues at next. A truncated last batch is ignored. If the records of an intact
// batch cannot be read, its max timestamp stands for them: a consumer that is stuck there shows its lag.
// The records of the aborted transactions are skipped. FirstRecord modifies that list.
func FirstRecord(batches []byte, offset int64, aborted ...Aborted) (ms, next int64, err error) {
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
		covers := func(t Aborted) bool { return t.ProducerID == b.ProducerID() && t.FirstOffset <= b.BaseOffset() }
		if b.IsControl() {
			aborted = slices.DeleteFunc(aborted, covers) // the marker ends the transaction
		} else if !b.IsTransactional() || !slices.ContainsFunc(aborted, covers) {
			for r, err := range b.StoredRecords(maxDecompressed) {
				if err != nil && b.CheckCRC() == nil {
					return b.MaxTimestamp(), offset, nil
				}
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
