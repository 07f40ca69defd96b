package backup

import (
	"slices"
	"testing"

	"kserver/engine/index"
	"kserver/protocol/recordbatch"
)

// TestCleanedValueSurvivesARestore commits a transaction while a later one stays open, so its marker is not stable.
func TestCleanedValueSurvivesARestore(t *testing.T) {
	old := newWorld(t).newBroker()
	p := old.create(0)
	in := func(id int64) recordbatch.BuilderConfig {
		return recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: id}, Transactional: true}
	}
	old.append(p, batchOf(recordbatch.BuilderConfig{}, []byte("k"), []byte("old")))
	old.append(p, batchOf(in(5), []byte("k"), []byte("new")))
	old.must(p.Log().Seal())
	old.append(p, batchOf(in(6), []byte("other"), []byte("open")))
	marker, _ := recordbatch.NewTxnMarker(0, 5, 0, recordbatch.TxnMarker{Commit: true})
	old.append(p, marker)
	old.must(old.logs.RunCompaction())
	old.clock.Advance(interval)
	old.service.Close()

	b := old.newBroker()
	a, err := LoadSnapshot(t.Context(), b.store, partition)
	b.must(err)
	log := b.create(1000, a.End).Log()
	b.clock.Advance(maxFillBackoff)
	aborted, err := log.AbortedTxns(0, log.LogEndOffset())
	b.must(err)
	var values []string
	b.must(a.Read(t.Context(), b.store, 0, func(batch recordbatch.Batch) error {
		if batch.IsControl() || slices.ContainsFunc(aborted, func(t index.AbortedTxn) bool { return t.ProducerID == batch.ProducerID() }) {
			return nil
		}
		for r := range batch.Records(partBytes) {
			values = append(values, string(r.Value))
		}
		return nil
	}))
	if !slices.Equal(values, []string{"new"}) {
		t.Errorf("the restored partition has the committed values %q, want the new one", values)
	}
}
