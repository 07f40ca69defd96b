package backup

import (
	"bytes"
	"context"
	"math"
	"slices"

	"kserver/cluster/tier/manifest"
	"kserver/engine/index"
	"kserver/engine/objstore"
	"kserver/engine/producer"
)

// AbortOpen notes in a partition's manifest that the transactions that are open at its end are aborted.
// They may have been committed later, but the rest of their records is lost. The partition must have no
// leader. Its next leader writes the markers.
func AbortOpen(ctx context.Context, store objstore.Store, p manifest.Partition) error {
	m, version, err := manifest.Load(ctx, store, p)
	if err != nil {
		return err
	}
	_, err = abortOpen(ctx, store, m, version)
	return err
}

// abortOpen is AbortOpen for a manifest that was read. It returns the index of the last segment, if there is one.
func abortOpen(ctx context.Context, store objstore.Store, m *manifest.Manifest, version string) (*manifest.Index, error) {
	last, ok := m.Last()
	if !ok {
		return nil, nil
	}
	x, err := manifest.LoadIndex(ctx, store, m.Partition, last)
	if err != nil {
		return nil, err
	}
	producers := producer.NewState(math.MaxInt32)
	if err := producers.Restore(x.Producers, last.End); err != nil {
		return nil, err
	}
	m.Aborted = slices.DeleteFunc(m.Aborted, func(t index.AbortedTxn) bool { return t.LastOffset < m.Start })
	before := len(m.Aborted)
	for _, open := range producers.OpenTxns() {
		t := index.AbortedTxn{ProducerID: open.ProducerID, FirstOffset: open.CurrentTxnStartOffset, LastOffset: last.End - 1}
		listed := func(o index.AbortedTxn) bool { return o.ProducerID == t.ProducerID && o.FirstOffset == t.FirstOffset }
		if !slices.ContainsFunc(x.Aborted, listed) && !slices.ContainsFunc(m.Aborted, listed) {
			m.Aborted = append(m.Aborted, t)
		}
	}
	if len(m.Aborted) == before {
		return x, nil
	}
	m.Sequence++
	b := m.Encode()
	_, err = store.Put(ctx, m.Partition.ManifestKey(), bytes.NewReader(b), int64(len(b)), objstore.Condition{Version: version})
	return x, err
}
