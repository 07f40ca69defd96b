package partlog

import (
	"iter"

	"kserver/engine/internal/disk"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// blockReason says why an append needs more than a write to the page cache.
type blockReason uint8

const (
	notBlocked         blockReason = iota
	blockedByIsolation             // the directory is isolated, so any write may hang
	blockedByLock                  // a holder of appendMu may be waiting for the disk, or the directory has no free turn
	blockedByIndex                 // several batches, or an abort marker, which goes to the transaction index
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

// whyBlocked returns notBlocked if the append only writes to open files whose last pages are cached. f is the file of the
// active segment. appendMu is held.
func (a *leaderAppend) whyBlocked(f vfs.File) blockReason {
	l := a.log
	b, sum := a.batches, a.batches.summary()
	firstBytes, _ := recordbatch.PeekSize(b) // b is checked
	switch {
	case !a.writesBriefly():
		return blockedByIsolation
	case firstBytes < len(b) || isAbortMarker(recordbatch.Batch(b)):
		return blockedByIndex
	case l.mustRoll(a.cfg, sum, int64(len(b))):
		return blockedByRoll
	case len(l.outgrownBy(sum.last)) > 0:
		return blockedBySync
	case !l.activeLocked().AppendsAtOnce(f, l.env.NowMs()) || !l.env.FS.HasSpares():
		return blockedByFile
	case !l.dir().KnownToFit(len(b), l.classOf(b, leading)):
		return blockedBySpace
	}
	return notBlocked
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

// wouldBlock counts an append with NoWait that is refused, and returns its error.
func (a *leaderAppend) wouldBlock(reason blockReason) error {
	a.log.env.blockedAppends[reason].Add(1)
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
