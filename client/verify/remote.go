package verify

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/protocol"
	"kserver/protocol/operations"
)

const (
	fetchBytes = 1 << 20
	// fetchWaitMs gives a broker time to read from its object store.
	fetchWaitMs = 500
	retryPause  = 250 * time.Millisecond
	// sourceTries is how often the source must claim that records are not there. A new leader's high watermark can be behind,
	// and a broker that waits for tiered storage sends nothing.
	sourceTries = 40
)

var errNoRecords = errors.New("the leader does not return the records")

// Remote returns a mirror's partition, to be compared up to end. Each read is retried for the duration of timeout.
func Remote(ctx context.Context, cl *kgo.Client, p operations.Partition, end int64, timeout time.Duration) Partition {
	r := &remote{Partition: p, cl: cl, end: end, timeout: timeout, leader: -1}
	return Partition{Mirror: r.retrying(ctx, r.readMirror), Source: r.retrying(ctx, r.readSource), End: end}
}

type remote struct {
	operations.Partition
	cl      *kgo.Client
	end     int64
	timeout time.Duration

	topicID kadm.TopicID // the first one seen, so that a new topic with the same name is not read
	leader  int32        // -1 if it must be looked up
}

// attempt reads once. failures counts the earlier attempts that have failed.
type attempt func(ctx context.Context, offset int64, failures int) (operations.SourceRecords, error)

// retrying outlasts leader changes. Waiting for a rate limit or quota does not count toward the timeout.
func (r *remote) retrying(ctx context.Context, read attempt) Reader {
	return func(offset int64) (operations.SourceRecords, error) {
		for failures, deadline := 0, time.Now().Add(r.timeout); ; {
			limited, cancel := context.WithTimeout(ctx, r.timeout)
			got, err := read(limited, offset, failures)
			cancel()
			pause := retryPause
			switch refusal, refused := errors.AsType[*kerr.Error](client.Cause(err)); {
			case err == nil && got.WaitMs > 0:
				pause = time.Duration(got.WaitMs) * time.Millisecond
				deadline = time.Now().Add(pause + r.timeout)
			case err == nil, refused && !refusal.Retriable, time.Now().After(deadline):
				return got, err
			default:
				failures++
			}
			select {
			case <-ctx.Done():
				return got, ctx.Err()
			case <-time.After(pause):
			}
		}
	}
}

// incomplete reports whether a response lacks records that should be there.
func (r *remote) incomplete(got operations.SourceRecords, offset int64) bool {
	return got.WaitMs == 0 && (got.End < r.end || len(got.Batches) == 0 && max(offset, got.Start) < got.End)
}

func (r *remote) readSource(ctx context.Context, offset int64, failures int) (operations.SourceRecords, error) {
	got, err := client.ReadLinkSource(ctx, r.cl, operations.ReadLinkSource{Partition: r.Partition, Offset: offset})
	if err == nil && failures < sourceTries && r.incomplete(got, offset) {
		err = errNoRecords
	}
	return got, err
}

func (r *remote) readMirror(ctx context.Context, offset int64, failures int) (got operations.SourceRecords, err error) {
	if r.leader < 0 || failures > 0 {
		if err := r.findLeader(ctx); err != nil {
			return got, err
		}
	}
	got, err = r.fetch(ctx, offset)
	for errors.Is(err, kerr.OffsetOutOfRange) {
		start, listErr := r.logStart(ctx)
		if listErr != nil || start <= offset {
			return got, cmp.Or(listErr, err)
		}
		offset = start
		got, err = r.fetch(ctx, offset)
	}
	if err == nil && r.incomplete(got, offset) {
		err = errNoRecords
	}
	return got, err
}

func (r *remote) findLeader(ctx context.Context) error {
	topics, err := kadm.NewClient(r.cl).ListTopicsWithInternal(ctx, r.Topic)
	t := topics[r.Topic]
	p, found := t.Partitions[r.Index]
	if err != nil || !found || p.Leader < 0 {
		return cmp.Or[error](err, t.Err, kerr.LeaderNotAvailable)
	}
	r.topicID, r.leader = cmp.Or(r.topicID, t.ID), p.Leader
	return nil
}

func (r *remote) logStart(ctx context.Context) (int64, error) {
	req, p := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = r.Index, -2 // the earliest offset
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: r.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, r.cl.Broker(int(r.leader)))
	if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, cmp.Or(err, errNoRecords)
	}
	listed := resp.Topics[0].Partitions[0]
	return listed.Offset, kerr.ErrorForCode(listed.ErrorCode)
}

func (r *remote) fetch(ctx context.Context, offset int64) (got operations.SourceRecords, err error) {
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = r.Index, offset, fetchBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.Topic, TopicID: r.topicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	req.UnknownTags.Set(protocol.TagEveryBatch, []byte{})
	if offset < r.end {
		req.MinBytes, req.MaxWaitMillis = 1, fetchWaitMs
	}
	resp, err := req.RequestWith(ctx, r.cl.Broker(int(r.leader)))
	switch {
	case err != nil:
		return got, err
	case len(resp.Topics) == 0 && resp.ThrottleMillis > 0:
		return operations.SourceRecords{WaitMs: int64(resp.ThrottleMillis)}, nil
	case len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1:
		return got, cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errNoRecords)
	}
	part := resp.Topics[0].Partitions[0]
	got = operations.SourceRecords{Start: part.LogStartOffset, End: part.HighWatermark, Batches: part.RecordBatches}
	return got, client.ResponseError("topic "+r.Topic, kerr.ErrorForCode(part.ErrorCode), "")
}
