package compact

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

var benchRecords = flag.Int("compaction.records", 600_000, "records in the log of BenchmarkCompaction")

// updates builds batches of 140 records of about 115 bytes, which fill the Java producer's default
// batch size. key returns the key of the i-th record.
func updates(t testing.TB, records int, codec recordbatch.Codec, key func(i int) int) (all []recordbatch.Batch) {
	const perBatch = 140
	random := rand.New(rand.NewPCG(1, 2))
	for first := 0; first < records; first += perBatch {
		var texts []string
		for i := first; i < min(first+perBatch, records); i++ {
			value := fmt.Sprintf(`{"order":%09d,"status":"shipped","amount":%06d,"currency":"EUR","trace":"%016x"}`,
				i, random.IntN(1e6), random.Uint64())
			texts = append(texts, fmt.Sprintf("user-%08d=%s", key(i), value))
		}
		all = append(all, compressed(t, codec, texts...))
	}
	return all
}

// TestCompactionCost counts the work of a cleaning of 100 batches.
func TestCompactionCost(t *testing.T) {
	const batchCount, records = 100, 100 * 140
	for _, c := range []struct {
		name string
		key  func(i int) int
		// decodedAgain counts the batches that the rewrite decodes.
		decodedAgain, batchesLeft int
		writes                    bool
	}{
		{"distinct keys", func(i int) int { return i }, 0, batchCount, false},
		{"all updated", func(i int) int { return i % (records / 10) }, 0, batchCount / 10, true},
		{"one updated", func(i int) int { return min(i, records-2) }, 1, batchCount, true},
	} {
		for _, codec := range []recordbatch.Codec{recordbatch.CodecNone, recordbatch.CodecSnappy} {
			t.Run(c.name+"/"+codec.String(), func(t *testing.T) {
				l := newLog(t, vfs.NewMem(), "/")
				l.addSegment(updates(t, records, codec, c.key)...)
				before := l.bytes()
				var start, end runtime.MemStats
				runtime.ReadMemStats(&start)
				r := l.compact()
				runtime.ReadMemStats(&end)
				if n := r.HashedKeys; n != records {
					t.Errorf("hashed %d keys of %d records", n, records)
				}
				if n := int(r.DecodedBatches); n != batchCount+c.decodedAgain {
					t.Errorf("decoded %d batches, want %d", n, batchCount+c.decodedAgain)
				}
				if n := r.BytesWritten; (n > 0) != c.writes {
					t.Errorf("wrote %d bytes", n)
				}
				if n := end.Mallocs - start.Mallocs; n > records/5 {
					t.Errorf("%d allocations for %d records", n, records)
				}
				left := l.batches()
				rebuilt := slices.DeleteFunc(slices.Clone(left), func(b recordbatch.Batch) bool { return bytes.Contains(before, b) })
				if len(left) != c.batchesLeft || len(rebuilt) != c.decodedAgain {
					t.Errorf("%d batches are left, %d of them rebuilt", len(left), len(rebuilt))
				}
			})
		}
	}
}

// A cleaning does not write the compacted segments again that lose no record.
func TestCompactionLeavesUnchangedSegments(t *testing.T) {
	l := newLog(t, vfs.NewMem(), "/")
	l.SegmentBytes = 1000
	value := strings.Repeat("x", 600) // one in a segment
	for _, keys := range []string{"abcd", "ef"} {
		for _, key := range keys {
			l.addSegment(batch(t, string(key)+"="+value))
		}
		if r := l.compact(); r.RecordsKept != uint64(l.UpTo) || r.BytesWritten != 0 {
			t.Fatalf("%+v", r)
		}
	}
}

// BenchmarkCompaction compacts a log in the temporary directory. Its keys are updated 12 times on
// average, or are all distinct.
func BenchmarkCompaction(b *testing.B) {
	records := *benchRecords
	random := rand.New(rand.NewPCG(3, 4))
	for _, keys := range []struct {
		name string
		of   func(int) int
	}{{"updated", func(int) int { return random.IntN(records / 12) }}, {"distinct", func(i int) int { return i }}} {
		for _, codec := range []recordbatch.Codec{recordbatch.CodecNone, recordbatch.CodecLZ4, recordbatch.CodecZstd} {
			b.Run(keys.name+"/"+codec.String(), func(b *testing.B) {
				batches := updates(b, records, codec, keys.of)
				var cpu time.Duration
				for b.Loop() {
					b.StopTimer()
					l := newLog(b, vfs.OS, b.TempDir())
					l.addSegment(batches...)
					b.StartTimer()
					cpu -= processCPU()
					l.compact()
					cpu += processCPU()
				}
				b.ReportMetric(float64(cpu)/float64(b.N*records), "cpu-ns/record")
			})
		}
	}
}

func processCPU() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // fails only for invalid arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
