package coordinator

import (
	"fmt"
	"time"

	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// Event is one step of a shard's state machine. It is valid only inside the function that receives
// it, until that function returns.
type Event struct {
	sh        *shard
	now       time.Time
	entry     *entry // set by the first Write
	appended  bool   // the log has accepted a batch of this event
	responses []response
}

// Now is the time at which the event began.
func (ev *Event) Now() time.Time { return ev.now }

// NowMs is the time for records, in milliseconds since the epoch. It is Now, unless this node's clock is behind the others.
func (ev *Event) NowMs() int64 { return ev.sh.majority.Latest(ev.now).UnixMilli() }

// ReachedMs is the time up to which stored state may expire. It is Now, unless this node's clock is ahead of the others.
func (ev *Event) ReachedMs() int64 { return ev.sh.majority.Earliest(ev.now).UnixMilli() }

// Write appends one or more records to the shard's log as one batch, and applies them to the state
// with State.Replay, exactly as a later load does. If the append fails, nothing is written and the
// state is unchanged; AppendError maps the error to a code. Records that exceed the batch size
// limit fail with MESSAGE_TOO_LARGE. Nothing is appended unless State.Check decodes every record.
func (ev *Event) Write(records ...Record) error {
	return ev.writeAndReplay(nil, records)
}

// Upper bounds, in bytes, of the overhead per batch and per record, excluding keys and values.
const (
	batchOverhead  = recordbatch.HeaderSize
	recordOverhead = 32
)

// maxCompressible is the most bytes of records that one compressed batch may hold, unless the batch size limit is higher.
const maxCompressible = 32 << 20

// CheckSize returns MESSAGE_TOO_LARGE if records of that many bytes cannot fit in a batch. A caller can pass a
// lower bound of the size to reject records before it encodes them.
func (ev *Event) CheckSize(bytes int) error {
	if ev.sh.codec != recordbatch.CodecNone && bytes <= maxCompressible {
		return nil
	}
	return ev.checkBatchSize(bytes)
}

func (ev *Event) checkBatchSize(bytes int) error {
	sh := ev.sh
	if limit := sh.storage.MaxBatchBytes(sh.partition); bytes > limit {
		return protocol.Errorf(protocol.MessageTooLarge, "batch of %d bytes exceeds the limit of %s-%d, which is %d", bytes, sh.topic, sh.partition, limit)
	}
	return nil
}

// Fits reports whether r would still fit in a batch of its own if it grew by spare bytes.
func (ev *Event) Fits(r Record, spare int) bool {
	return ev.checkBatchSize(batchOverhead+r.size()+spare) == nil
}

// size returns an upper bound of the record's size in a batch, in bytes.
func (r Record) size() int { return recordOverhead + len(r.Key) + len(r.Value) }

// WriteInParts is like Write, but not atomic: it writes any number of records in order, in as many
// batches as needed. After an error, a prefix of the records may have been written.
func (ev *Event) WriteInParts(records []Record) error {
	for len(records) > 0 {
		n, available := 1, ev.sh.storage.MaxBatchBytes(ev.sh.partition)-batchOverhead-records[0].size()
		for ; n < len(records) && records[n].size() <= available; n++ {
			available -= records[n].size()
		}
		if err := ev.Write(records[:n]...); err != nil {
			return err
		}
		records = records[n:]
	}
	return nil
}

// WriteTransactional is like Write, but writes within the producer's open transaction.
func (ev *Event) WriteTransactional(producerID int64, producerEpoch int16, records ...Record) error {
	return ev.writeAndReplay(&recordbatch.Producer{ID: producerID, Epoch: producerEpoch, BaseSequence: recordbatch.NoSequence}, records)
}

func (ev *Event) writeAndReplay(producer *recordbatch.Producer, records []Record) error {
	batch, err := ev.buildBatch(producer, records)
	if err != nil {
		return err
	}
	first, err := ev.append(batch)
	if err != nil {
		return err
	}
	r := ReplayedRecord{TimestampMs: ev.NowMs(), ProducerID: -1, ProducerEpoch: -1}
	if producer != nil {
		r.ProducerID, r.ProducerEpoch, r.Transactional = producer.ID, producer.Epoch, true
	}
	for i := range records {
		r.Offset, r.Key, r.Value = first+int64(i), records[i].Key, records[i].Value
		if err := ev.sh.state.Replay(r); err != nil {
			return ev.failOnReplayError(err)
		}
	}
	return nil
}

// Save appends the records like Write, but does not apply them to the state. Use it when the state
// holds more than its records contain and the records are a snapshot of that state.
func (ev *Event) Save(records ...Record) error {
	batch, err := ev.buildBatch(nil, records)
	if err != nil {
		return err
	}
	_, err = ev.append(batch)
	return err
}

// Confirm makes the event's responses wait for proof that this broker is still the coordinator. After
// a pause or a network partition, a broker may not know that it has been replaced, but it can no
// longer commit anything. So unless the event has already appended a batch, Confirm saves r, which
// must change nothing when it is replayed. It returns the same errors as Write.
func (ev *Event) Confirm(r Record) error {
	if ev.appended {
		return nil
	}
	return ev.Save(r)
}

// EndTransaction appends the marker that ends a producer's transaction on this partition, and
// applies it with State.ReplayEndTransaction. coordinatorEpoch is the epoch of the transaction
// coordinator that sent the marker. It returns the same errors as Write.
func (ev *Event) EndTransaction(producerID int64, producerEpoch int16, coordinatorEpoch int32, commit bool) error {
	batch, err := recordbatch.NewTxnMarker(ev.NowMs(), producerID, producerEpoch,
		recordbatch.TxnMarker{Commit: commit, CoordinatorEpoch: coordinatorEpoch})
	if err != nil {
		return err
	}
	if _, err := ev.append(batch); err != nil {
		return err
	}
	if err := ev.sh.state.ReplayEndTransaction(producerID, producerEpoch, commit); err != nil {
		return ev.failOnReplayError(err)
	}
	return nil
}

// failOnReplayError fails the shard because its state rejected a record that is already in the log. The
// runtime then reloads the shard.
func (ev *Event) failOnReplayError(err error) error {
	err = fmt.Errorf("coordinator: cannot replay a record that was just written: %w", err)
	ev.sh.fail(err)
	return err
}

// append appends one batch and defers the event's responses until the batch is durable.
func (ev *Event) append(batch recordbatch.Batch) (firstOffset int64, err error) {
	sh := ev.sh
	if err := ev.checkBatchSize(len(batch)); err != nil {
		return 0, err
	}
	if ev.entry == nil {
		ev.entry = sh.responses.push(ev.now, true)
	}
	e := ev.entry
	sh.responses.hold(e)
	firstOffset, err = sh.storage.Append(sh.partition, sh.epoch.Load(), batch, func(err error) {
		if err != nil {
			sh.fail(err)
		}
		sh.responses.settle(e)
	})
	if err != nil {
		sh.responses.settle(e)
		return 0, err
	}
	ev.appended = true
	return firstOffset, nil
}

// Answer defers a response until all writes to the shard so far are durable. It then calls f with
// NONE, on any goroutine and with no lock held. If a write fails or times out, f gets the error
// code to respond with.
func (ev *Event) Answer(f func(code protocol.ErrorCode)) {
	ev.responses = append(ev.responses, f)
}

// After runs f as an event of the same shard after d, unless the timer is stopped or the shard is
// unloaded first. Stop can come too late to prevent the call, so f must check that it still
// applies.
func (ev *Event) After(d time.Duration, f func(ev *Event)) Handle {
	sh := ev.sh
	return sh.timer.After(d, func() { sh.step(f) })
}

// buildBatch checks the records and encodes them as one batch. The batch is
// transactional if producer is not nil.
func (ev *Event) buildBatch(producer *recordbatch.Producer, records []Record) (recordbatch.Batch, error) {
	b, bytes := recordbatch.NewBuilder(recordbatch.BuilderConfig{Codec: ev.sh.codec, Producer: producer, Transactional: producer != nil}), 0
	for _, r := range records {
		if r.Err != nil {
			return nil, r.Err
		}
		if err := ev.sh.state.Check(r); err != nil {
			return nil, fmt.Errorf("coordinator: a new record for %s-%d cannot be decoded: %v", ev.sh.topic, ev.sh.partition, err)
		}
		b.Append(ev.NowMs(), r.Key, r.Value)
		bytes += len(r.Key) + len(r.Value)
	}
	if err := ev.CheckSize(bytes); err != nil {
		return nil, err
	}
	batch, err := b.Build()
	if err != nil { // too large for a batch's length field
		return nil, protocol.Errorf(protocol.MessageTooLarge, "cannot build a batch of %d records: %v", len(records), err)
	}
	return batch, nil
}

// LeaderEpoch returns the leader epoch of the shard's partition. Transaction markers carry it as
// their coordinator epoch.
func (ev *Event) LeaderEpoch() int32 { return ev.sh.epoch.Load() }
