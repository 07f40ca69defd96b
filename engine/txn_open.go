package engine

import (
	"maps"
	"slices"
)

// OpenTxns lists the producers with an open transaction, sorted by id. It is very cheap if there are
// none. It does no I/O, and returns nil for a log that is not loaded.
func (l *Log) OpenTxns() (out []ProducerInfo) {
	if !l.Loaded() || l.ensureLoaded() != nil {
		return nil
	}
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(l.producers.open)) {
		out = append(out, l.producers.entries.get(id).info(id))
	}
	return out
}
