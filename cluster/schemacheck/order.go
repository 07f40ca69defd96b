package schemacheck

import (
	"errors"
	"math"

	"kserver/protocol/recordbatch"
)

// Order keeps the batches of an idempotent producer behind one that could not be validated. A log accepts
// any sequence from a producer that it does not know. The client would then take the earlier batch for
// written, or write it after the later one.
//
// An Order serves one connection, and is not safe for concurrent use. The zero value is ready.
type Order struct {
	deferred map[Partition]firstDeferred
}

// Partition names a partition.
type Partition struct {
	Topic [16]byte
	Index int32
}

// firstDeferred is the batch that a producer must send again before its later ones.
type firstDeferred struct {
	writer   writer
	sequence int32
}

// writer includes the leader epoch, because another leader may get the batch.
type writer struct {
	producerID    int64
	producerEpoch int16
	leaderEpoch   int32
}

var errBehind = retriable("an earlier batch of this producer must be sent again first")

// Empty reports whether no batch is deferred.
func (o *Order) Empty() bool { return len(o.deferred) == 0 }

// Append calls write, which appends records with c as its inspector, or returns a retriable error if they
// would overtake a deferred batch. c may be nil.
func (o *Order) Append(p Partition, leaderEpoch int32, records []byte, c *Check, write func() error) error {
	b, _, err := recordbatch.Next(records)
	if err != nil || !b.HasProducerID() {
		return write()
	}
	this := firstDeferred{writer{b.ProducerID(), b.ProducerEpoch(), leaderEpoch}, b.BaseSequence()}
	first, waits := o.deferred[p]
	ahead := (this.sequence - first.sequence) & math.MaxInt32 // sequences wrap around
	if waits && this.writer == first.writer && ahead > 0 && ahead <= math.MaxInt32/2 {
		return errBehind
	}
	err = write()
	_, rejected := errors.AsType[*recordbatch.InvalidError](err)
	switch {
	case c != nil && c.failed != nil && errors.Is(err, c.failed):
		if o.deferred == nil {
			o.deferred = make(map[Partition]firstDeferred)
		}
		o.deferred[p] = this
	case (err == nil || rejected) && (this == first || this.writer != first.writer):
		delete(o.deferred, p)
	}
	return err
}
