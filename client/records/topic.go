package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/protocol/recordbatch"
)

const (
	// pieceBytes is the fetch size, unless there are many partitions. A batch larger than this is
	// still returned in full.
	pieceBytes = 1 << 20
	// batchBytes limits the decompressed size of a batch.
	batchBytes = 128 << 20
	// leaderTries limits the fetch attempts after a leader change, and leaderPause is the backoff.
	leaderTries = 10
	leaderPause = 100 * time.Millisecond
)

var errOldFormat = errors.New("records in a format older than that of Kafka 0.11")

// topic reads the partitions of a topic. It may be used by several goroutines.
type topic struct {
	cl         *kgo.Client
	detail     kadm.TopicDetail
	committed  bool
	pieceBytes int32 // how much one fetch asks for
}

// openTopic fetches the topic's metadata.
func openTopic(ctx context.Context, cl *kgo.Client, name string, committed bool) (*topic, error) {
	t := &topic{cl: cl, committed: committed, detail: kadm.TopicDetail{Topic: name}, pieceBytes: pieceBytes}
	return t, t.find(ctx)
}

func (t *topic) find(ctx context.Context) error {
	details, err := kadm.NewClient(t.cl).ListTopicsWithInternal(ctx, t.detail.Topic)
	if err != nil {
		return err
	}
	found := details[t.detail.Topic]
	if found.Err != nil {
		return found.Err
	}
	t.detail = found
	return nil
}

// visitor is called for each record, whose slices are valid only during the call. It returns false to
// stop before that record.
type visitor func(b recordbatch.Batch, r *recordbatch.Record, offset int64) bool

// piece summarizes one read.
type piece struct {
	next  int64 // the offset to continue from
	bytes int64
	// skipped counts unreadable batches: corrupt ones, and those that decompress to more than
	// batchBytes.
	skipped int
	// malformed is the first of them whose producer sent records that do not match the header.
	malformed *MalformedError
	// aborted has the offsets of the batches that were left out because their transaction was aborted.
	aborted []Gap
}

// read fetches one piece at offset and calls visit for its records. It skips transaction markers and,
// if only committed records are wanted, aborted records. offset must be before the partition's end.
// The first batch may begin before offset; visit gets all its records.
func (t *topic) read(ctx context.Context, partition int32, offset int64, visit visitor) (piece, error) {
	for tries := 1; ; tries++ {
		p, err := t.fetch(ctx, partition, offset, visit)
		if err == nil && p.next <= offset {
			err = fmt.Errorf("no broker returned records of %s/%d at offset %d, although that offset is before the end offset",
				t.detail.Topic, partition, offset)
		} else if err == nil || !movedAway(err) {
			return p, err
		}
		if tries == leaderTries {
			return p, err
		}
		select {
		case <-ctx.Done():
			return p, ctx.Err()
		case <-time.After(leaderPause):
		}
		moved := *t
		if err := moved.find(ctx); err != nil {
			return p, err
		}
		t = &moved
	}
}

// movedAway reports whether another broker leads the partition now.
func movedAway(err error) bool {
	for _, moved := range []*kerr.Error{kerr.NotLeaderForPartition, kerr.LeaderNotAvailable, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch, kerr.ReplicaNotAvailable} {
		if errors.Is(err, moved) {
			return true
		}
	}
	return false
}

func (t *topic) fetch(ctx context.Context, partition int32, offset int64, visit visitor) (piece, error) {
	where := t.detail.Partitions[partition]
	if where.Leader < 0 || where.Err != nil {
		return piece{}, kerr.LeaderNotAvailable
	}
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes = t.pieceBytes
	if t.committed {
		req.IsolationLevel = 1
	}
	of := kmsg.NewFetchRequestTopic()
	of.Topic, of.TopicID = t.detail.Topic, t.detail.ID
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = partition, offset, t.pieceBytes
	of.Partitions = append(of.Partitions, part)
	req.Topics = append(req.Topics, of)

	answer, err := t.cl.Broker(int(where.Leader)).RetriableRequest(ctx, req)
	if err != nil {
		return piece{}, err
	}
	resp := answer.(*kmsg.FetchResponse)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return piece{}, err
	}
	if len(resp.Topics) == 0 && resp.ThrottleMillis > 0 { // over a quota (KIP-219); the client waits before its next request
		return t.fetch(ctx, partition, offset, visit)
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return piece{}, fmt.Errorf("a broker returned %d topics instead of %s/%d", len(resp.Topics), t.detail.Topic, partition)
	}
	got := &resp.Topics[0].Partitions[0]
	if errors.Is(kerr.ErrorForCode(got.ErrorCode), kerr.OffsetOutOfRange) {
		return t.afterDeletion(ctx, partition, offset)
	}
	if err := kerr.ErrorForCode(got.ErrorCode); err != nil {
		return piece{}, err
	}
	return visitBatches(got, offset, visit)
}

// visitBatches iterates over the batches of a fetch response.
func visitBatches(got *kmsg.FetchResponseTopicPartition, offset int64, visit visitor) (piece, error) {
	p := piece{next: offset, bytes: int64(len(got.RecordBatches))}
	aborted := newAborted(got.AbortedTransactions)
	for rest := got.RecordBatches; len(rest) > 0; {
		batch, end, err := recordbatch.Next(rest)
		switch {
		case errors.Is(err, recordbatch.ErrTruncated) && p.next > offset:
			return p, nil // a partial batch: the next fetch begins with it
		case errors.Is(err, recordbatch.ErrMagic):
			return p, fmt.Errorf("partition %d has %w at offset %d", got.Partition, errOldFormat, p.next)
		case err != nil:
			return p, err
		}
		rest = end
		if batch.CheckCRC() != nil {
			p.skipped++
		} else if aborted.hides(batch) {
			p.aborted = append(p.aborted, Gap{From: batch.BaseOffset(), To: batch.NextOffset()})
		} else if !batch.IsControl() {
			for r, err := range batch.StoredRecords(batchBytes) {
				if err != nil {
					if p.skipped++; p.malformed == nil && !errors.Is(err, recordbatch.ErrDecompressedSize) {
						p.malformed = &MalformedError{First: batch.BaseOffset(), Next: batch.NextOffset(), Err: err}
					}
					break
				}
				at := batch.BaseOffset() + int64(r.OffsetDelta)
				if !visit(batch, &r, at) {
					p.next = max(p.next, at)
					return p, nil
				}
			}
		}
		p.next = max(p.next, batch.NextOffset())
	}
	return p, nil
}

// aborted tracks aborted transactions, as a consumer with isolation.level=read_committed does.
type aborted struct {
	coming []kmsg.FetchResponseTopicPartitionAbortedTransaction // by first offset
	open   map[int64]bool                                       // producer ids
}

func newAborted(list []kmsg.FetchResponseTopicPartitionAbortedTransaction) *aborted {
	slices.SortFunc(list, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	return &aborted{coming: list, open: make(map[int64]bool)}
}

// hides reports whether a batch was aborted. Call it for batches in offset order.
func (a *aborted) hides(b recordbatch.Batch) bool {
	for len(a.coming) > 0 && a.coming[0].FirstOffset <= b.LastOffset() {
		a.open[a.coming[0].ProducerID] = true
		a.coming = a.coming[1:]
	}
	if marker, ok := b.TxnMarker(); b.IsControl() && ok && !marker.Commit {
		delete(a.open, b.ProducerID())
	}
	return b.IsTransactional() && a.open[b.ProducerID()]
}

// afterDeletion handles an offset that is out of range because retention has moved the log start
// offset past it.
func (t *topic) afterDeletion(ctx context.Context, partition int32, offset int64) (piece, error) {
	listed, err := client.ListOffsets(ctx, kadm.NewClient(t.cl).ListStartOffsets, t.detail.Topic)
	if err != nil {
		return piece{}, err
	}
	start, ok := listed.Lookup(t.detail.Topic, partition)
	if !ok || start.Err != nil || start.Offset <= offset {
		return piece{}, kerr.OffsetOutOfRange
	}
	return piece{next: start.Offset}, nil
}
