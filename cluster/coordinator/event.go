package coordinator

import (
	"fmt"
	"time"

	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// Event is one step of a shard's state machine, handed to the function that
// takes it. It is valid until that function returns, and only there.
type Event struct {
	sh      *shard
	now     time.Time
	entry   *entry // set by the first Write
	answers []answer
}

// Now is the time at which the event began.
func (ev *Event) Now() time.Time { return ev.now }

// NowMs is Now in milliseconds since the epoch, the unit of Kafka's records.
func (ev *Event) NowMs() int64 { return ev.now.UnixMilli() }

// Write appends the records, at least one, as one batch to the shard's log and applies them to the
// state, by State.Replay: what is written and what is loaded later take the same way. After an
// error, whose code AppendError maps, nothing was written and the state is as it was. Records too
// large for one batch give MESSAGE_TOO_LARGE. Nothing is appended that State.Check cannot decode.
func (ev *Event) Write(records ...Record) error {
	return ev.writeAndReplay(nil, records)
}

// Upper bounds of what a batch, and each record in it, takes besides keys and values.
const (
	batchOverhead  = recordbatch.HeaderSize
	recordOverhead = 32
)

// CheckSize gives MESSAGE_TOO_LARGE if records of at least this many bytes cannot be one batch. It
// lets a caller refuse them before it encodes them.
func (ev *Event) CheckSize(bytes int) error {
	sh := ev.sh
	if limit := sh.storage.MaxBatchBytes(sh.partition); bytes > limit {
		return protocol.Errorf(protocol.MessageTooLarge, "batch of %d bytes, the limit of %s-%d is %d", bytes, sh.topic, sh.partition, limit)
	}
	return nil
}

// Fits reports whether a batch of the record alone could still be written if the record grew by
// spare bytes.
func (ev *Event) Fits(r Record, spare int) bool {
	return ev.CheckSize(batchOverhead+r.size()+spare) == nil
}

// size bounds the bytes that the record takes in a batch.
func (r Record) size() int { return recordOverhead + len(r.Key) + len(r.Value) }

// WriteInParts is Write for any number of records that need not take effect together. It writes
// them in order, in as many batches as they need. After an error the first ones may be written.
func (ev *Event) WriteInParts(records []Record) error {
	for len(records) > 0 {
		n, room := 1, ev.sh.storage.MaxBatchBytes(ev.sh.partition)-batchOverhead-records[0].size()
		for ; n < len(records) && records[n].size() <= room; n++ {
			room -= records[n].size()
		}
		if err := ev.Write(records[:n]...); err != nil {
			return err
		}
		records = records[n:]
	}
	return nil
}

// WriteTransactional is Write within the open transaction of a producer.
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
			return ev.disagree(err)
		}
	}
	return nil
}

// Save appends the records as Write does, and leaves the state alone. It is for states that hold
// more than their records say, and say in them what they are already.
func (ev *Event) Save(records ...Record) error {
	batch, err := ev.buildBatch(nil, records)
	if err != nil {
		return err
	}
	_, err = ev.append(batch)
	return err
}

// EndTransaction appends the marker that ends a producer's transaction on this partition, and
// applies it to the state by State.ReplayEndTransaction. coordinatorEpoch is that of the
// transaction coordinator that asks. Errors are those of Write.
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
		return ev.disagree(err)
	}
	return nil
}

// disagree gives the shard up after its state refused what the log has taken: it is loaded anew.
func (ev *Event) disagree(err error) error {
	err = fmt.Errorf("coordinator: the state refuses its own record: %w", err)
	ev.sh.fail(err)
	return err
}

// append appends one batch and holds the event's answers until it is durable.
func (ev *Event) append(batch recordbatch.Batch) (firstOffset int64, err error) {
	sh := ev.sh
	if err := ev.CheckSize(len(batch)); err != nil {
		return 0, err
	}
	if ev.entry == nil {
		ev.entry = sh.answers.push(ev.now, true)
	}
	e := ev.entry
	sh.answers.hold(e)
	firstOffset, err = sh.storage.Append(sh.partition, sh.epoch.Load(), batch, func(err error) {
		if err != nil {
			sh.fail(err)
		}
		sh.answers.settle(e)
	})
	if err != nil {
		sh.answers.settle(e)
		return 0, err
	}
	return firstOffset, nil
}

// Answer queues f until everything written so far in the shard is durable;
// then f is called with NONE, on any goroutine and without locks. If that
// fails f is called with the code to answer instead.
func (ev *Event) Answer(f func(code protocol.ErrorCode)) {
	ev.answers = append(ev.answers, f)
}

// After runs f as an event of the same shard once d has passed, unless it is
// stopped or the shard is unloaded first. A Stop that comes too late to
// prevent the call is harmless only if f checks the state; f always should.
func (ev *Event) After(d time.Duration, f func(ev *Event)) Handle {
	sh := ev.sh
	return sh.timer.After(d, func() { sh.step(f) })
}

// buildBatch checks records and encodes them into one uncompressed batch, part of the producer's
// transaction if there is one.
func (ev *Event) buildBatch(producer *recordbatch.Producer, records []Record) (recordbatch.Batch, error) {
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{Producer: producer, Transactional: producer != nil})
	for _, r := range records {
		if r.Err != nil {
			return nil, r.Err
		}
		if err := ev.sh.state.Check(r); err != nil {
			return nil, fmt.Errorf("coordinator: a record for %s-%d does not decode: %v", ev.sh.topic, ev.sh.partition, err)
		}
		b.Append(ev.NowMs(), r.Key, r.Value)
	}
	batch, err := b.Build()
	if err != nil { // too large for a batch's length field
		return nil, protocol.Errorf(protocol.MessageTooLarge, "%d records: %v", len(records), err)
	}
	return batch, nil
}

// LeaderEpoch is the epoch in which this broker leads the shard's partition. Transaction markers carry it as the epoch
// of their coordinator.
func (ev *Event) LeaderEpoch() int32 { return ev.sh.epoch.Load() }
