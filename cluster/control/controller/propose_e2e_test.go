//go:build e2e

package controller

import (
	"testing"

	"kserver/cluster/metadata"
)

// TestOwnChangeTakesSeveralBatches fences a broker whose partition changes exceed the bytes of a batch.
func TestOwnChangeTakesSeveralBatches(t *testing.T) {
	_, records := wideCluster(300, 7000, 300)
	s := newStepped(t, testConfig(), records...)
	next := s.draft.Version + 1
	s.Unreachable(0, 0)
	s.decide(nil)
	if len(s.batches) < 2 || s.resigned > 0 || leads(s.draft, 0) {
		t.Fatalf("%d batches, resigned %d times", len(s.batches), s.resigned)
	}
	for _, b := range s.batches {
		if len(b) > metadata.MaxBatchBytes || b.BaseOffset() != next || b.PartitionLeaderEpoch() != 1 {
			t.Errorf("batch of %d bytes at offset %d in epoch %d, want offset %d", len(b), b.BaseOffset(), b.PartitionLeaderEpoch(), next)
		}
		next = b.NextOffset()
	}
}
