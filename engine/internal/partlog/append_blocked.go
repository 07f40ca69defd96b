package partlog

import (
	"iter"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
)

// blockReason is the ErrWouldBlock of an append. It says why the caller's place or budget is not enough.
type blockReason uint8

const (
	blockedByIsolation blockReason = iota // the directory is isolated, so any write may hang
	blockedByLock                         // appendMu has a slow holder, or the directory has no free slot
	blockedByIndex                        // an abort marker goes to the transaction index
	blockedByRoll                         // a new segment is due
	blockedBySync                         // earlier segments must be durable first; see outgrownBy
	blockedByFile                         // a file must be created or opened, or its last page read
	blockedBySpace                        // the free space must be measured
	blockedByCost                         // the validation exceeds the budget; this is no wait for the disk, and has no metric
	blockReasons
)

// blockReasonNames are the labels of the reasons in the metrics.
var blockReasonNames = [blockReasons]string{
	blockedByIsolation: "isolation", blockedByLock: "lock", blockedByIndex: "index", blockedByRoll: "roll",
	blockedBySync: "sync", blockedByFile: "file", blockedBySpace: "space", blockedByCost: "cost",
}

func (r blockReason) Error() string { return "the append would block: " + blockReasonNames[r] }

func (r blockReason) Unwrap() error { return ErrWouldBlock }

// needsDisk returns a blockReason unless the append only writes to cached pages of open files. f is the file of the active segment.
// appendMu is held.
func (a *pendingAppend) needsDisk(f vfs.File, sum batchSummary) error {
	l, b := a.log, a.batches
	indexEntries := min(sum.batches, 1+len(b)/max(a.cfg.IndexIntervalBytes, 1))
	switch {
	case sum.aborts:
		return blockedByIndex
	case l.mustRoll(a.cfg, sum, int64(len(b))):
		return blockedByRoll
	case len(l.outgrownBy(sum.last)) > 0:
		return blockedBySync
	case !l.activeLocked().EndIsCached(f, indexEntries, l.env.NowMs()) || !l.env.FS.HasSpares():
		return blockedByFile
	case !l.dir().KnownToFit(len(b), l.classOf(b, a.role)):
		return blockedBySpace
	}
	return nil
}

// allowsFastPath reports whether a fast holder of appendMu may write. In an isolated directory that write may hang, so only an attempt
// risks it, and never in a coordinator's log: coordinators wait for fast holders on the event loops.
func (l *Log) allowsFastPath(here place.Place) bool {
	return !l.Isolated() || (here == place.InAttempt && l.spaceClass() == disk.ForRecords)
}

// RefuseUnloaded counts an append that a loop does not try because the log is not loaded, and returns its ErrWouldBlock.
func (l *Log) RefuseUnloaded() error {
	l.env.blockedAppends[blockedByFile].Add(1)
	return blockedByFile
}

// BlockedAppends yields each reason for which an append can fail with ErrWouldBlock, and how many have.
func (e *Env) BlockedAppends() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		for reason := range blockedByCost {
			if !yield(blockReasonNames[reason], e.blockedAppends[reason].Load()) {
				return
			}
		}
	}
}
