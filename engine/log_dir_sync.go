package engine

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"kserver/engine/internal/segment"
)

// A relaxed log (flush.messages above 1) may never ask for a commit round. Its sealed segments are still
// synced before each checkpoint, as Kafka does after a roll. Otherwise its recovery point would never move:
// a crash would validate the whole log, and take any damage for a torn tail. Its active segment is synced
// only if the descriptor is needed.
//
// This runs on the janitor or a cleaner thread, because a segment can take seconds to sync, and rounds must not wait for that.

// relaxedSync is one log's part of syncRelaxed.
type relaxedSync struct {
	log    *Log
	ranges []dirtyRange // pinned
	end    int64
	aborts int64 // Log.cleanAborts when the ranges were captured
}

// relaxedLogs lists the directory's relaxed logs that are loaded.
func (d *logDir) relaxedLogs() []*Log {
	return sortedLogs(slices.DeleteFunc(d.logs(), func(l *Log) bool { return !l.isLoaded() || l.cfg.Load().FlushMessages == 1 }))
}

// syncRelaxed syncs the sealed segments of loaded logs, and with all their active segments too.
//
// Errors: ErrStorage. The directory is then offline.
func (d *logDir) syncRelaxed(all bool, logs ...*Log) error {
	d.m.homes.RLock()
	defer d.m.homes.RUnlock()
	var syncs []relaxedSync
	var work checkpointWork
	for _, l := range logs {
		if l.dir() != d { // it has moved, which has synced it
			continue
		}
		if s := l.beginRelaxedSync(all, &work); s.log != nil {
			syncs = append(syncs, s)
		}
	}
	if len(syncs) == 0 {
		return nil
	}
	work.files = append(work.files, syncTarget{dir: d.path})
	err := work.sync(d)
	for i := range syncs {
		syncs[i].finish(err == nil)
	}
	if err != nil {
		return d.fail(fmt.Errorf("sync of segments: %w", err))
	}
	return nil
}

// beginRelaxedSync adds the log's files to work. The result has no log if there is nothing to sync.
func (l *Log) beginRelaxedSync(all bool, work *checkpointWork) relaxedSync {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	if l.usableLocked() != nil {
		return relaxedSync{}
	}
	segments, end := l.segments, l.logEnd.Load()
	if !all {
		segments, end = segments[:len(segments)-1], l.activeLocked().Base
	}
	if end <= l.commits.end {
		return relaxedSync{}
	}
	s := relaxedSync{log: l, end: end, aborts: l.cleanAborts.Load()}
	for _, seg := range segments[segment.IndexOf(l.segments, l.commits.end):] {
		if seg.Durable() {
			continue
		}
		if _, err := seg.Acquire(); err != nil { // it is open, or was synced by other means
			s.end = min(s.end, seg.Base)
			break
		}
		s.ranges = append(s.ranges, dirtyRange{seg, seg.Committed(), seg.Size()})
		work.files = append(work.files, syncTarget{segment: seg})
	}
	work.files = namesTargets(work.files, l.path, true, l.commits.end == 0 || l.commits.freshDir)
	return s
}

// finish releases the segments. If they were synced, and the log was not truncated meanwhile, it moves the
// recovery point.
func (s *relaxedSync) finish(synced bool) {
	l := s.log
	l.appendMu.Lock()
	l.viewMu.Lock()
	if synced && l.cleanAborts.Load() == s.aborts {
		l.commits.synced(s.ranges, s.end)
	}
	l.viewMu.Unlock()
	l.appendMu.Unlock()
	for _, r := range s.ranges {
		r.s.Release()
	}
}

// crowdedDelay is the time between two attempts to free the descriptors of unsynced segments.
const crowdedDelay = 100 * time.Millisecond

// freeDescriptors schedules a sync of all relaxed logs, so that their files can be closed. It does not block.
func (m *LogManager) freeDescriptors() {
	if m.freeing.Swap(true) {
		return
	}
	m.janitor.after(crowdedDelay, func() {
		m.freeing.Store(false)
		var err error
		for _, d := range m.dirs {
			err = errors.Join(err, d.syncRelaxed(true, d.relaxedLogs()...))
		}
		m.logBackgroundError(err)
		m.pool.Trim()
	})
}
