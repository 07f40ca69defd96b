package engine

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"time"

	"kserver/diskpolicy"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// modelOp is an operation of the model test. Before it calls the engine, it allows in the model what the call
// may do. Afterwards it requires what the call has promised.
type modelOp struct {
	name   string
	weight int
	run    func(w *walk, l *Log, p *modelPartition) error
}

var modelOps = []modelOp{
	{"append", 15, (*walk).appendAsLeader},
	{"produce", 30, func(w *walk, l *Log, p *modelPartition) error {
		return errors.Join(w.appendAsLeader(l, p), w.commit(l, p))
	}},
	{"replicate", 10, (*walk).appendAsFollower},
	{"commit", 10, (*walk).commit},
	{"overlap", 8, (*walk).overlap},
	{"background", 6, func(w *walk, _ *Log, _ *modelPartition) error { return w.elapse(oneOf(w, 0, time.Second)) }},
	{"two minutes", 1, func(w *walk, _ *Log, _ *modelPartition) error { return w.elapse(2 * time.Minute) }},
	{"renew", 1, func(_ *walk, l *Log, _ *modelPartition) error { dirOf(l).Committer.Renew(); return dirOf(l).Offline() }},
	{"checkpoint", 1, func(w *walk, _ *Log, _ *modelPartition) error { return w.m.Checkpoint() }},
	{"configure", 2, (*walk).configure},
	{"seal", 2, func(_ *walk, l *Log, _ *modelPartition) error { return l.Seal() }},
	{"truncate", 3, (*walk).truncate},
	{"truncate fully", 2, (*walk).truncateFully},
	{"delete records", 2, (*walk).deleteRecords},
	{"retention", 2, (*walk).retention},
	{"compact", 2, (*walk).compact},
	{"move", 2, func(w *walk, l *Log, _ *modelPartition) error { return w.m.MoveLog(l, oneOf(w, modelDirs...)) }},
	{"repair", 1, (*walk).repair},
	{"first copy", 1, (*walk).firstCopy},
	{"delete", 3, (*walk).delete},
	{"stop", 1, func(w *walk, _ *Log, _ *modelPartition) error { return w.stop() }},
	{"adopt", 1, (*walk).adopt},
	{"crash", 2, func(w *walk, _ *Log, _ *modelPartition) error { w.fault.CrashAfter(0); return nil }},
}

func (w *walk) pickOp() modelOp {
	total := 0
	for _, op := range modelOps {
		total += op.weight
	}
	for i, n := 0, w.rand.IntN(total); ; i++ {
		if n -= modelOps[i].weight; n < 0 {
			return modelOps[i]
		}
	}
}

// run applies op to a partition, which it creates if needed.
func (w *walk) run(op modelOp, tp TopicPartition) error {
	if w.live[tp] == nil {
		p := &modelPartition{id: w.newID(), cfg: w.logConfig()}
		if old := w.deleted[tp]; old != nil && w.chance(3) { // the replica is assigned to the broker again
			p.id, p.reused = old.id, true
		}
		w.note("  create, reused %v", p.reused)
		w.live[tp] = p
	}
	p := w.live[tp]
	l, ok := w.m.Log(tp)
	if !ok {
		var err error
		if l, err = w.m.Create(tp, p.id, p.cfg); err != nil {
			return err
		}
	}
	if err := l.Load(); err != nil {
		return err
	}
	w.note("  in %s: [%d, %d), %d acknowledged", l.Dir(), l.LogStartOffset(), l.LogEndOffset(), p.acked)
	return op.run(w, l, p)
}

func (w *walk) newID() (id [16]byte) {
	_, _ = seededBytes{w.rand}.Read(id[:]) // never fails
	return id
}

// logConfig draws a flush policy and a segment size.
func (w *walk) logConfig() LogConfig {
	cfg := testLogConfig()
	cfg.Compact, cfg.MinCleanableRatio = true, 0 // reads expect gaps only in compacted logs
	cfg.SegmentBytes = oneOf(w, 400, 2000, 1<<20, 1<<20)
	cfg.FlushMessages = oneOf[int64](w, 1, 1, 1, 5, math.MaxInt64)
	cfg.FlushMs = oneOf[int64](w, 500, math.MaxInt64, math.MaxInt64)
	cfg.FileDeleteDelayMs = oneOf[int64](w, 0, 60_000)
	w.note("  segment.bytes %d, flush.messages %d, flush.ms %d", cfg.SegmentBytes, cfg.FlushMessages, cfg.FlushMs)
	return cfg
}

func (w *walk) configure(l *Log, p *modelPartition) error {
	p.cfg = w.logConfig()
	l.SetConfig(p.cfg)
	return nil
}

// batch builds a batch at an offset, and adds it to the model. Its size is on either side of each journal threshold.
func (w *walk) batch(p *modelPartition, offset int64) recordbatch.Batch {
	pad := w.rand.IntN(100)
	if p.cfg.SegmentBytes >= 1<<20 && w.chance(3) {
		pad = oneOf(w, diskpolicy.MinSoleBytes, diskpolicy.MinSyncBytes, 3*diskpolicy.MinSyncBytes) + oneOf(w, -500, 500)
	}
	var k keyedBatch
	for i := range 1 + w.rand.Int64N(2) {
		w.serial++
		r := modelRecord{offset + i, fmt.Sprint(w.serial), w.chance(3)}
		key := r.value
		if r.superseded {
			key = "shared"
		}
		k.Records, pad = append(k.Records, kv{Key: key, Value: r.value + " " + strings.Repeat("x", pad)}), 0
		p.records = append(p.records, r)
	}
	b := k.Build(w.t)
	b.SetBaseOffset(offset)
	b.SetPartitionLeaderEpoch(p.epoch)
	w.note("  batch %d-%d of %d bytes", offset, b.LastOffset(), len(b))
	return b
}

// appended forgets the records of an append that was rejected. After a crash or a disk error they may be there.
func (w *walk) appended(l *Log, p *modelPartition, err error) error {
	if err != nil && !w.fault.Crashed() && w.offline() == nil {
		p.cut(l.LogEndOffset())
	}
	return err
}

func (w *walk) appendAsLeader(l *Log, p *modelPartition) error {
	p.epoch++
	l.Lead(p.epoch)
	b := w.batch(p, l.LogEndOffset())
	b.SetBaseOffset(0)
	o := AppendOptions{LeaderEpoch: p.epoch}
	if w.chance(2) {
		o.Group = new(CommitGroup)
		defer o.Group.Commit(nil) // a stepped manager has its own event loop
	}
	_, err := l.AppendAsLeader(b, o)
	return w.appended(l, p, err)
}

// follow begins a leader epoch in which the log is a follower.
func (w *walk) follow(l *Log, p *modelPartition) {
	p.epoch++
	l.Follow(p.epoch)
}

// appendAsFollower appends batches with gaps, as from a compacted leader.
func (w *walk) appendAsFollower(l *Log, p *modelPartition) error {
	w.follow(l, p)
	first := w.batch(p, l.LogEndOffset()+oneOf[int64](w, 0, 0, 3))
	var g CommitGroup
	defer g.Commit(nil)
	batches := append(first, w.batch(p, first.NextOffset()+oneOf[int64](w, 0, 0, 3))...)
	_, err := l.AsFollower(p.epoch).Replicate(place.OnLoop, batches, &g)
	if errors.Is(err, ErrWouldBlock) {
		_, err = l.AsFollower(p.epoch).Replicate(place.OnWorker, batches, &g)
	}
	return w.appended(l, p, err)
}

// commit runs the commit rounds, and the keeper only now and then, so that the journal fills up.
func (w *walk) commit(l *Log, _ *modelPartition) error {
	for _, d := range w.m.dirs {
		d.Committer.RunRound()
	}
	if w.m.cfg.JournalBytes > 0 && dirOf(l).Committer.Stats().Journal.Size == 0 {
		w.m.Step()
	}
	return nil
}

// overlap begins a round after each of several appends, and writes their frames in any order.
func (w *walk) overlap(l *Log, p *modelPartition) (err error) {
	w.device.holds = true
	for rounds := 0; err == nil && len(w.device.held) == rounds; rounds++ {
		err = w.appendAsLeader(l, p)
		dirOf(l).Committer.RunRound()
	}
	w.device.release(w.rand)
	return err
}

// elapse runs the background work of a period. Retention then deletes only what the model allows.
func (w *walk) elapse(d time.Duration) error {
	w.clock.Advance(d)
	w.m.Step()
	return nil
}

// offsetIn returns an offset between the local start and the end of the log.
func (w *walk) offsetIn(l *Log) int64 {
	return l.LocalLogStartOffset() + w.rand.Int64N(l.LogEndOffset()-l.LocalLogStartOffset()+1)
}

func (w *walk) truncate(l *Log, p *modelPartition) error {
	w.follow(l, p)
	to := w.offsetIn(l)
	w.note("  to %d", to)
	kept := int64(0) // a batch has at most two records
	for _, r := range p.records {
		if r.offset < to-1 && !r.superseded {
			kept = r.offset + 1
		}
	}
	p.acked, p.minStart = min(p.acked, kept), min(p.minStart, kept)
	if err := l.AsFollower(p.epoch).TruncateTo(to); err != nil {
		return err
	}
	if end := l.LogEndOffset(); end > to || end < kept && end > l.LocalLogStartOffset() {
		w.t.Errorf("a truncation to %d ends the log at %d", to, end)
	}
	p.cut(l.LogEndOffset())
	return nil
}

func (w *walk) truncateFully(l *Log, p *modelPartition) (err error) {
	w.follow(l, p)
	at := l.LogEndOffset() + w.rand.Int64N(10)
	w.note("  at %d", at)
	p.acked, p.minStart, p.maxStart = 0, 0, max(p.maxStart, at)
	if w.chance(2) {
		err = l.AsFollower(p.epoch).TruncateFullyAndStartAt(at)
	} else {
		err = l.AsFollower(p.epoch).RestartAt(at, at/2, nil, nil)
	}
	if err == nil {
		p.records = nil
	}
	return err
}

// commitAll raises the high watermark over the records that meet the flush policy.
func commitAll(l *Log) int64 { return l.UpdateHighWatermark(l.DurableEndOffset()) }

func (w *walk) deleteRecords(l *Log, p *modelPartition) error {
	at := min(w.offsetIn(l), commitAll(l))
	w.note("  below %d", at)
	p.maxStart = max(p.maxStart, at)
	if err := l.SetLogStartOffset(at); err != nil {
		return err
	}
	p.minStart = max(p.minStart, at)
	return nil
}

// retention deletes committed segments, for good or as if they were in tiered storage.
func (w *walk) retention(l *Log, p *modelPartition) error {
	p.maxStart = max(p.maxStart, commitAll(l))
	cfg := p.cfg
	if limit := w.rand.Int64N(l.Size() + 1); w.chance(2) {
		cfg.RetentionBytes = limit
	} else {
		cfg.Tiered, cfg.LocalRetentionMs, cfg.LocalRetentionBytes = true, -1, limit
	}
	l.SetConfig(cfg)
	defer l.SetConfig(p.cfg)
	l.SetUploaded(l.HighWatermark())
	return w.m.RunRetention()
}

func (w *walk) compact(l *Log, _ *modelPartition) error {
	commitAll(l)
	return w.m.RunCompaction()
}

// repair replaces the log with a copy of itself, or gives up halfway.
func (w *walk) repair(l *Log, p *modelPartition) error {
	start := l.LocalLogStartOffset()
	all, err := tryReadAll(l, start)
	if err != nil || len(all) == 0 || len(w.m.Futures()) > 0 {
		return err
	}
	if l, err = w.m.BeginRepair(l, p.id, p.epoch); err == nil {
		w.follow(l, p)
		err = l.AsFollower(p.epoch).TruncateFullyAndStartAt(min(start, recordbatch.Batch(all).BaseOffset()))
	}
	if err == nil {
		_, err = l.AppendAsFollower(all, p.epoch)
	}
	if w.m.Step(); err == nil && w.chance(2) {
		p.minStart = 0
		err = w.m.FinishRepair(l, false)
	} else if oldCopyOf(l) != nil {
		_, undoErr := w.m.UndoRepair(l, false)
		err = errors.Join(err, undoErr)
	}
	if err != nil { // a replica whose repair fails may be offline until the restart
		w.fault.CrashAfter(0)
	}
	return err
}

func (w *walk) firstCopy(l *Log, p *modelPartition) error {
	if w.follow(l, p); w.chance(2) {
		return l.AsFollower(p.epoch).BeginFirstCopy()
	}
	return l.AsFollower(p.epoch).EndFirstCopy()
}

func (w *walk) delete(l *Log, p *modelPartition) error {
	delete(w.live, l.TopicPartition())
	w.deleted[l.TopicPartition()] = p
	return w.m.Delete(l.TopicPartition())
}

// stop shuts the node down cleanly, which makes all records durable.
func (w *walk) stop() error {
	err := errors.Join(w.offline(), w.m.Close())
	if w.m = nil; err != nil {
		w.fault.CrashAfter(0)
		return err
	}
	for _, p := range w.live {
		if len(p.records) > 0 {
			p.acked, p.reused = max(p.acked, p.end()), false
		}
	}
	return nil
}

// adopt replaces the partition with a directory from Kafka, which an operator has moved here. Compaction has
// left gaps between its segments, and no checkpoint lists it.
func (w *walk) adopt(l *Log, p *modelPartition) error {
	tp, dir := l.TopicPartition(), filepath.Join(oneOf(w, modelDirs...), l.TopicPartition().String())
	if err := errors.Join(w.delete(l, p), w.m.Checkpoint(), w.stop()); err != nil {
		return err
	}
	for _, d := range modelDirs { // a full disk may have deferred the deletion
		if err := errors.Join(w.mem.RemoveAll(filepath.Join(d, tp.String())), w.mem.SyncDir(d)); err != nil {
			return err
		}
	}
	p = &modelPartition{id: w.newID(), cfg: w.logConfig()}
	err := errors.Join(w.mem.MkdirAll(dir), ondisk.WriteTopicID(w.mem, dir, p.id))
	for i := range int64(4) {
		b := w.batch(p, 10*i+w.rand.Int64N(3))
		err = errors.Join(err, vfs.WriteFile(w.mem, filepath.Join(dir, ondisk.OffsetFileName(10*i)+".log"), b))
	}
	w.live[tp], p.acked = p, p.end()
	return errors.Join(err, w.mem.SyncAll(dir))
}
