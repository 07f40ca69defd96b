package partlog

import (
	"iter"

	"kserver/engine/internal/disk"
	"kserver/protocol/recordbatch"
)

// blockReason says why an append needs more than a write to the page cache.
type blockReason uint8

const (
	notBlocked         blockReason = iota
	blockedByIsolation             // the directory is isolated, so any write may hang
	blockedByLock                  // a holder of appendMu may be waiting for the disk, or the directory has no free turn
	blockedByIndex                 // an abort marker goes to the transaction index
	blockedByRoll                  // a new segment is due
	blockedBySync                  // earlier segments must be durable first; see outgrownBy
	blockedByFile                  // a file must be created or opened, or its last page read
	blockedBySpace                 // the free space must be measured
	blockReasons
)

// blockReasonNames are the labels of the reasons in the metrics.
var blockReasonNames = [blockReasons]string{
	blockedByIsolation: "isolation", blockedByLock: "lock", blockedByIndex: "index", blockedByRoll: "roll",
	blockedBySync: "sync", blockedByFile: "file", blockedBySpace: "space",
}

// writeAtOnce writes b if that only needs cached pages of open files, and otherwise returns why it would block. appendMu is held.
func (l *Log) writeAtOnce(b checkedBatches, cfg *LogConfig, role fenceRole) (blockReason, error) {
	s := l.activeLocked()
	f := s.AcquireIfOpen() // so that the pool does not close the files after the check
	if f == nil {
		return blockedByFile, nil
	}
	defer s.Release()
	sum := b.summary()
	indexEntries := min(sum.batches, 1+len(b)/max(cfg.IndexIntervalBytes, 1))
	switch {
	case sum.aborts:
		return blockedByIndex, nil
	case l.mustRoll(cfg, sum, int64(len(b))):
		return blockedByRoll, nil
	case len(l.outgrownBy(sum.last)) > 0:
		return blockedBySync, nil
	case !s.AppendsAtOnce(f, indexEntries, l.env.NowMs()) || !l.env.FS.HasSpares():
		return blockedByFile, nil
	case !l.dir().KnownToFit(len(b), l.classOf(b, role)):
		return blockedBySpace, nil
	}
	return notBlocked, l.write(b, cfg)
}

// writeIfRoom writes b unless the disk is full. The caller holds appendMu, and may wait for the disk.
func (l *Log) writeIfRoom(b checkedBatches, cfg *LogConfig, role fenceRole) error {
	if !l.dir().HasRoom(len(b), l.classOf(b, role)) {
		return l.dir().RejectAppend(l.tp, nil)
	}
	return l.write(b, cfg)
}

// writesBriefly reports whether an append may write as a brief holder of appendMu. Coordinators wait for such holders on the event
// loops, so none may hang in their logs.
func (a *leaderAppend) writesBriefly() bool {
	return !a.log.Isolated() || (a.MayHang && a.log.spaceClass() == disk.ForRecords)
}

func isAbortMarker(b recordbatch.Batch) bool {
	if !b.IsControl() {
		return false
	}
	marker, _ := b.TxnMarker() // an unreadable marker counts as an abort
	return !marker.Commit
}

// NoteUnloadedAppend counts an append that an event loop has not tried, because the log is not loaded.
func (l *Log) NoteUnloadedAppend() { l.env.blockedAppends[blockedByFile].Add(1) }

// wouldBlock counts an append that an event loop must leave to another thread, and returns its error.
func (l *Log) wouldBlock(reason blockReason) error {
	l.env.blockedAppends[reason].Add(1)
	return ErrWouldBlock
}

// BlockedAppends yields each reason for which an append can fail with ErrWouldBlock, and how many have.
func (e *Env) BlockedAppends() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		for reason := notBlocked + 1; reason < blockReasons; reason++ {
			if !yield(blockReasonNames[reason], e.blockedAppends[reason].Load()) {
				return
			}
		}
	}
}
