package commit

import (
	"cmp"
	"fmt"

	"kserver/diskpolicy"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/segment"
	"kserver/internal/planted"
)

// journalFlush syncs the segments of the frames up to seq, a few logs at a time, and then frees those frames. It pins
// nothing between two steps, so it may pause for as long as nothing is written. Its fields change with both
// keeper.work and commitJournal.mu held.
type journalFlush struct {
	seq   uint64
	logs  []*State
	done  int
	room  int64  // of the journal when the flush began
	bytes uint64 // that the journal had written by then

	// A segment that is written back before its sync, and its size when that began. Its appends may never pause.
	large     *segment.Segment
	largeSize int64
}

// behind reports whether the flush should do a step, and whether it is so late that a round should.
func (f *journalFlush) behind(journalBytes uint64) (due, overdue bool) {
	done := float64(f.done) / float64(max(len(f.logs), 1))
	should, must := flushPace(int64(journalBytes-f.bytes), f.room)
	return done <= should, done < must
}

// flushPace tells a flush how far it should be, so that it takes no more of the device than it must. The journal had room
// bytes when the flush began, and rounds have used some since. The keeper works until the part due is done. If not even
// the part overdue is, the rounds help.
func flushPace(used, room int64) (due, overdue float64) {
	part := float64(used) / float64(max(room, 1))
	return part / 0.7, (part - 0.2) / 0.7
}

func (j *commitJournal) flushIsLate() (late bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.flush != nil {
		_, late = j.flush.behind(j.bytes.Load())
	}
	return late
}

// currentFlush returns the flush in progress, and begins one if necessary. It returns nil if no frame is needed.
func (j *commitJournal) currentFlush() *journalFlush {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.flush == nil && j.synced < j.seq {
		j.flush = &journalFlush{seq: j.seq, logs: j.unsynced, room: j.room(), bytes: j.bytes.Load()}
		j.unsynced = nil
	}
	return j.flush
}

// flush syncs the segments of all data journaled so far and frees those frames. Rounds may run
// concurrently; alone means that the caller guarantees that none does. An error takes the directory
// offline.
func (k *keeper) flush(alone bool) error {
	j := k.j
	j.mu.Lock()
	upTo := j.seq
	j.mu.Unlock()
	for more := true; more && k.d.Offline() == nil; {
		k.work.Lock()
		j.mu.Lock()
		more = j.synced < upTo
		j.mu.Unlock()
		more = more && k.flushStep(alone)
		k.work.Unlock()
	}
	return k.d.Offline()
}

// flushStep does the next step of a flush, or with alone all of it. It returns false if there was nothing to do. work is held.
func (k *keeper) flushStep(alone bool) bool {
	d, j := k.d, k.j
	f := j.currentFlush()
	if f == nil {
		return false
	}
	logs := f.logs[f.done:]
	if !alone {
		var large *segment.Segment
		if logs, large = nextLogs(logs, j.policy()); large != nil && k.writeBackFirst(f, large) {
			return true
		}
	}
	if err := syncJournaled(d, logs, alone); err != nil {
		_ = d.Fail(fmt.Errorf("flush of the commit journal: %w", err)) // the callers ask the directory
		return false
	}
	j.mu.Lock()
	f.done += len(logs)
	over := f.done == len(f.logs)
	if over {
		j.flush, j.synced, j.flushed, j.mayGrow = nil, f.seq, len(f.logs), true
	}
	j.mu.Unlock()
	if over {
		j.flushes.Add(1)
		k.anchor()
	}
	return true
}

// writeBackFirst writes back a part of a segment that is too much for one sync. It returns false if only bytes are left that
// were appended meanwhile.
func (k *keeper) writeBackFirst(f *journalFlush, s *segment.Segment) bool {
	if f.large != s {
		k.j.mu.Lock()
		f.large, f.largeSize = s, s.Size()
		k.j.mu.Unlock()
	}
	if s.WrittenBack() >= f.largeSize {
		return false
	}
	k.writeBack([]*segment.Segment{s})
	return true
}

// nextLogs returns the first logs, as many as one step can sync. If even the first has too much to write, it also returns
// the segment with most of that.
func nextLogs(logs []*State, p diskpolicy.Policy) (next []*State, large *segment.Segment) {
	syncsLeft, bytesLeft := p.Step()
	for i, l := range logs {
		syncs, bytes, largest := l.flushWork()
		if i == 0 && largest != nil && largest.AwaitsWriteback() > bytesLeft {
			return logs[:1], largest
		}
		if syncsLeft, bytesLeft = syncsLeft-syncs, bytesLeft-bytes; i > 0 && (syncsLeft < 0 || bytesLeft < 0) {
			return logs[:i], nil
		}
	}
	return logs, nil
}

// syncJournaled syncs what the logs have only in the journal. If that is much and alone is set, it syncs the
// whole file system instead.
func syncJournaled(d *disk.Dir, logs []*State, alone bool) (err error) {
	flushes := make([]flush, len(logs))
	var targets []disk.SyncTarget
	fresh := false
	for i, l := range logs {
		flushes[i] = l.beginFlush()
		f := &flushes[i]
		targets, fresh, err = f.targets(targets), fresh || f.syncParent, cmp.Or(err, f.err)
	}
	if fresh {
		targets = append(targets, disk.SyncTarget{Dir: d.Path})
	}
	switch {
	case err != nil || planted.Is(planted.JournalFreedEarly):
	case alone && len(targets) > disk.BulkSyncs:
		err = d.FS.SyncAll(d.Path)
	default:
		err = d.Sync(diskpolicy.MaxStepSyncs, targets...)
	}
	for i := range flushes {
		flushes[i].end(err)
	}
	return err
}
