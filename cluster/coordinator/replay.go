package coordinator

import (
	"fmt"

	"kserver/protocol/recordbatch"
)

// maxReplayBatchBytes limits the decompressed size of one batch.
const maxReplayBatchBytes = 1 << 30

// replay builds a new state from the shard's log, activates it, and returns the number of records
// read. Responses wait until all these records are committed, because a failover could still
// truncate them.
func (r *Runtime) replay(sh *shard) (n int, err error) {
	if sh.getStatus() != statusLoading { // Storage.Replay would disturb the shard that has replaced it
		return 0, ErrUnloaded
	}
	state := r.cfg.NewState(sh.partition)
	read := sh.responses.push(r.cfg.Clock.Now(), false)
	err = r.cfg.Storage.Replay(sh.partition, func(b recordbatch.Batch) error {
		if sh.getStatus() != statusLoading {
			return ErrUnloaded
		}
		records, err := replayBatch(state, b)
		n += records
		return err
	}, func(err error) {
		if err != nil {
			sh.fail(err)
		}
		sh.responses.settle(read)
	})
	if err != nil {
		return n, err
	}
	if !sh.activate(state) {
		return n, ErrUnloaded
	}
	return n, nil
}

// replayBatch applies one batch to state.
func replayBatch(state State, b recordbatch.Batch) (n int, err error) {
	if b.IsControl() {
		return replayControl(state, b)
	}
	for rec, err := range b.Records(maxReplayBatchBytes) {
		if err != nil {
			return n, fmt.Errorf("replay at offset %d: %w", b.BaseOffset(), err)
		}
		n++
		err = state.Replay(ReplayedRecord{
			Offset:        b.BaseOffset() + int64(rec.OffsetDelta),
			TimestampMs:   b.Timestamp(&rec),
			ProducerID:    b.ProducerID(),
			ProducerEpoch: b.ProducerEpoch(),
			Transactional: b.IsTransactional(),
			Key:           rec.Key,
			Value:         rec.Value,
		})
		if err != nil {
			return n, fmt.Errorf("replay at offset %d: %w", b.BaseOffset()+int64(rec.OffsetDelta), err)
		}
	}
	return n, nil
}

// replayControl applies a transaction marker. It ignores other control records, such as leader changes.
func replayControl(state State, b recordbatch.Batch) (n int, err error) {
	for _, err := range b.Records(maxReplayBatchBytes) {
		if err != nil {
			return n, fmt.Errorf("replay at offset %d: %w", b.BaseOffset(), err)
		}
		n++
	}
	if marker, ok := b.TxnMarker(); ok {
		err = state.ReplayEndTransaction(b.ProducerID(), b.ProducerEpoch(), marker.Commit)
	}
	return n, err
}
