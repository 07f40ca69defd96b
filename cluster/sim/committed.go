package sim

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	promises "kserver/internal/testkit/history"
	"kserver/protocol/recordbatch"
)

// committedReader is a read_committed consumer of one partition.
type committedReader struct {
	consumer
	records []promises.Record
}

func (w *world) readCommitted(from partition) {
	c := &committedReader{consumer: consumer{client: w.newClient("read_committed consumer"), from: from, epoch: -1}}
	w.readers = append(w.readers, c)
	c.fetch()
}

func (c *committedReader) fetch() {
	c.ask(c.from, func(l leader) kmsg.Request {
		req := c.request(l).(*kmsg.FetchRequest)
		req.IsolationLevel = 1
		return req
	}, func(r kmsg.Response) {
		if r == nil || !c.got(r.(*kmsg.FetchResponse), c.take) {
			delete(c.leaders, c.from)
			c.again(c.fetch)
			return
		}
		c.fetch()
	})
}

// take keeps the records of a fetch response that are not part of an aborted transaction.
func (c *committedReader) take(p *kmsg.FetchResponseTopicPartition) {
	aborted := slices.SortedFunc(slices.Values(p.AbortedTransactions), func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	ends := map[int64]bool{} // producers whose transaction ends with an abort
	poll := promises.Poll{Reader: fmt.Sprint("client ", c.id), At: int64(c.w.elapsed())}
	for rest := p.RecordBatches; len(rest) > 0; {
		var batch recordbatch.Batch
		var err error
		if batch, rest, err = recordbatch.Next(rest); errors.Is(err, recordbatch.ErrTruncated) {
			break
		} else if err != nil {
			c.w.failf("%s: invalid batch at or after offset %d: %w", c.from, c.next, err)
		}
		for len(aborted) > 0 && aborted[0].FirstOffset <= batch.LastOffset() {
			ends[aborted[0].ProducerID], aborted = true, aborted[1:]
		}
		if marker, ok := batch.TxnMarker(); ok && !marker.Commit {
			delete(ends, batch.ProducerID())
		}
		if !batch.IsControl() && !ends[batch.ProducerID()] {
			poll.Records = c.appendNew(poll.Records, batch, p.LastStableOffset)
		}
		c.next, c.epoch = max(c.next, batch.NextOffset()), batch.PartitionLeaderEpoch()
	}
	c.w.promises.Polls = append(c.w.promises.Polls, poll)
	c.records = append(c.records, poll.Records...)
	if p.LastStableOffset < p.HighWatermark {
		c.empty = -1 // a transaction is open, so more records may follow
	}
}

// appendNew appends the records of a batch from the reader's offset on.
func (c *committedReader) appendNew(to []promises.Record, batch recordbatch.Batch, stable int64) []promises.Record {
	for record, err := range batch.Records(0) {
		offset := batch.BaseOffset() + int64(record.OffsetDelta)
		if err != nil {
			c.w.failf("%s: invalid batch at or after offset %d: %w", c.from, c.next, err)
		}
		if offset >= stable {
			c.w.failf("%s: a read_committed consumer got offset %d, but the last stable offset is %d", c.from, offset, stable)
		}
		if offset >= c.next {
			to = append(to, promises.Record{Partition: promises.Partition{Topic: c.from.topic, Index: c.from.index}, Offset: offset, Value: string(record.Value)})
		}
	}
	return to
}

// judged checks the history of the transactional producers against that of the read_committed
// consumers, after all have finished.
func (w *world) judged() []promises.Finding {
	w.promises.Final = map[promises.Partition][]promises.Record{}
	for _, r := range w.readers {
		w.promises.Final[promises.Partition{Topic: r.from.topic, Index: r.from.index}] = r.records
	}
	return w.promises.Check()
}
