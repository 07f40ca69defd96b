package records

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol/recordbatch"
)

// MalformedError describes a batch whose records do not match its header.
type MalformedError struct {
	First, Next int64 // the batch's offsets; Next is exclusive
	Err         error
}

func (e *MalformedError) Error() string {
	return fmt.Sprintf("the batch with offsets %d to %d is malformed (%v)", e.First, e.Next-1, e.Err)
}

// Gap is a range of offsets for which a consumer has received no records. To is exclusive.
type Gap struct {
	Topic     string
	Partition int32
	From, To  int64
}

// GapReader reads gaps. It may be used by one goroutine.
type GapReader struct {
	Client *kgo.Client
	last   *topic // the metadata of a topic with many partitions costs more than a gap
	opened time.Time
}

// metadataAge is how long a GapReader uses the metadata of a topic.
const metadataAge = time.Second

// Check returns a *MalformedError if a batch in the gap is malformed. Otherwise it returns the offset up to which no batch
// is, which is at least g.To. It reads aborted batches too: their false offsets would also mislead a consumer.
func (r *GapReader) Check(ctx context.Context, g Gap) (checked int64, err error) {
	checked, err = r.read(ctx, g, false, func(int64) bool { return true })
	if errors.Is(err, errOldFormat) { // only Kafka writes such logs, and it validates all records
		return math.MaxInt64, nil
	}
	return checked, err
}

// HasRecords reports whether a consumer can still get a record from the gap. It may fail with a *MalformedError.
func (r *GapReader) HasRecords(ctx context.Context, g Gap, committed bool) (found bool, err error) {
	_, err = r.read(ctx, g, committed, func(offset int64) bool {
		found = found || offset >= g.From && offset < g.To
		return !found
	})
	if errors.Is(err, errOldFormat) {
		return true, nil
	}
	return found, err
}

// Deleted reports whether no broker that answers knows the topic. One broker is no evidence: its metadata may be old.
func (r *GapReader) Deleted(ctx context.Context, topic string) (deleted bool) {
	for _, broker := range r.Client.DiscoveredBrokers() {
		req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
		if resp, err := req.RequestWith(ctx, broker); err == nil {
			if len(resp.Topics) != 1 || resp.Topics[0].ErrorCode != kerr.UnknownTopicOrPartition.Code {
				return false
			}
			deleted = true
		}
	}
	return deleted && ctx.Err() == nil
}

// read calls more with the offset of each record that the fetches for the gap return, until it returns false.
func (r *GapReader) read(ctx context.Context, g Gap, committed bool, more func(offset int64) bool) (next int64, err error) {
	t := r.last
	if t == nil || t.detail.Topic != g.Topic || time.Since(r.opened) > metadataAge {
		if t, err = openTopic(ctx, r.Client, g.Topic, committed); err != nil {
			return 0, err
		}
		r.last, r.opened = t, time.Now()
	}
	t.committed = committed
	next = g.From
	for going := true; going && next < g.To; {
		p, err := t.read(ctx, g.Partition, next, func(_ recordbatch.Batch, _ *recordbatch.Record, offset int64) bool {
			going = more(offset)
			return going
		})
		switch {
		case !going:
			return next, nil
		case err != nil:
			return next, err
		case p.malformed != nil && p.malformed.First < g.To:
			return next, p.malformed
		case p.malformed != nil:
			return p.malformed.First, nil
		}
		next = p.next
	}
	return next, nil
}
