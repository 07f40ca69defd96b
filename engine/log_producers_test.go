package engine

import (
	"errors"
	"testing"
)

// TestSequenceAfterFailedVerification: the coordinator is away when the first batch of a transaction arrives, and
// back for the second. If the log took the second, it could never take the first.
func TestSequenceAfterFailedVerification(t *testing.T) {
	_, _, m, l := faultLog(t)
	defer m.Close()
	produce := func(spec batchSpec, verified bool) error {
		spec.pid, spec.txn = 7, true
		b := spec.build(t)
		guard, err := l.GuardTxn(b)
		if err == nil && verified {
			_, err = l.AppendAsLeader(b, AppendOptions{ProduceVersion: 11, CheckTxn: true, TxnGuard: guard})
		}
		return err
	}
	for i, step := range []struct {
		batchSpec
		verified bool
		want     error
	}{
		{batchSpec{seq: 5}, false, nil},
		{batchSpec{seq: 4}, false, nil},
		{batchSpec{seq: 5}, true, ErrOutOfOrderSequence},
		{batchSpec{epoch: 1, seq: 0}, false, nil},
		{batchSpec{epoch: 1, seq: 1}, true, ErrOutOfOrderSequence},
		{batchSpec{epoch: 1, seq: 0}, true, nil},
		{batchSpec{epoch: 1, seq: 1}, true, nil},
	} {
		if err := produce(step.batchSpec, step.verified); !errors.Is(err, step.want) {
			t.Fatalf("step %d: %v, want %v", i, err, step.want)
		}
	}
}
