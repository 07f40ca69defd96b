package engine

import (
	"fmt"
	"sync"
	"sync/atomic"

	"kserver/engine/journal"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// journalKeeper does the work of a directory that commit rounds must not wait for: it starts segment
// writeback, creates the journal's files, and syncs the journaled segments before the journal fills
// up. It has one goroutine, run.
type journalKeeper struct {
	d       *logDir
	flushMu sync.Mutex    // serializes flushes; take it before any lock of a log
	wake    chan struct{} // capacity 1
	done    chan struct{}
	stopped atomic.Bool

	mu             sync.Mutex    // leaf lock
	writebackQueue []*LogSegment // segments queued for writeback
}

func newJournalKeeper(d *logDir) *journalKeeper {
	return &journalKeeper{d: d, wake: make(chan struct{}, 1), done: make(chan struct{})}
}

func (k *journalKeeper) wakeUp() {
	select {
	case k.wake <- struct{}{}:
	default:
	}
	k.d.m.background.stepLater()
}

// run is the keeper's goroutine. It ends after stop, or when the directory fails.
func (k *journalKeeper) run() {
	defer close(k.done)
	for !k.stopped.Load() && k.d.offline() == nil {
		if !k.turn() {
			<-k.wake
		}
	}
}

// stop waits for the current task to finish and the goroutine to exit. Later calls do nothing.
func (k *journalKeeper) stop() {
	k.stopped.Store(true)
	k.wakeUp()
	if !k.d.m.cfg.Stepped {
		<-k.done
	}
}

// turn runs one task that is due. It returns false if there was none.
func (k *journalKeeper) turn() bool {
	if k.d.offline() != nil || k.stopped.Load() {
		return false
	}
	switch i, make, flush := k.d.journal.due(); {
	case make:
		k.createFile(i)
	case flush:
		_ = k.d.flushJournal(false) // an error has already taken the directory offline
	default:
		return k.startWriteback()
	}
	return true
}

// due returns the keeper's next task: create file i, or else flush the journal.
func (j *commitJournal) due() (i int, make, flush bool) {
	used, size := j.used()
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.released {
		return 0, false, false
	}
	if i = len(j.files); i < j.wanted {
		return i, true, false
	}
	cfg := &j.d.m.cfg
	mostOpen := min(cfg.MaxOpenFiles/2, cfg.MaxJournaledFiles/len(cfg.Dirs))
	return 0, false, j.full || used > size/2 || j.openSegments.Load() > int64(mostOpen)
}

// createFile adds a file to the journal, without using the disk reserve. If space is short, the journal
// keeps its size until rounds request more.
func (k *journalKeeper) createFile(i int) {
	d, j := k.d, k.d.journal
	free, total, err := d.m.fs.FreeBytes(d.path)
	if err != nil || free-j.fileBytes < d.m.cfg.Reserve(total) {
		j.stopGrowing()
		return
	}
	err = j.createFile(i)
	switch {
	case vfs.IsExhausted(err):
		j.stopGrowing()
	case err != nil:
		j.stopGrowing()
		d.fail(fmt.Errorf("create %s: %w", journal.FileName(i), err))
	case i > 0: // the tail can advance only with at least two files
		j.ready.Store(true)
	}
}

// want requests a journal of at least n files.
func (j *commitJournal) want(n int) {
	j.mu.Lock()
	j.wanted = max(j.wanted, n)
	j.mu.Unlock()
	j.d.keeper.wakeUp()
}

func (j *commitJournal) stopGrowing() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.wanted = len(j.files)
	j.full = false
}

// flushJournal syncs the segments of all data journaled so far and frees those frames. Rounds may run
// concurrently; alone means that the caller guarantees that none does. An error takes the directory
// offline.
func (d *logDir) flushJournal(alone bool) error {
	j := d.journal
	if !j.ready.Load() {
		return nil
	}
	d.keeper.flushMu.Lock()
	defer d.keeper.flushMu.Unlock()
	if err := d.offline(); err != nil {
		return err
	}
	j.mu.Lock()
	logs, upTo := j.unsynced, j.seq
	j.unsynced = nil
	j.mu.Unlock()
	flushes := make([]flush, 0, len(logs))
	for _, l := range logs {
		flushes = append(flushes, l.beginFlush())
	}
	err := d.syncFlushes(flushes, alone)
	for i := range flushes {
		flushes[i].end(err)
	}
	if err != nil {
		return d.fail(fmt.Errorf("flush of the commit journal: %w", err))
	}
	if len(logs) > 0 {
		j.flushes.Add(1)
	}
	j.freed(upTo)
	return nil
}

// freed records that the frames up to seq are no longer needed.
func (j *commitJournal) freed(seq uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.tail = max(j.tail, seq+1)
	j.full = false
}

// syncFlushes syncs the captured segments and directories one by one, so that a concurrent round waits
// for at most one small sync. If there are many and alone is set, it syncs the whole file system
// instead.
func (d *logDir) syncFlushes(flushes []flush, alone bool) error {
	if planted.Is(planted.JournalFreedEarly) {
		return nil
	}
	var targets []syncTarget
	fresh := false
	for i := range flushes {
		f := &flushes[i]
		if f.err != nil {
			return f.err
		}
		targets = f.targets(targets)
		fresh = fresh || f.syncParent
	}
	if fresh {
		targets = append(targets, syncTarget{dir: d.path})
	}
	if alone && len(targets) > bulkSyncs {
		return d.m.fs.SyncAll(d.path)
	}
	for i := range targets {
		if err := targets[i].sync(d.m.fs); err != nil {
			return err
		}
	}
	return nil
}
