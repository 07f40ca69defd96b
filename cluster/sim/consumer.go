package sim

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// consumer reads one partition from its start, and keeps following its end.
type consumer struct {
	*client
	from   partition
	next   int64
	epoch  int32 // leader epoch of the last batch read
	latest int64 // the latest offset that ListOffsets has returned
	empty  int   // consecutive responses without records
}

func (w *world) consume(from partition) *consumer {
	c := &consumer{client: w.newClient("consumer"), from: from, epoch: -1}
	c.fetch()
	return c
}

func (c *consumer) fetch() {
	c.ask(c.from, c.request, func(r kmsg.Response) {
		if r == nil || !c.got(r.(*kmsg.FetchResponse), func(p *kmsg.FetchResponseTopicPartition) { c.read(p.RecordBatches, p.HighWatermark) }) {
			delete(c.leaders, c.from)
			c.again(c.fetch)
			return
		}
		if c.w.chance(0.1) {
			c.askLatest()
			return
		}
		c.fetch()
	})
}

// askLatest checks that the latest offset never decreases. The high watermark in a fetch response may
// decrease after an election, as in Kafka; it is only informational.
func (c *consumer) askLatest() {
	c.ask(c.from, func(l leader) kmsg.Request {
		req := kmsg.NewPtrListOffsetsRequest()
		req.Version, req.ReplicaID = 7, -1
		t := kmsg.NewListOffsetsRequestTopic()
		t.Topic = c.from.topic
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch, p.Timestamp = c.from.index, l.epoch, -1
		t.Partitions = append(t.Partitions, p)
		req.Topics = append(req.Topics, t)
		return req
	}, func(r kmsg.Response) {
		if r != nil {
			p := &r.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
			switch code := protocol.ErrorCode(p.ErrorCode); {
			case code == protocol.None && p.Offset < c.latest:
				c.w.failf("%s: a consumer sees the latest offset go back from %d to %d", c.from, c.latest, p.Offset)
			case code == protocol.None:
				c.latest = p.Offset
			case !elsewhere(code):
				c.w.failf("%s: ListOffsets for the latest offset returns the unexpected error %s", c.from, code)
			default:
				delete(c.leaders, c.from)
			}
		}
		c.again(c.fetch)
	})
}

// elsewhere reports whether an error says that a client should look for the leader again.
func elsewhere(code protocol.ErrorCode) bool {
	switch code {
	case protocol.NotLeaderOrFollower, protocol.FencedLeaderEpoch, protocol.UnknownLeaderEpoch, protocol.UnknownTopicOrPartition,
		protocol.KafkaStorageError, protocol.OffsetNotAvailable:
		return true
	}
	return false
}

// request is the next fetch.
func (c *consumer) request(l leader) kmsg.Request {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxWaitMillis, req.MinBytes, req.MaxBytes = 12, 500, 1, 1<<20
	t := kmsg.NewFetchRequestTopic()
	t.Topic = c.from.topic
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = c.from.index, c.next, 1<<20
	p.CurrentLeaderEpoch, p.LastFetchedEpoch = l.epoch, c.epoch
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return req
}

// got handles a fetch response and passes the partition's data to read. It returns false if the client
// must look up the leader again.
func (c *consumer) got(r *kmsg.FetchResponse, read func(*kmsg.FetchResponseTopicPartition)) bool {
	if len(r.Topics) == 0 || len(r.Topics[0].Partitions) == 0 {
		return false
	}
	p := &r.Topics[0].Partitions[0]
	code := protocol.ErrorCode(p.ErrorCode)
	c.w.note("client %d: %s at %d: %s, high watermark %d, %d bytes", c.id, c.from, c.next, code, p.HighWatermark, len(p.RecordBatches))
	if elsewhere(code) || c.w.explainsDamage(c.from, code) {
		return false
	}
	if code != protocol.None {
		c.w.failf("%s: a fetch at offset %d returns the unexpected error %s", c.from, c.next, code)
	}
	if p.DivergingEpoch.EndOffset >= 0 {
		c.w.failf("%s: the log was truncated after a consumer read up to offset %d: epoch %d ends at %d",
			c.from, c.next, p.DivergingEpoch.Epoch, p.DivergingEpoch.EndOffset)
	}
	before := c.next
	read(p)
	if c.empty++; c.next > before || c.w.writing() {
		c.empty = 0
	}
	c.idle = c.w.healing && c.empty > 2
	return true
}

// read adds the records of a fetch response to the history.
func (c *consumer) read(records []byte, highWatermark int64) {
	for rest := records; len(rest) > 0; {
		var batch recordbatch.Batch
		var err error
		if batch, rest, err = recordbatch.Next(rest); errors.Is(err, recordbatch.ErrTruncated) {
			break
		}
		if err == nil {
			err = batch.CheckCRC()
		}
		if err != nil {
			c.w.failf("%s: invalid batch at or after offset %d: %w", c.from, c.next, err)
		}
		for record, err := range batch.Records(0) {
			if err != nil {
				c.w.failf("%s: invalid batch at or after offset %d: %w", c.from, c.next, err)
			}
			offset := batch.BaseOffset() + int64(record.OffsetDelta)
			if offset < c.next {
				continue
			}
			if offset >= highWatermark {
				c.w.failf("%s: a consumer reads offset %d, but the high watermark is %d", c.from, offset, highWatermark)
			}
			c.w.history.saw(c.from, offset, string(record.Value))
		}
		c.next, c.epoch = max(c.next, batch.NextOffset()), batch.PartitionLeaderEpoch()
	}
}
