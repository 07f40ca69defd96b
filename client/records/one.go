package records

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/protocol/recordbatch"
)

// ErrNoRecord means that a partition has no record at the offset.
var ErrNoRecord = errors.New("there is no such record: it was deleted, removed by compaction, or never written, or the offset is a transaction marker")

// One returns a whole record, whether its transaction was committed or not.
func One(ctx context.Context, cl *kgo.Client, topic string, partition int32, offset int64) (*Record, error) {
	t, err := openTopic(ctx, cl, topic, false)
	if err != nil {
		return nil, err
	}
	if _, ok := t.detail.Partitions[partition]; !ok {
		return nil, kerr.UnknownTopicOrPartition
	}
	places, err := client.Locate(ctx, kadm.NewClient(cl), topic, []int32{partition}, client.Position{Kind: client.AtStart}, false)
	if err != nil {
		return nil, err
	}
	if len(places) != 1 || offset < places[0].Start || offset >= places[0].End {
		return nil, ErrNoRecord
	}
	var found *Record
	_, err = t.read(ctx, partition, offset, func(b recordbatch.Batch, r *recordbatch.Record, at int64) bool {
		if at == offset {
			found = newRecord(b, r, wholeRecord)
			found.Partition, found.Offset, found.Time = partition, offset, time.UnixMilli(b.Timestamp(r)).UTC()
		}
		return at <= offset
	})
	if err != nil {
		return nil, err
	}
	if found == nil {
		return nil, ErrNoRecord
	}
	list := []Record{*found}
	return &list[0], findOutcomes(ctx, cl, topic, list)
}

// Kafka converts the record for package recordtext. The record must not be truncated.
func (r *Record) Kafka(topic string) *kgo.Record {
	out := &kgo.Record{Topic: topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Time, Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, kgo.RecordHeader{Key: h.Name, Value: h.Value})
	}
	return out
}
