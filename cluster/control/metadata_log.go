package control

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"

	"kserver/cluster/control/quorum"
	"kserver/engine"
	"kserver/protocol/recordbatch"
)

// metadataLog adapts the engine log of __cluster_metadata-0 to quorum.Log. Its operations wait for
// a shortage of file descriptors to pass.
type metadataLog struct {
	log *engine.Log
	p   *Plane
}

// Start implements quorum.Log.
func (m metadataLog) Start() int64 { return m.log.LogStartOffset() }

// Size implements quorum.Log.
func (m metadataLog) Size() int64 { return m.log.Size() }

// DropBefore implements quorum.Log.
func (m metadataLog) DropBefore(offset int64) error {
	m.log.UpdateHighWatermark(offset)
	return m.p.outlast(func() error { return m.log.SetLogStartOffset(offset) })
}

// TruncateFullyAndStartAt implements quorum.Log.
func (m metadataLog) TruncateFullyAndStartAt(offset int64) error {
	return m.p.outlast(func() error { return m.log.TruncateFullyAndStartAt(offset) })
}

// End implements quorum.Log.
func (m metadataLog) End() int64 { return m.log.LogEndOffset() }

// Append implements quorum.Log.
func (m metadataLog) Append(batches []byte) error {
	info, err := m.append(batches, math.MaxInt32)
	if err != nil {
		return err
	}
	return m.log.WaitDurable(context.Background(), info.LastOffset+1)
}

func (m metadataLog) append(batches []byte, epoch int32) (engine.AppendInfo, error) {
	return outlastFor(m.p, func() (engine.AppendInfo, error) { return m.log.AppendAsFollower(batches, epoch) })
}

// Truncate implements quorum.Log.
func (m metadataLog) Truncate(offset int64) error {
	return m.p.outlast(func() error { return m.log.TruncateTo(offset) })
}

// Read implements quorum.Log.
func (m metadataLog) Read(offset int64, maxBytes int) ([]byte, error) {
	return outlastFor(m.p, func() ([]byte, error) { return m.readIntact(offset, maxBytes) })
}

// readIntact reads the batches from offset up to the first damaged one, so that no node applies or receives
// damaged metadata. It returns engine.ErrCorrupt if that is the batch at offset.
func (m metadataLog) readIntact(offset int64, maxBytes int) ([]byte, error) {
	b, err := m.log.ReadBatches(offset, maxBytes)
	if err == nil {
		if b, _ = intactPrefix(b, offset); len(b) == 0 {
			err = fmt.Errorf("%w: %s: the batch at offset %d is damaged", engine.ErrCorrupt, metadataLogDir(m.log), offset)
		}
	}
	if errors.Is(err, engine.ErrCorrupt) {
		m.p.dropDamaged(offset, err)
	}
	return b, err
}

// intactPrefix returns the leading batches of b that have valid checksums and consecutive offsets, and the offset
// after them. The first must contain offset.
func intactPrefix(b []byte, offset int64) (_ []byte, next int64) {
	size := 0
	for {
		batch, _, err := recordbatch.Next(b[size:])
		if err != nil || batch.CheckCRC() != nil || batch.BaseOffset() > offset || batch.LastOffset() < offset ||
			size > 0 && batch.BaseOffset() != offset {
			return b[:size], offset
		}
		size, offset = size+len(batch), batch.NextOffset()
	}
}

// verify reads the whole log, and returns engine.ErrCorrupt if it is damaged.
func (m metadataLog) verify() error {
	for offset := m.Start(); offset < m.End(); {
		b, err := m.Read(offset, 1<<20)
		if err != nil {
			return err
		}
		_, offset = intactPrefix(b, offset)
	}
	return nil
}

// observedLog adapts the engine log of __cluster_metadata-0 to observer.Log.
type observedLog struct{ metadataLog }

// Append implements observer.Log. It does not wait for a flush, because the controllers have the records.
func (m observedLog) Append(batches []byte, epoch int32) error {
	_, err := m.append(batches, epoch)
	return err
}

// DropBefore implements observer.Log. The log start offset must not move past the durable end offset.
func (m observedLog) DropBefore(offset int64) error {
	if err := m.log.WaitDurable(context.Background(), offset); err != nil {
		return err
	}
	return m.metadataLog.DropBefore(offset)
}

// LatestEpoch implements observer.Log.
func (m observedLog) LatestEpoch() int32 { return m.log.LatestEpoch() }

// EndOffsetForEpoch implements observer.Log.
func (m observedLog) EndOffsetForEpoch(epoch int32) (found int32, end int64) {
	return m.log.EndOffsetForEpoch(epoch, -1)
}

// servedLog is the log that observers fetch from.
type servedLog struct{ observedLog }

// Read implements observer.Log. It runs on an event loop, so it does not wait: the observer retries.
func (m servedLog) Read(offset int64, maxBytes int) ([]byte, error) {
	return m.readIntact(offset, maxBytes)
}

// metadataLogDir returns the directory that holds the metadata log and its snapshots.
func metadataLogDir(log *engine.Log) string {
	return filepath.Join(log.Dir(), log.TopicPartition().String())
}

// quorumPath returns the path of the quorum state file, which stores this node's vote beside the
// metadata log.
func quorumPath(log *engine.Log) string { return filepath.Join(log.Dir(), quorum.StateFile) }
