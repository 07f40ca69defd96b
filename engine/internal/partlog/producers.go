package partlog

import (
	"errors"
	"slices"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/internal/segment"
	"kserver/engine/producer"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// SetForeign says which producer ids in the log may be another cluster's. A producer that has such an id here is a new one.
// It is not stored, and does not load the log.
func (l *Log) SetForeign(f producer.Foreign) { l.tier.ensure().foreign.Store(&f) }

// Producers lists the producers known to the log, in no order.
func (l *Log) Producers() []producer.Info {
	if l.awaitLoaded() != nil {
		return nil
	}
	l.appendMu.LockFast(place.OnWorker)
	defer l.appendMu.Unlock()
	return l.tier.withoutForeign(l.producers).All()
}

// OpenTxns lists the producers with an open transaction, sorted by id. It is very cheap if there are
// none. It does no I/O, and returns nil for a log that is not loaded.
func (l *Log) OpenTxns() []producer.Info {
	if !l.Loaded() || l.awaitLoaded() != nil {
		return nil
	}
	l.appendMu.LockFast(place.OnWorker)
	defer l.appendMu.Unlock()
	return l.producers.OpenTxns()
}

// FirstOpenTxnOffset returns the first offset of the oldest open transaction, or math.MaxInt64 if there is
// none. Unlike OpenTxns it does not take the append lock, so listeners and event loops may call it.
func (l *Log) FirstOpenTxnOffset() int64 {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.unstable.open
}

// rebuildProducers loads the newest valid snapshot and replays the batches after it. start
// is the local log start offset. appendMu is held.
func (l *Log) rebuildProducers(snapshots []int64, start, end int64) error {
	p := l.producers
	left, err := p.LoadSnapshot(l.env.FS, l.path, snapshots, start, end)
	if err != nil {
		return err
	}
	l.snapshots.offsets = left
	if p.SnapshotAt < 0 {
		if err := l.readRemoteProducers(p); err != nil && !errors.Is(err, ErrCorrupt) { // like a damaged snapshot
			return err
		}
	}
	from, apply := p.End, applyTo(p)
	err = l.eachBatch(from, end, func(f vfs.File, at ondisk.BatchInfo, h recordbatch.Batch) error {
		if at.BaseOffset < from && p.SnapshotAt >= 0 {
			return nil // already in the snapshot
		}
		return apply(f, at, h)
	})
	p.EndReplay(end)
	l.estimateActivity()
	return err
}

// estimateActivity dates each producer by the last write to the segment that has its last batch. If that segment is gone,
// the oldest one stands in. So a producer may expire late, but never early. appendMu is held.
func (l *Log) estimateActivity() {
	now, lastWrites := l.env.NowMs(), map[int]int64{}
	l.producers.EstimateActivity(now, func(offset int64) int64 {
		i := segment.IndexOf(l.segments, offset)
		if _, known := lastWrites[i]; !known {
			lastWrites[i] = now
			if at, err := l.segments[i].LastWrite(); err == nil {
				lastWrites[i] = at.UnixMilli()
			}
		}
		return lastWrites[i]
	})
}

// applyTo returns a visitor for eachBatch that applies the batches to p.
func applyTo(p *producer.State) func(vfs.File, ondisk.BatchInfo, recordbatch.Batch) error {
	return func(f vfs.File, at ondisk.BatchInfo, h recordbatch.Batch) (err error) {
		if h.IsControl() && h.HasProducerID() { // the marker type is in the record, not the header
			if h, err = ondisk.ReadBatch(f, at); err != nil {
				return err
			}
		}
		p.Apply(h)
		return nil
	}
}

// replayProducers applies the batches of segments from p.End up to end.
func replayProducers(p *producer.State, segments []*segment.Segment, end int64) error {
	from, apply := p.End, applyTo(p)
	if from >= end {
		return nil
	}
	for _, s := range segments[segment.IndexOf(segments, from):] {
		err := s.EachBatch(from, func(f vfs.File, at ondisk.BatchInfo, header recordbatch.Batch) error {
			if at.BaseOffset >= end {
				return nil
			}
			return apply(f, at, header)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// hadProducers returns false if the producer state was empty at every segment boundary. appendMu is held.
func (l *Log) hadProducers() bool { return l.producers.Len() > 0 || len(l.snapshots.offsets) > 0 }

// producersBefore is the producer state of the newest snapshot at or below offset, or else at the
// first segment.
func (l *Log) producersBefore(offset int64) *producer.State {
	p := producer.NewState(l.env.MaxProducers)
	for n := len(l.snapshots.offsets); n > 0; n-- {
		at := l.snapshots.offsets[n-1]
		inRemotePart := at < l.segments[0].Base && l.tier.remote() != nil
		if at > offset || inRemotePart {
			continue
		}
		if p.ReadSnapshot(l.env.FS, SnapshotPath(l.path, at), at) == nil {
			return p
		}
	}
	if l.tier.remote() == nil || l.readRemoteProducers(p) != nil {
		p.Clear(l.segments[0].Base)
	}
	return p
}

// snapshot writes the producer state at the log end. appendMu is held.
func (l *Log) snapshot() error {
	return l.snapshots.write(l.env.FS, l.path, l.tier.withoutForeign(l.producers), l.segments)
}

// GuardTxn returns the guard for a batch that is about to begin a transaction. The guard is nil if the
// producer has an open transaction in this epoch, which needs no verification.
//
// Errors: those of loading the log.
func (l *Log) GuardTxn(b recordbatch.Batch) (*producer.TxnGuard, error) {
	if err := l.Load(); err != nil {
		return nil, err
	}
	l.appendMu.LockFast(place.OnWorker)
	defer l.appendMu.Unlock()
	return l.producers.Guard(b, l.env.NowMs()), nil
}

// EvictProducers evicts the longest idle producers of the loaded logs, as far as the budget requires. It returns their number.
func (e *Env) EvictProducers(logs []*Log) int {
	logs = SortLogs(slices.DeleteFunc(logs, func(l *Log) bool { return !l.isLoaded() }))
	return e.Producers.Trim(func(yield func(*producer.State) bool) {
		for _, l := range logs {
			l.appendMu.Lock()
			more := yield(l.producers)
			l.appendMu.Unlock()
			if !more {
				return
			}
		}
	}, e.NowMs())
}
