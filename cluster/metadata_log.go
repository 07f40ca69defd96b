package cluster

import (
	"context"
	"math"

	"kserver/engine"
)

// metadataLog adapts the engine log of __cluster_metadata-0 to quorum.Log.
type metadataLog struct{ log *engine.Log }

// Start implements quorum.Log.
func (m metadataLog) Start() int64 { return m.log.LogStartOffset() }

// Size implements quorum.Log.
func (m metadataLog) Size() int64 { return m.log.Size() }

// DropBefore implements quorum.Log.
func (m metadataLog) DropBefore(offset int64) error {
	m.log.UpdateHighWatermark(offset)
	return m.log.SetLogStartOffset(offset)
}

// BeginAnew implements quorum.Log.
func (m metadataLog) BeginAnew(offset int64) error { return m.log.BeginAnew(offset) }

// End implements quorum.Log.
func (m metadataLog) End() int64 { return m.log.LogEndOffset() }

// Append implements quorum.Log.
func (m metadataLog) Append(batches []byte) error {
	info, err := m.log.AppendAsFollower(batches, math.MaxInt32)
	if err != nil {
		return err
	}
	return m.log.WaitDurable(context.Background(), info.LastOffset+1)
}

// Truncate implements quorum.Log.
func (m metadataLog) Truncate(offset int64) error { return m.log.TruncateTo(offset) }

// Read implements quorum.Log.
func (m metadataLog) Read(offset int64, maxBytes int) ([]byte, error) {
	return m.log.ReadBatches(offset, maxBytes)
}
