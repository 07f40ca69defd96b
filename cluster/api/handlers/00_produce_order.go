package handlers

import (
	"math"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// produceOrder keeps the batches of an idempotent producer behind one that it must send again, because its schemas were unknown or
// a link could not forward it. A log accepts any sequence from a producer that it does not know. The client would then take the
// earlier batch for written, or write it after the later one.
//
// A failover can lose a producer's first batch unseen by this connection: on another one, on another leader, or after the source has
// accepted it. So a former mirror refuses an unknown producer's later batch once. Clients send their batches again in order: if the
// same batch comes next, no earlier one is left, and the log has only forgotten the producer.
//
// It serves one connection, and is not safe for concurrent use. It has at most one batch for each partition.
type produceOrder map[metadata.PartitionID]postponed

// postponed is a batch that its producer must send again. notFirst means that it was refused with engine.ErrNotFirstBatch.
type postponed struct {
	sequenced
	notFirst bool
}

// sequenced identifies a batch.
type sequenced struct {
	writer   sequenceWriter
	sequence int32
}

// follows reports whether s is a later batch of the same writer.
func (s sequenced) follows(other sequenced) bool {
	ahead := (s.sequence - other.sequence) & math.MaxInt32 // sequences wrap around
	return s.writer == other.writer && ahead > 0 && ahead <= math.MaxInt32/2
}

// sequenceWriter includes the leader epoch, because another leader may get the batch.
type sequenceWriter struct {
	producerID    int64
	producerEpoch int16
	leaderEpoch   int32
}

var errOvertakes = protocol.Errorf(protocol.NotEnoughReplicas, "An earlier batch of this producer must be sent again first.")

// identify returns false for records without a producer id.
func identify(p *replica.Partition, records []byte) (metadata.PartitionID, sequenced, bool) {
	b, _, err := recordbatch.Next(records)
	if err != nil || !b.HasProducerID() {
		return metadata.PartitionID{}, sequenced{}, false
	}
	writer := sequenceWriter{b.ProducerID(), b.ProducerEpoch(), p.Leadership().LeaderEpoch}
	return p.ID(), sequenced{writer, b.BaseSequence()}, true
}

// overtakes reports whether records follow a batch that must be sent again.
func (o *produceOrder) overtakes(p *replica.Partition, records []byte) bool {
	if len(*o) == 0 {
		return false
	}
	id, this, _ := identify(p, records)
	first, waits := (*o)[id]
	return waits && this.follows(first.sequenced)
}

// mayFollowLostBatch reports whether records are from a producer that a link can have forwarded, and were not refused for
// that. Any other failure proves nothing: the source may have accepted the earlier batch, which the failover has then cut off.
func (o *produceOrder) mayFollowLostBatch(p *replica.Partition, records []byte) bool {
	id, this, ok := identify(p, records)
	return ok && this.writer.producerID >= recordbatch.FirstUniqueProducerID && (*o)[id] != postponed{this, true}
}

// postpone notes that the producer must send records again.
func (o *produceOrder) postpone(p *replica.Partition, records []byte, notFirst bool) {
	if id, this, ok := identify(p, records); ok {
		if *o == nil {
			*o = produceOrder{}
		}
		(*o)[id] = postponed{this, notFirst}
	}
}

// postponeIfEarlier is postpone for records that have failed for any reason, and precede the batch to send again.
func (o *produceOrder) postponeIfEarlier(p *replica.Partition, records []byte) {
	if len(*o) == 0 {
		return
	}
	id, this, ok := identify(p, records)
	if first, waits := (*o)[id]; ok && waits && first.follows(this) {
		(*o)[id] = postponed{sequenced: this}
	}
}

// settle notes that records were written, or rejected for good.
func (o *produceOrder) settle(p *replica.Partition, records []byte) {
	if len(*o) == 0 {
		return
	}
	id, this, ok := identify(p, records)
	if first := (*o)[id]; ok && (this == first.sequenced || this.writer != first.writer) {
		delete(*o, id)
	}
}
