package engine

import (
	"fmt"
	"path/filepath"
)

// journalBytesPerSync is how many bytes a round writes twice, to the journal and later to their segment, rather than
// sync that segment now. A sync of a grown file costs the file system a write of metadata and the device a flush, as
// much as writing this: of 32, 128 and 512 KiB, 4 partitions fed by 16 KiB batches took 228, 315 and 305 MB/s, 100
// partitions 257, 382 and 342 MB/s.
const journalBytesPerSync = 128 << 10

// journalLoneBytes is up to how many bytes of one file go to the journal although no sync is saved. A sync of blocks that
// were written before changes no metadata: of 4 KiB it took 0.19 ms where that of a growing file took 0.29 ms.
const journalLoneBytes = 32 << 10

// departure is a log, or a deleted log's name, that leaves the commit journal.
type departure struct {
	log  *Log // nil: it was deleted
	tp   TopicPartition
	done chan error // capacity 1
}

func tell(leaving []departure, err error) {
	for _, d := range leaving {
		d.done <- err
	}
}

// leave waits for a round that makes the logs durable in their segments, and voids their entries in the journal.
// Errors: ErrStorage, ErrLogClosed.
func (c *committer) leave(logs []*Log) error {
	leaving := make([]departure, len(logs))
	for i, l := range logs {
		leaving[i] = departure{l, l.tp, make(chan error, 1)}
	}
	return c.depart(leaving)
}

// forgetDeleted waits for a round that voids the journal's entries of a partition that was deleted. Errors as for leave.
func (c *committer) forgetDeleted(tp TopicPartition) error {
	return c.depart([]departure{{nil, tp, make(chan error, 1)}})
}

func (c *committer) depart(leaving []departure) error {
	c.mu.Lock()
	if c.stopped {
		c.mu.Unlock()
		if err := c.dir.offline(); err != nil {
			return err
		}
		return fmt.Errorf("%w: %s", ErrLogClosed, leaving[0].tp)
	}
	for _, d := range leaving { // in the same round: what the journal holds is void only when the segments are durable
		if d.log != nil && !d.log.commitQueued {
			c.enqueueLocked(d.log)
		}
	}
	c.leaving = append(c.leaving, leaving...)
	c.mu.Unlock()
	c.poke()
	if c.dir.m.cfg.Stepped {
		c.turn()
	}
	for _, d := range leaving { // all are of one round
		if err := <-d.done; err != nil {
			return err
		}
	}
	return nil
}

// makeDurable makes the captured commits durable, by the journal or in their segments. It returns how many files it
// wrote or synced for that.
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

// writeJournal makes those commits of a round durable that the journal takes. files is 1 if it takes any.
func (c *committer) writeJournal(commits []commit) (files int, err error) {
	j := c.dir.journal
	frame, file, off := c.chooseJournal(commits)
	if file == nil {
		return 0, nil
	}
	if err := j.write(frame, file, off); isDiskFull(err) { // where written blocks get a new place
		for i := range commits {
			commits[i].journaled = false // what was written is over with the next frame
		}
		return 0, nil
	} else if err != nil {
		return 0, fmt.Errorf("commit journal: %w", err)
	}
	// Before the frame counts: a flush that finds it counted must find these logs.
	for i := range commits {
		if commits[i].journaled {
			commits[i].noteJournaled(frame.seq)
		}
	}
	j.written(frame, file)
	if _, make, flush := j.due(); make || flush {
		c.dir.keeper.poke()
	}
	return 1, nil
}

// sync makes the targets of a round durable, among them the names in so many directories.
func (c *committer) sync(targets []syncTarget, names int) error {
	if len(targets) == 0 {
		return nil
	}
	if names > bulkSyncs { // thousands of new partitions at once
		return c.dir.m.cfg.FS.SyncAll(c.dir.path)
	}
	err := c.syncer.syncRound(targets)
	if err != nil && planted(bugSyncRetried) {
		err = c.syncer.syncRound(targets)
	}
	return err
}

// syncsSaved is how many syncs the round is spared if the commit goes to the journal, 0 if it should not go there, and
// the bytes that it has then.
func (c *commit) syncsSaved() (syncs int, bytes int64) {
	if c.err != nil || len(c.ranges) == 0 || c.log.outside.Load() > 0 || len(filepath.Base(c.dir)) > maxJournalName {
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

// chooseJournal decides which commits of a round the journal takes, and prepares the frame for them. file is nil when
// it takes none: because no sync would be saved, because it has no room, or because there is no journal yet, for which
// such rounds are counted.
func (c *committer) chooseJournal(commits []commit) (frame *journalFrame, file *journalFile, off int64) {
	j := c.dir.journal
	if !j.enabled() {
		return nil, nil, 0
	}
	ready := j.ready.Load() // before a log says whether it may go there: see leaveJournal
	saved, bytes := 0, int64(0)
	for i := range commits {
		var n int64
		commits[i].saves, n = commits[i].syncsSaved()
		saved, bytes = saved+commits[i].saves, bytes+n
	}
	if saved == 0 || saved == 1 && bytes > journalLoneBytes { // one is the journal's own
		return nil, nil, 0
	}
	if !ready {
		if j.worth++; j.worth >= c.dir.m.cfg.journalAfter {
			j.worth = 0
			j.want(2)
		}
		return nil, nil, 0
	}
	j.begin()
	for i := range commits {
		if m := &commits[i]; m.saves > 0 && !m.addTo(j) {
			return nil, nil, 0 // the descriptors are short: makeDurable will say so
		}
	}
	frame, ok := j.frame()
	if ok {
		file, off, ok = c.placeInJournal(frame.size())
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

// placeInJournal finds room for a frame of n bytes, moving the tail if that gives some.
func (c *committer) placeInJournal(n int64) (file *journalFile, off int64, ok bool) {
	j := c.dir.journal
	if file, off, ok = j.room(n); ok {
		return file, off, ok
	}
	if err := j.moveTail(); err != nil {
		if !isDiskFull(err) {
			c.dir.fail(fmt.Errorf("commit journal: %w", err))
		}
		return nil, 0, false
	}
	return j.room(n)
}

// addTo adds what was captured to the journal's next frame; false if a file cannot be had.
func (c *commit) addTo(j *commitJournal) bool {
	id, _ := c.log.TopicID() // zeros if it is not known
	for _, r := range c.ranges {
		if r.to <= r.from { // a truncation has cut it, and synced it
			continue
		}
		f, err := r.s.file(logFile, false)
		if err != nil {
			return false
		}
		j.add(filepath.Base(c.dir), id, r.s.base, f, r.from, r.to)
	}
	return true
}

// forget voids what the journal may hold of those who leave it. Their segments are durable, and the round holds none of
// their locks any more.
func (c *committer) forget(leaving []departure) error {
	j := c.dir.journal
	if len(leaving) == 0 || !j.ready.Load() {
		return nil
	}
	j.begin()
	for _, d := range leaving {
		if name := d.tp.String(); len(name) <= maxJournalName && j.mayHold(d) {
			j.forget(name)
		}
	}
	if len(j.table) == 0 {
		return nil
	}
	frame, ok := j.frame()
	var file *journalFile
	var off int64
	if ok {
		file, off, ok = c.placeInJournal(frame.size())
	}
	if !ok { // it is full: empty it
		if err := c.dir.flushJournal(true); err != nil {
			return err
		}
		return c.orWithout(j.moveTail())
	}
	if err := j.write(frame, file, off); err != nil {
		return c.orWithout(err)
	}
	j.written(frame, file)
	return nil
}

// orWithout goes on without a journal after an error of it that means that the disk is full. Retention must go on then,
// and it could not.
func (c *committer) orWithout(err error) error {
	if isDiskFull(err) {
		if err = c.dir.flushJournal(true); err == nil {
			err = c.dir.journal.remove()
		}
	}
	if err != nil {
		return fmt.Errorf("commit journal: %w", err)
	}
	return nil
}
