package engine

import (
	"errors"
	"testing"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// A crash can undo the deletion of old records after their epochs have left the file.
func TestRecordsThatReturnKeepTheirEpoch(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, Config{FS: mem, Stepped: true})
	l := create(t, m, testTP, testLogConfig())
	for _, epoch := range []int32{2, 6} {
		_, err := l.AppendAsLeader(one("key", "value").Build(t), AppendOptions{LeaderEpoch: epoch})
		must(t, err)
	}
	must(t, m.Close())
	must(t, vfs.WriteFile(mem, "/data/t-0/leader-epoch-checkpoint", []byte("0\n1\n6 1\n")))
	l = create(t, openManager(t, Config{FS: mem, Stepped: true}), testTP, testLogConfig())
	if must(t, l.Load()); l.EpochForOffset(0) != 2 || l.EpochForOffset(1) != 6 {
		t.Errorf("the epochs are %d and %d, want 2 and 6", l.EpochForOffset(0), l.EpochForOffset(1))
	}
}

// A crash during a truncation can leave a compacted segment as the last one. Its batch at the recovery point may be gone.
func TestRecoveryPointInACompactedSegment(t *testing.T) {
	for cleaned, wantCorrupt := range map[int64]bool{4: false, 0: true} {
		mem := vfs.NewMem()
		m := openManager(t, Config{FS: mem, Stepped: true})
		l := create(t, m, testTP, testLogConfig())
		for range 3 {
			appendBatch(t, l, batchSpec{})
		}
		settle(t, l)
		must(t, dirOf(l).Amend([]TopicPartition{testTP}, func(_ TopicPartition, o *ondisk.LogOffsets) {
			o.RecoveryPoint, o.Cleaned = 3, cleaned
		}))
		disk := mem.Kill()
		flipBits(t, disk, "/data/t-0/"+ondisk.OffsetFileName(0)+".log", l.Size()/3*2+7, 1) // the offsets are now 0, 1 and 3
		l, err := openManager(t, Config{FS: disk, Stepped: true}).Reopen(testTP, testTID, testLogConfig())
		if err == nil {
			err = l.Load()
		}
		if errors.Is(err, ErrCorrupt) != wantCorrupt {
			t.Errorf("compacted up to offset %d: %v", cleaned, err)
		}
	}
}
