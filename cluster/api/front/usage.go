package front

import (
	"maps"
	"slices"
	"sync/atomic"

	"kserver/protocol/operations"
)

// usage implements handlers.Broker.Usage. Each loop reads its own table, so requests need no lock to
// count. done is not called if the server closes first.
func (f *connHandler) usage(done func([]operations.UsageRow)) {
	f.mu.Lock()
	shards := maps.Clone(f.shards) // not empty: the request came through a loop
	f.mu.Unlock()
	rows := make([][]operations.UsageRow, len(shards))
	var finished atomic.Int64
	for i, loop := range slices.Collect(maps.Keys(shards)) {
		loop.Post(func() {
			if table := shards[loop].usage; table != nil {
				rows[i] = table.Rows()
			}
			if finished.Add(1) == int64(len(rows)) {
				f.workers.Do(0, func() { done(slices.Concat(rows...)) })
			}
		})
	}
}
