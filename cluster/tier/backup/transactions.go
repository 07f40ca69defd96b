package backup

import (
	"bytes"
	"math"
	"slices"

	"kserver/cluster/tier/manifest"
	"kserver/engine/index"
	"kserver/engine/objstore"
	"kserver/engine/producer"
)

// abortOpen notes in the manifest of a partition that this broker restores that the transactions that are open at
// its end are aborted. They may have been committed later, but the rest of their records is lost. The leader then
// writes the markers. abortOpen returns the index of the last segment, if there is one.
func (s *Service) abortOpen(m *manifest.Manifest, version string) (*manifest.Index, error) {
	last, ok := m.Last()
	if !ok {
		return nil, nil
	}
	x, err := manifest.LoadIndex(s.ctx, s.cfg.Store, m.Partition, last)
	if err != nil || s.cfg.Image().Rehearsal() { // the transactions go on in the cluster that owns the manifest
		return x, err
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
	if len(m.Aborted) == before || version == "" { // the leader that rebuilds a lost manifest finds them by their markers
		return x, nil
	}
	m.Sequence++
	b := m.Encode()
	_, err = s.cfg.Store.Put(s.ctx, m.Partition.ManifestKey(), bytes.NewReader(b), int64(len(b)), objstore.Condition{Version: version})
	return x, err
}
