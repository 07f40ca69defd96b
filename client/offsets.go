package client

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Offsets holds offsets by topic and partition.
type Offsets map[string]map[int32]int64

// Set stores the offset of a partition.
func (o Offsets) Set(topic string, partition int32, offset int64) {
	if o[topic] == nil {
		o[topic] = make(map[int32]int64)
	}
	o[topic][partition] = offset
}

// Get returns the offset of a partition, if there is one.
func (o Offsets) Get(topic string, partition int32) (int64, bool) {
	offset, ok := o[topic][partition]
	return offset, ok
}

// listTries is the number of parts into which the timeout is divided for ListOffsets requests.
const listTries = 10

// RetryTimeout is kgo.RetryTimeout, but much shorter for ListOffsets requests. kgo would spend all the time on a leader that cannot be
// reached, although the offsets of the other partitions are useful. [ListOffsets] uses the rest for leaders that do respond.
func RetryTimeout(timeout time.Duration) kgo.Opt {
	return kgo.RetryTimeoutFn(func(key int16) time.Duration {
		if key == int16(kmsg.ListOffsets) {
			return timeout / listTries
		}
		return timeout
	})
}

func leaderIsChanging(listed kadm.ListedOffsets) (changing bool) {
	listed.Each(func(o kadm.ListedOffset) {
		changing = changing || errors.Is(o.Err, kerr.NotLeaderForPartition) || errors.Is(o.Err, kerr.OffsetNotAvailable)
	})
	return changing
}

// ListOffsets calls list, one of kadm's List...Offsets methods. If a partition's leader is missing or
// unreachable, kadm fails the whole call; ListOffsets instead sets the error of that partition.
func ListOffsets(ctx context.Context, list func(context.Context, ...string) (kadm.ListedOffsets, error), topics ...string) (kadm.ListedOffsets, error) {
	listed, err := list(ctx, topics...)
	for tries := 1; tries < listTries && leaderIsChanging(listed); tries++ {
		listed, err = list(ctx, topics...)
	}
	shards, ok := errors.AsType[*kadm.ShardErrors](err)
	if !ok {
		return listed, err
	}
	for _, e := range shards.Errs {
		req, ok := e.Req.(*kmsg.ListOffsetsRequest)
		if !ok || !errors.Is(e.Err, kerr.LeaderNotAvailable) && !isNetworkError(e.Err) {
			return listed, err
		}
		for _, t := range req.Topics {
			if listed[t.Topic] == nil {
				listed[t.Topic] = make(map[int32]kadm.ListedOffset)
			}
			for _, p := range t.Partitions {
				listed[t.Topic][p.Partition] = kadm.ListedOffset{Topic: t.Topic, Partition: p.Partition, Err: e.Err}
			}
		}
	}
	return listed, nil
}

// KnownOffsets returns the listed offsets that have no error. It also returns the error of the
// lowest-numbered partition that failed. Only the given partitions count for that error, or all
// partitions if none are given.
func KnownOffsets(listed kadm.ListedOffsets, partitions []int32) (Offsets, error) {
	o := make(Offsets)
	var failed *kadm.ListedOffset
	listed.Each(func(l kadm.ListedOffset) {
		switch {
		case l.Err == nil:
			o.Set(l.Topic, l.Partition, l.Offset)
		case len(partitions) > 0 && !slices.Contains(partitions, l.Partition):
		case failed == nil || l.Partition < failed.Partition:
			failed = &l
		}
	})
	switch {
	case failed == nil:
		return o, nil
	case errors.Is(failed.Err, kerr.LeaderNotAvailable):
		return o, Failf(ExitFailed, "%s/%d has no leader: its broker or its disk is down; use --partition to read other partitions", failed.Topic, failed.Partition)
	case isNetworkError(failed.Err):
		return o, Failf(ExitUnreachable, "the leader of %s/%d cannot be reached: %s; use --partition to read other partitions",
			failed.Topic, failed.Partition, networkReason(failed.Err))
	}
	return o, TopicError(failed.Topic, failed.Err, "")
}

// Extent holds the start offsets (inclusive) and end offsets (exclusive) of partitions.
type Extent struct{ Start, End Offsets }

// ListExtent returns the start and end offsets of topics. It fails only for errors in the given
// partitions, or in any if none are given. With committed, partitions end at the last stable offset.
func ListExtent(ctx context.Context, adm *kadm.Client, committed bool, partitions []int32, topics ...string) (Extent, error) {
	var e Extent
	listed, err := ListOffsets(ctx, adm.ListStartOffsets, topics...)
	if err != nil {
		return e, err
	}
	if e.Start, err = KnownOffsets(listed, partitions); err != nil {
		return e, err
	}
	list := adm.ListEndOffsets
	if committed {
		list = adm.ListCommittedOffsets
	}
	if listed, err = ListOffsets(ctx, list, topics...); err != nil {
		return e, err
	}
	e.End, err = KnownOffsets(listed, partitions)
	return e, err
}

// Resolve returns the offset of a position in every partition of e. outside lists the partitions where
// the position was out of range.
func Resolve(ctx context.Context, adm *kadm.Client, p Position, e Extent) (found, outside Offsets, err error) {
	timed := make(Offsets)
	if p.Kind == AtTime {
		topics := make([]string, 0, len(e.Start))
		for topic := range e.Start {
			topics = append(topics, topic)
		}
		listed, err := ListOffsets(ctx, func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
			return adm.ListOffsetsAfterMilli(ctx, p.Time.UnixMilli(), topics...)
		}, topics...)
		if err != nil {
			return nil, nil, err
		}
		for topic, partitions := range listed {
			maps.DeleteFunc(partitions, func(partition int32, _ kadm.ListedOffset) bool {
				_, asked := e.Start.Get(topic, partition)
				return !asked
			})
		}
		if timed, err = KnownOffsets(listed, nil); err != nil {
			return nil, nil, err
		}
	}
	found, outside = make(Offsets), make(Offsets)
	for topic, partitions := range e.Start {
		for partition, start := range partitions {
			end, ok := e.End.Get(topic, partition)
			if !ok {
				continue // the partition was created between the two requests
			}
			first, ok := timed.Get(topic, partition)
			if !ok {
				first = end
			}
			offset, out := p.In(start, end, first)
			found.Set(topic, partition, offset)
			if out {
				outside.Set(topic, partition, offset)
			}
		}
	}
	return found, outside, nil
}
