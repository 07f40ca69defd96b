package partlog

import (
	"fmt"
	"slices"
	"time"

	"kserver/engine/internal/disk"
)

// A relaxed log (flush.messages above 1) may never ask for a commit round. Its sealed segments are still
// synced before each checkpoint, as Kafka does after a roll. Otherwise its recovery point would never move:
// a crash would validate the whole log, and take any damage for a torn tail. Its active segment is synced
// only if the descriptor is needed, or before it is uploaded.
//
// This runs in the background, because a segment can take seconds to sync, and rounds must not wait for that.

// relaxedLogs lists the directory's relaxed logs that are loaded.
func (d *Dir) relaxedLogs() []*Log {
	return SortLogs(slices.DeleteFunc(d.Owner.Logs(), func(l *Log) bool { return !l.isLoaded() || l.cfg.Load().FlushMessages == 1 }))
}

// syncRelaxed syncs the sealed segments of loaded logs, and with all their active segments too.
//
// Errors: ErrStorage. The directory is then offline.
func (d *Dir) syncRelaxed(all bool, logs ...*Log) error {
	var ends []func(synced bool)
	var files []disk.SyncTarget
	for _, l := range logs {
		if targets, end := d.beginSync(l, all); targets != nil {
			files, ends = append(files, targets...), append(ends, end)
		}
	}
	if len(ends) == 0 {
		return nil
	}
	err := d.SyncFiles(append(files, disk.SyncTarget{Dir: d.Path}))
	for _, end := range ends {
		end(err == nil)
	}
	if err != nil {
		return d.Fail(fmt.Errorf("sync of segments: %w", err))
	}
	return nil
}

// beginSync is commit.State.BeginSync for the sealed segments, and with all for the active one too. It returns no targets if there
// is nothing to sync in d. Otherwise the caller syncs them and calls end. The log may move meanwhile.
func (d *Dir) beginSync(l *Log, all bool) (targets []disk.SyncTarget, end func(synced bool)) {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if l.usableLocked() != nil || l.dir() != d { // a move has synced it
		return nil, nil
	}
	segments, upTo, aborts := l.segments, l.logEnd.Load(), l.cleanAborts.Load()
	if !all {
		segments, upTo = segments[:len(segments)-1], l.activeLocked().Base
	}
	s := l.commits.BeginSync(l.path, segments, upTo)
	if s == nil {
		return nil, nil
	}
	return s.Targets, func(synced bool) {
		l.appendMu.Lock()
		defer l.appendMu.Unlock()
		s.End(synced && l.cleanAborts.Load() == aborts && l.dir() == d)
	}
}

// crowdedDelay is the time between two attempts to free the descriptors of unsynced segments.
const crowdedDelay = 100 * time.Millisecond

// FreeDescriptors schedules a sync of all relaxed logs, so that their files can be closed. It does not block.
func (e *Env) FreeDescriptors() {
	for _, d := range e.Dirs {
		d.freeDescriptors()
	}
}
