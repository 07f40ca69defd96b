package cleaner_test

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	. "kserver/engine"
	"kserver/engine/index"
	"kserver/engine/internal/compact"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
	"kserver/internal/testkit/sweep"
	"kserver/protocol/recordbatch"
)

var compactionSeeds = flag.Int("compaction.seeds", 0, "seeds of the compaction model test (default 4, or 60 in a full sweep)")

// modelBatch is a batch a model appended.
type modelBatch struct {
	base           int64
	records        []kv // empty for a marker
	pid            int64
	seq            int32
	txn            bool
	marker, commit bool
}

// compactionModel predicts what a reader of a keyed log sees, regardless of compaction.
type compactionModel struct{ batches []modelBatch }

// upTo is the model of a log that ends at end.
func (m compactionModel) upTo(end int64) compactionModel {
	i := slices.IndexFunc(m.batches, func(b modelBatch) bool { return b.base >= end })
	if i < 0 {
		i = len(m.batches)
	}
	return compactionModel{m.batches[:i:i]}
}

// stable returns the last stable offset, and for each batch whether it was aborted.
func (m compactionModel) stable(end int64) (lso int64, aborted map[int64]bool) {
	open := map[int64][]int64{}
	aborted = map[int64]bool{}
	for _, b := range m.batches {
		switch {
		case b.marker:
			for _, base := range open[b.pid] {
				aborted[base] = !b.commit
			}
			delete(open, b.pid)
		case b.txn:
			open[b.pid] = append(open[b.pid], b.base)
		}
	}
	lso = end
	for _, bases := range open {
		lso = min(lso, bases[0])
	}
	return lso, aborted
}

// state is the newest committed value of each key among the offsets from start up to lso.
func (m compactionModel) state(start, lso int64) map[string]string {
	_, aborted := m.stable(lso)
	state := map[string]string{}
	for _, b := range m.batches {
		for i, r := range b.records {
			if at := b.base + int64(i); at < start || at >= lso || aborted[b.base] {
				continue
			}
			if state[r.Key] = r.Value; r.Tombstone {
				delete(state, r.Key)
			}
		}
	}
	return state
}

// sequences is the last sequence of each producer whose last batch is not below start.
func (m compactionModel) sequences(start int64) map[int64]int32 {
	seqs := map[int64]int32{}
	for _, b := range m.batches {
		if b.pid != 0 && !b.marker && b.base >= start {
			seqs[b.pid] = b.seq + int32(len(b.records)) - 1
		}
	}
	return seqs
}

// storedRecord is a record found in a log.
type storedRecord struct {
	offset int64
	kv
	txn     bool
	aborted bool
}

// readCommitted reads a log as a read_committed consumer does: the index gives the start of each
// aborted transaction, and its marker gives the end. It also returns all records below the log end
// offset.
func readCommitted(l *Log) (state map[string]string, all []storedRecord, err error) {
	start, lso := l.LogStartOffset(), l.LastStableOffset()
	raw, err := tryReadAll(l, start)
	if err != nil {
		return nil, nil, err
	}
	txns, err := l.AbortedTxns(start, lso)
	if err != nil {
		return nil, nil, err
	}
	slices.SortFunc(txns, func(a, b index.AbortedTxn) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	state = map[string]string{}
	running := map[int64]bool{}
	next := int64(-1)
	for len(raw) > 0 {
		b, rest, err := recordbatch.Next(raw)
		if err == nil {
			err = b.CheckCRC()
		}
		if err == nil && b.BaseOffset() < next {
			err = fmt.Errorf("batch at %d behind %d", b.BaseOffset(), next)
		}
		if err != nil {
			return nil, nil, err
		}
		raw, next = rest, b.NextOffset()
		for len(txns) > 0 && txns[0].FirstOffset <= b.LastOffset() {
			running[txns[0].ProducerID] = true
			txns = txns[1:]
		}
		if b.IsControl() {
			if m, ok := b.TxnMarker(); ok && !m.Commit {
				delete(running, b.ProducerID())
			}
			continue
		}
		for r, err := range b.Records(0) {
			if err != nil {
				return nil, nil, err
			}
			at := b.BaseOffset() + int64(r.OffsetDelta)
			s := storedRecord{
				offset: at, txn: b.IsTransactional(), aborted: b.IsTransactional() && running[b.ProducerID()],
				kv: kv{Key: string(r.Key), Value: string(r.Value), Tombstone: r.Value == nil, TS: b.Timestamp(&r)},
			}
			all = append(all, s)
			if at < start || at >= lso || s.aborted {
				continue
			}
			if state[s.Key] = s.Value; s.Tombstone {
				delete(state, s.Key)
			}
		}
	}
	return state, all, nil
}

// check compares a log with the model of its batches.
func (m compactionModel) check(l *Log) ([]storedRecord, error) {
	start, end := l.LogStartOffset(), l.LogEndOffset()
	l.UpdateHighWatermark(end)
	known := map[int64]kv{}
	for _, b := range m.batches {
		for i, r := range b.records {
			known[b.base+int64(i)] = r
		}
	}
	got, all, err := readCommitted(l)
	if err != nil {
		return nil, err
	}
	for _, r := range all {
		if want, ok := known[r.offset]; !ok || want != r.kv {
			return nil, fmt.Errorf("record at %d is %+v, was %+v", r.offset, r.kv, want)
		}
	}
	lso, _ := m.stable(end)
	if l.LastStableOffset() != lso && start == 0 { // a transaction that began below the log start may be forgotten
		return nil, fmt.Errorf("last stable offset %d, want %d", l.LastStableOffset(), lso)
	}
	lso = l.LastStableOffset()
	if want := m.state(start, lso); !maps.Equal(got, want) {
		return nil, fmt.Errorf("start %d end %d stable %d: read %v, want %v", start, end, lso, got, want)
	}
	seqs := m.sequences(start)
	for _, p := range l.Producers() {
		if want, ok := seqs[p.ProducerID]; ok && p.LastSequence != want {
			return nil, fmt.Errorf("producer %d has sequence %d, want %d", p.ProducerID, p.LastSequence, want)
		}
		delete(seqs, p.ProducerID)
	}
	for id, seq := range seqs {
		return nil, fmt.Errorf("producer %d with sequence %d was forgotten", id, seq)
	}
	return all, nil
}

// compactionWorld runs random operations on one log.
type compactionWorld struct {
	t     *testing.T
	rand  *rand.Rand
	mem   *vfs.Mem
	clock *manualClock
	cfg   LogConfig
	m     *LogManager
	l     *Log
	compactionModel
	seqs map[int64]int32
	open map[int64]bool
	// kept holds the time until which each tombstone must remain, unless a newer record of its key was compacted.
	kept map[int64]int64
	log  []string // the operations so far
}

func (w *compactionWorld) note(format string, args ...any) {
	w.log = append(w.log, fmt.Sprintf(format, args...))
}

func (w *compactionWorld) fail(format string, args ...any) {
	w.t.Helper()
	w.t.Fatalf("%s\nafter %v\n%s", fmt.Sprintf(format, args...), w.log, dump(w.t, w.l))
}

func (w *compactionWorld) openLog() {
	w.mem.SetClock(w.clock.Now)
	w.m = openManager(w.t, Config{FS: w.mem, Clock: w.clock, Cleaner: CleanerConfig{
		Disabled: true, DedupeBufferBytes: int64(3+w.rand.IntN(60)) * compact.BytesPerKey, IOBufferBytes: 1 + w.rand.IntN(20000),
	}})
	w.l = create(w.t, w.m, testTP, w.cfg)
	w.l.UpdateHighWatermark(w.l.LogEndOffset())
	w.adoptSequences()
}

// adoptSequences takes the sequences of producers whose batches are below the log start offset from
// the log's producer state.
func (w *compactionWorld) adoptSequences() {
	known := w.sequences(w.l.LogStartOffset())
	for id := range w.seqs {
		if _, ok := known[id]; !ok {
			w.seqs[id] = 0
		}
	}
	for _, p := range w.l.Producers() {
		if _, ok := known[p.ProducerID]; !ok {
			w.seqs[p.ProducerID] = p.LastSequence + 1
		}
	}
}

func (w *compactionWorld) appendBatch() {
	k := keyedBatch{Codec: recordbatch.Codec(w.rand.IntN(5))}
	switch w.rand.IntN(4) {
	case 0: // a transaction
		k.PID, k.Txn = 1+w.rand.Int64N(3), true
	case 1: // an idempotent producer
		k.PID = 10 + w.rand.Int64N(3)
	}
	now := w.clock.Now().UnixMilli()
	for range 1 + w.rand.IntN(5) {
		key, value := fmt.Sprintf("k%d", w.rand.IntN(12)), fmt.Sprintf("%d/%d", w.l.LogEndOffset(), w.rand.IntN(1000))
		r := kv{Key: key, Value: value, TS: now - w.rand.Int64N(5000)}
		if w.rand.IntN(4) == 0 {
			r.Value, r.Tombstone = "", true
		}
		k.Records = append(k.Records, r)
	}
	if k.PID != 0 {
		k.Seq = w.seqs[k.PID]
		w.seqs[k.PID] += int32(len(k.Records))
		w.open[k.PID] = w.open[k.PID] || k.Txn
	}
	info := appendKeyed(w.t, w.l, k)
	w.batches = append(w.batches, modelBatch{base: info.FirstOffset, records: k.Records, pid: k.PID, seq: k.Seq, txn: k.Txn})
}

func (w *compactionWorld) endTxn() {
	for pid := int64(1); pid <= 3; pid++ {
		if w.open[pid] && w.rand.IntN(2) == 0 {
			commit := w.rand.IntN(2) == 0
			info := appendMarker(w.t, w.l, txnMarker(w.t, pid, 0, commit, w.clock.Now().UnixMilli()))
			w.batches = append(w.batches, modelBatch{base: info.FirstOffset, pid: pid, marker: true, commit: commit})
			w.note("end(%d,%v)", pid, commit)
			delete(w.open, pid)
		}
	}
}

func (w *compactionWorld) restart(clean bool) {
	waitDurable(w.t, w.l, w.l.LogEndOffset())
	old := w.m
	if !clean {
		w.mem = w.mem.Crash(w.rand.Uint64())
	}
	if err := old.Close(); err != nil {
		w.t.Fatal(err)
	}
	w.openLog()
}

// truncate removes the records above the high watermark, as a follower does.
func (w *compactionWorld) truncate() {
	hw, end := w.l.HighWatermark(), w.l.LogEndOffset()
	if hw == end {
		return
	}
	waitDurable(w.t, w.l, end)
	if err := w.l.TruncateTo(hw + w.rand.Int64N(end-hw)); err != nil {
		w.t.Fatal(err)
	}
	w.compactionModel = w.upTo(w.l.LogEndOffset())
	w.seqs, w.open = map[int64]int32{}, map[int64]bool{}
	for id, seq := range w.sequences(0) {
		w.seqs[id] = seq + 1
	}
	w.adoptSequences()
	for _, b := range w.batches {
		w.open[b.pid] = b.txn && !b.marker
	}
	maps.DeleteFunc(w.kept, func(at, _ int64) bool { return at >= w.l.LogEndOffset() })
}

func (w *compactionWorld) compact() {
	now := w.clock.Now().UnixMilli()
	for _, b := range w.batches {
		for i, r := range b.records {
			if at := b.base + int64(i); r.Tombstone {
				until := now + w.cfg.DeleteRetentionMs // if this round is its first compaction
				if earlier, ok := w.kept[at]; ok {
					until = min(until, earlier)
				}
				w.kept[at] = until
			}
		}
	}
	compactNow(w.t, w.m)
}

// verify compares what is in the log with the model.
func (w *compactionWorld) verify() {
	all, err := w.check(w.l)
	if err != nil {
		w.fail("%v", err)
	}
	cleaned := homeOf(w.l).CleanedTo(testTP)
	here := map[int64]bool{}
	newest := map[string]int64{}
	for _, r := range all {
		here[r.offset] = true
		if r.offset >= cleaned || r.offset < w.l.LogStartOffset() {
			continue
		}
		if at, ok := newest[r.Key]; ok {
			w.fail("key %s is at %d and %d, cleaned to %d", r.Key, at, r.offset, cleaned)
		}
		if r.aborted {
			w.fail("aborted record at %d, cleaned to %d", r.offset, cleaned)
		}
		newest[r.Key] = r.offset
	}
	w.verifyTombstones(here, cleaned)
	w.verifySearch(all)
	segments := segmentsOf(w.l)
	for i, s := range segments[:len(segments)-1] {
		end, _, err := s.Contiguous()
		if err != nil || end != segments[i+1].Base {
			w.fail("segment %d ends at %d, the next begins at %d: %v", s.Base, end, segments[i+1].Base, err)
		}
	}
}

// verifyTombstones checks that a tombstone that is the last record of its key is not removed too early.
func (w *compactionWorld) verifyTombstones(here map[int64]bool, cleaned int64) {
	_, aborted := w.stable(w.l.LogEndOffset())
	last := map[string]int64{}
	for _, b := range w.batches {
		for i, r := range b.records {
			if at := b.base + int64(i); !aborted[b.base] && at < cleaned {
				last[r.Key] = at
			}
		}
	}
	now := w.clock.Now().UnixMilli()
	for key, at := range last {
		if until := w.kept[at]; until > now && at >= w.l.LogStartOffset() && !here[at] {
			w.fail("tombstone of %s at %d is gone at %d, before %d", key, at, now, until)
		}
	}
}

// verifySearch checks that reads and timestamp lookups agree with a full scan.
func (w *compactionWorld) verifySearch(all []storedRecord) {
	start, end := w.l.LogStartOffset(), w.l.LogEndOffset()
	if start == end {
		return
	}
	from := start + w.rand.Int64N(end-start)
	info, err := w.l.Read(from, 1, end, true)
	if err != nil || info.Range == nil {
		w.fail("read of %d: %+v, %v", from, info, err)
	}
	b, err := readRange(info.Range)
	info.Range.Release()
	if err != nil || recordbatch.Batch(b).LastOffset() < from {
		w.fail("read of %d: %v", from, err)
	}
	w.verifyConsumer(from, end)
	ts := w.clock.Now().UnixMilli() - w.rand.Int64N(200_000)
	want := int64(-1)
	for _, r := range all {
		if r.offset >= start && r.TS >= ts && want < 0 {
			want = r.offset
		}
	}
	offset, _, _, _, err := w.l.OffsetForTimestamp(ts, end)
	if err != nil || offset != want && !w.control(offset, want) {
		w.fail("offset for %d is %d, want %d: %v", ts, offset, want, err)
	}
}

// verifyConsumer checks that a consumer gets the first batch with records, or else the last batch.
func (w *compactionWorld) verifyConsumer(from, end int64) {
	got, err := readFirst(w.l, from, end, place.OnWorker)
	if err != nil {
		w.fail("read of the records at %d: %v", from, err)
	}
	for _, b := range batches(w.t, readAll(w.t, w.l, from)) {
		if b.NextOffset() < end && ondisk.WithoutRecords(b) {
			continue
		}
		if got.BaseOffset() != b.BaseOffset() {
			w.fail("a consumer at %d gets the batch at %d, want %d", from, got.BaseOffset(), b.BaseOffset())
		}
		return
	}
}

// control reports whether offset is a marker before want. Timestamp lookups find markers too.
func (w *compactionWorld) control(offset, want int64) bool {
	return slices.ContainsFunc(w.batches, func(b modelBatch) bool { return b.marker && b.base == offset }) && (want < 0 || offset < want)
}

func (w *compactionWorld) step() {
	switch n := w.rand.IntN(100); {
	case n < 55:
		w.appendBatch()
		w.note("append")
	case n < 67:
		w.endTxn()
	case n < 73:
		settle(w.t, w.l)
		w.note("settle")
	case n < 78:
		d := time.Duration(w.rand.IntN(60)) * time.Second
		w.clock.Advance(d)
		w.note("clock %v", d)
	case n < 80:
		rollNow(w.t, w.l)
		w.note("roll")
	case n < 92:
		settle(w.t, w.l)
		w.note("compact")
		w.compact()
		w.verify()
	case n < 94:
		clean := w.rand.IntN(2) == 0
		w.note("restart %v", clean)
		w.restart(clean)
		w.verify()
	case n < 95:
		w.note("truncate")
		w.truncate()
	case n < 96:
		settle(w.t, w.l)
		at := w.l.LogStartOffset() + (w.l.HighWatermark()-w.l.LogStartOffset())/4
		w.note("start %d", at)
		if err := w.l.SetLogStartOffset(at); err != nil {
			w.t.Fatal(err)
		}
		if err := w.m.RunRetention(); err != nil {
			w.t.Fatal(err)
		}
	case n < 98:
		w.note("checkpoint")
		if err := w.m.Checkpoint(); err != nil {
			w.t.Fatal(err)
		}
	default:
		w.cfg.DeleteRetentionMs = w.rand.Int64N(100_000)
		w.cfg.MinCompactionLagMs = w.rand.Int64N(2) * 20_000
		w.cfg.SegmentBytes = 600 + w.rand.IntN(4000)
		w.cfg.MinCleanableRatio = float64(w.rand.IntN(2)) * 0.3
		w.l.SetConfig(w.cfg)
		w.note("config")
	}
}

// TestCompactionModel checks that random histories of keys, tombstones, transactions, codecs, restarts
// and crashes read the same as without compaction. Use -compaction.seeds=1000 for a long run.
func TestCompactionModel(t *testing.T) {
	t.Parallel()
	for seed := range uint64(cmp.Or(*compactionSeeds, sweep.Pick(4, 60))) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			w := &compactionWorld{
				t: t, rand: rand.New(rand.NewPCG(seed, 7)), mem: vfs.NewMem(), clock: newManualClock(),
				seqs: map[int64]int32{}, open: map[int64]bool{}, kept: map[int64]int64{}, cfg: compactedConfig(),
			}
			w.cfg.DeleteRetentionMs = 50_000
			w.openLog()
			for range 250 {
				w.step()
			}
			settle(t, w.l)
			w.compact()
			w.verify()
			w.restart(false)
			w.verify()
			if err := w.m.Close(); err != nil {
				t.Fatal(err)
			}
		})
	}
}
