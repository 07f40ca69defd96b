package txn

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"kserver/cluster/coordinator"
	"kserver/engine"
	"kserver/protocol"
)

// Dump describes the persistent state of a partition. inMemory adds the state that a restart derives again.
func (c *Coordinator) Dump(partition int32, inMemory bool) string {
	var b strings.Builder
	c.do(partition, func(_ *coordinator.Event, s *shard) {
		for _, id := range slices.Sorted(maps.Keys(s.ids)) {
			e := s.ids[id]
			fmt.Fprintf(&b, "%s %v producer=%d epoch=%d last=%d", id, e.state, e.producerID, e.epoch, e.lastEpoch)
			if e.nextProducerID != noProducerID {
				fmt.Fprintf(&b, " next=%d", e.nextProducerID)
			}
			if e.foreign != nil {
				fmt.Fprintf(&b, " foreign={%v %v}", e.foreign.producer, e.foreign.mayBump)
			}
			if len(e.partitions) > 0 {
				fmt.Fprintf(&b, " partitions=%v", e.partitions)
			}
			if inMemory && len(e.unmarked) > 0 {
				fmt.Fprintf(&b, " unmarked=%v", e.unmarked)
			}
			if inMemory && len(e.waiting) > 0 {
				fmt.Fprintf(&b, " waiting=%d", len(e.waiting))
			}
			b.WriteByte('\n')
		}
	}, func(code protocol.ErrorCode) { fmt.Fprintf(&b, "%v\n", code) })
	return b.String()
}

// StoredID returns the record of a transactional id, as stored with transaction version 2.
func StoredID(id string, state State, producerID, nextID int64, epoch, lastEpoch int16,
	on []engine.TopicPartition, nowMs int64,
) coordinator.Record {
	return record(id, &transaction{
		producerID: producerID, previousProducerID: producerID, nextProducerID: nextID, epoch: epoch, lastEpoch: lastEpoch,
		version: versionBumps, state: state, timeoutMs: 60_000, partitions: on, startMs: nowMs, updateMs: nowMs,
	}, versionBumps)
}
