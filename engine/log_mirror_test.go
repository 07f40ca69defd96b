package engine

import (
	"testing"

	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// A mirror begins at its source's offset, and may skip. After a producer reset and a crash, a producer with an earlier
// one's id and sequence is new, and no transaction is open.
func TestSkipsAndProducerReset(t *testing.T) {
	for _, gap := range []int64{5, 1<<31 - 1, 1 << 31, 1 << 40} {
		mem := vfs.NewMem()
		m := openManager(t, Config{FS: mem})
		l, open := create(t, m, testTP, testLogConfig()), batchSpec{records: 1, pid: 7, txn: true}.build(t)
		open.SetBaseOffset(gap)
		for _, b := range []recordbatch.Batch{open, recordbatch.NewProducerReset(2 * gap)} {
			_, err := l.AppendAsFollower(b, 0)
			must(t, err)
		}
		waitDurable(t, l, 2*gap+1)
		for seed := range uint64(4) {
			again := create(t, openManager(t, Config{FS: mem.Crash(seed), Stepped: true}), testTP, testLogConfig())
			info := appendBatch(t, again, batchSpec{records: 1, pid: 7})
			if info.Duplicate || info.FirstOffset != 2*gap+1 || len(again.OpenTxns()) > 0 {
				t.Errorf("gap %d, seed %d: %+v, open: %v", gap, seed, info, again.OpenTxns())
			}
		}
		must(t, m.Close())
	}
}
