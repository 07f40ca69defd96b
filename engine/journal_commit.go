package engine

import (
	"fmt"
	"path/filepath"

	"kserver/engine/internal/parallel"
	"kserver/engine/journal"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// journalBytesPerSync is how many bytes a round will write twice, to the journal and to the segment,
// to save one sync. Syncing a grown file costs a metadata write and a device flush, about as much as
// writing this many bytes. Measured with 16 KiB batches and values of 32, 128 and 512 KiB: 228, 315
// and 305 MB/s for 4 partitions; 257, 382 and 342 MB/s for 100 partitions.
const journalBytesPerSync = 128 << 10

// journalSingleFileBytes is the largest write to a single file that goes to the journal even though no sync
// is saved. Overwriting allocated blocks changes no metadata: a 4 KiB sync took 0.19 ms, compared with
// 0.29 ms for a growing file.
const journalSingleFileBytes = 32 << 10

// invalidation is a request to remove a log from the commit journal.
type invalidation struct {
	log  *Log
	done chan error // capacity 1
}

func completeInvalidations(invalidations []invalidation, err error) {
	for _, d := range invalidations {
		d.done <- err
	}
}

// invalidate waits for a round that syncs the logs' segments and invalidates their journal entries. Errors:
// ErrStorage, ErrLogClosed.
func (c *committer) invalidate(logs []*Log) error {
	invalidations := make([]invalidation, len(logs))
	for i, l := range logs {
		invalidations[i] = invalidation{l, make(chan error, 1)}
	}
	c.mu.Lock()
	if c.stopped {
		c.mu.Unlock()
		if err := c.dir.offline(); err != nil {
			return err
		}
		return fmt.Errorf("%w: %s", ErrLogClosed, logs[0].tp)
	}
	for _, d := range invalidations { // commit in the same round: the segments must be durable before the entries are invalidated
		if !d.log.commitQueued {
			c.enqueueLocked(d.log)
		}
	}
	c.invalidations = append(c.invalidations, invalidations...)
	c.mu.Unlock()
	c.wakeUp()
	if c.dir.m.cfg.Stepped {
		c.turn()
	}
	for _, d := range invalidations { // one round serves all of them
		if err := <-d.done; err != nil {
			return err
		}
	}
	return nil
}

// makeDurable makes the captured commits durable, in the journal or in their segments. It returns the
// number of files that it wrote or synced.
func (c *committer) makeDurable(commits []commit) (files int, err error) {
	if files, err = c.writeJournal(commits); err != nil {
		return 0, err
	}
	targets, names, fresh := c.targets[:0], 0, false
	for i := range commits {
		m := &commits[i]
		if m.journaled = m.journaled || m.empty(); m.journaled {
			continue
		}
		m.direct()
		targets = m.targets(targets)
		fresh = fresh || m.syncParent
		if m.syncNames {
			names++
		}
	}
	if fresh {
		targets = append(targets, syncTarget{dir: c.dir.path})
	}
	err = c.sync(targets, names)
	files += len(targets)
	clear(targets)
	c.targets = targets
	return files, err
}

// writeJournal writes the commits that chooseJournal selects to the journal. files is 1 if there are
// any, otherwise 0.
func (c *committer) writeJournal(commits []commit) (files int, err error) {
	j := c.dir.journal
	frame, file, off := c.chooseJournal(commits)
	if file == nil {
		return 0, nil
	}
	if err := j.write(frame, file, off); vfs.IsDiskFull(err) { // possible on copy-on-write file systems
		for i := range commits {
			commits[i].journaled = false // the next frame overwrites the partial write
		}
		return 0, nil
	} else if err != nil {
		return 0, fmt.Errorf("commit journal: %w", err)
	}
	// Do this before j.written: a flush that sees the frame must also see these logs.
	for i := range commits {
		commits[i].seq = frame.Seq
	}
	parallel.Each(c.threads, commits, (*commit).noteJournaled)
	j.written(frame, file)
	if _, make, flush := j.due(); make || flush {
		c.dir.keeper.wakeUp()
	}
	return 1, nil
}

// sync syncs a round's targets. names is how many of them are partition directories.
func (c *committer) sync(targets []syncTarget, names int) error {
	if len(targets) == 0 {
		return nil
	}
	if names > bulkSyncs { // thousands of new partitions at once
		return c.dir.m.fs.SyncAll(c.dir.path)
	}
	err := c.syncer.syncRound(targets)
	if err != nil && planted.Is(planted.SyncRetried) {
		err = c.syncer.syncRound(targets)
	}
	return err
}

// syncsSaved returns how many syncs the round saves by journaling the commit, and the commit's size in
// bytes. It returns zeros if the commit should not be journaled.
func (c *commit) syncsSaved() (syncs int, bytes int64) {
	if c.err != nil || len(c.ranges) == 0 || c.log.journalSuspensions.Load() > 0 || len(filepath.Base(c.dir)) > journal.MaxNameBytes {
		return 0, 0
	}
	syncs, bytes = len(c.ranges), c.bytes()
	if c.syncNames {
		syncs++
	}
	if c.syncParent {
		syncs++
	}
	if bytes > int64(syncs)*journalBytesPerSync {
		return 0, 0
	}
	return syncs, bytes
}

// chooseJournal selects the commits of a round that go to the journal and prepares their frame. file
// is nil if it selects none: no sync would be saved, the journal is full, or it does not exist yet. In
// the last case the round counts toward Config.journalAfter.
func (c *committer) chooseJournal(commits []commit) (frame *journal.Frame, file *journalFile, off int64) {
	j := c.dir.journal
	if !j.enabled() {
		return nil, nil, 0
	}
	ready := j.ready.Load() // load before reading Log.journalSuspensions; see suspendJournal
	saved, bytes := 0, int64(0)
	for i := range commits {
		var n int64
		commits[i].saves, n = commits[i].syncsSaved()
		saved, bytes = saved+commits[i].saves, bytes+n
	}
	if saved == 0 || saved == 1 && bytes > journalSingleFileBytes { // the journal itself costs one sync
		return nil, nil, 0
	}
	if !ready {
		if j.benefitedRounds++; j.benefitedRounds >= c.dir.m.cfg.journalAfter {
			j.benefitedRounds = 0
			j.want(2)
		}
		return nil, nil, 0
	}
	j.next.Begin()
	for i := range commits {
		if m := &commits[i]; m.saves > 0 && !m.addTo(j) {
			return nil, nil, 0 // a file could not be opened: makeDurable reports it
		}
	}
	frame, ok := j.frame()
	if ok {
		file, off, ok = c.placeInJournal(frame.Size())
	}
	if !ok {
		j.refused.Add(1)
		return nil, nil, 0
	}
	for i := range commits {
		commits[i].journaled = commits[i].saves > 0
	}
	return frame, file, off
}

// placeInJournal finds space for a frame of n bytes, moving the tail if that frees some.
func (c *committer) placeInJournal(n int64) (file *journalFile, off int64, ok bool) {
	j := c.dir.journal
	if file, off, ok = j.findSpace(n); ok {
		return file, off, ok
	}
	if err := j.moveTail(); err != nil {
		if !vfs.IsDiskFull(err) {
			c.dir.fail(fmt.Errorf("commit journal: %w", err))
		}
		return nil, 0, false
	}
	return j.findSpace(n)
}

// addTo adds the captured ranges to the journal's next frame. It returns false if a file cannot be
// opened.
func (c *commit) addTo(j *commitJournal) bool {
	id, _ := c.log.TopicID() // zeros if it is not known
	for _, r := range c.ranges {
		if r.to <= r.from { // the segment was truncated and synced meanwhile
			continue
		}
		f, err := r.s.file(logFile, false)
		if err != nil {
			return false
		}
		j.next.Add(filepath.Base(c.dir), id, r.s.base, f, r.from, r.to)
	}
	return true
}

// writeInvalidations invalidates the journal entries of the invalidated logs. Their segments are durable, and the
// round no longer holds their locks.
func (c *committer) writeInvalidations(invalidations []invalidation) error {
	j := c.dir.journal
	if len(invalidations) == 0 || !j.ready.Load() {
		return nil
	}
	j.next.Begin()
	for _, d := range invalidations {
		if name := d.log.tp.String(); j.mayHold(d.log) {
			j.next.Invalidate(name)
		}
	}
	if j.next.Empty() {
		return nil
	}
	frame, ok := j.frame()
	var file *journalFile
	var off int64
	if ok {
		file, off, ok = c.placeInJournal(frame.Size())
	}
	if !ok { // the journal is full: flush it
		if err := c.dir.flushJournal(true); err != nil {
			return err
		}
		return c.dropJournalIfDiskFull(j.moveTail())
	}
	if err := j.write(frame, file, off); err != nil {
		return c.dropJournalIfDiskFull(err)
	}
	j.written(frame, file)
	return nil
}

// dropJournalIfDiskFull handles a journal error. On a full disk it flushes and removes the journal, which would
// otherwise block the retention that frees space.
func (c *committer) dropJournalIfDiskFull(err error) error {
	if vfs.IsDiskFull(err) {
		if err = c.dir.flushJournal(true); err == nil {
			err = c.dir.journal.remove()
		}
	}
	if err != nil {
		return fmt.Errorf("commit journal: %w", err)
	}
	return nil
}
