package commit

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"kserver/engine/internal/background"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/segment"
	"kserver/engine/journal"
	"kserver/engine/vfs"
)

// keeper does the work of a directory that commit rounds should not wait for: it writes segments back, creates
// the journal's files, and syncs the journaled segments before the journal fills up. It does so in steps of
// limited size, one at a time, because a commit on the same device may have to wait for the step in progress.
type keeper struct {
	d        *disk.Dir
	j        *commitJournal
	loop     background.Loop
	work     sync.Mutex // held during a step, also by others who do one; take it before any lock of a log
	onDisk   bool       // the journal has files, perhaps of a failed attempt to create it; guarded by work
	toldFull bool       // the warning about a full log.journal.dir is logged; guarded by work

	mu             sync.Mutex         // leaf lock
	writebackQueue []*segment.Segment // segments queued for writeback
}

func newKeeper(j *commitJournal) *keeper {
	k := &keeper{d: j.d, j: j}
	k.loop = j.d.Runner.NewLoop(k.step)
	return k
}

// missed counts syncs that a journal would have saved.
func (k *keeper) missed(syncs int) {
	j := k.j
	j.mu.Lock()
	j.missing += syncs
	j.mayGrow = j.mayGrow || j.missing >= j.cfg.JournalAfter
	j.mu.Unlock()
	if j.due() != nothingDue {
		k.loop.Wake()
	}
}

// step does one step that is due. It returns false if there was none.
func (k *keeper) step() bool {
	if k.d.Offline() != nil {
		return false
	}
	k.work.Lock()
	defer k.work.Unlock()
	switch k.j.due() {
	case fileDue:
		k.createFile()
	case flushDue:
		return k.flushStep(false)
	case anchorDue:
		k.anchor()
	case wipeDue:
		k.wipe()
	case nothingDue:
		return k.writebackStep()
	}
	return true
}

// makeRoom does one step toward more room in the journal, for a round that waits. It returns false if none is possible.
func (k *keeper) makeRoom() bool {
	k.work.Lock()
	defer k.work.Unlock()
	switch j := k.j; {
	case k.d.Offline() != nil || j.broken.Load():
		return false
	case k.wipe():
		return true
	case j.due() == fileDue:
		k.createFile()
		return true
	}
	return k.flushStep(false)
}

// journalTask is work for the keeper.
type journalTask int

const (
	nothingDue journalTask = iota
	fileDue
	flushDue
	anchorDue
	wipeDue
)

// anchorInterval is how far the anchor may lag behind the frames. An old copy of the frames that lacks
// no more than that cannot be told from the original.
const anchorInterval = time.Second

// due returns the keeper's next task. A journal grows before it is flushed, for as long as that saves syncs.
func (j *commitJournal) due() journalTask {
	cfg := j.cfg
	crowded := cfg.Crowded(int(j.openSegments.Load()))
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case !j.enabled() || j.broken.Load():
		return nothingDue
	case len(j.files) == 0 && j.missing >= cfg.JournalAfter:
		return fileDue
	case len(j.files) == 0:
		return nothingDue
	case j.seq > j.anchoredSeq && j.d.Clock.Now().Sub(j.anchoredAt) >= anchorInterval:
		return anchorDue
	case j.toWipe() != nil:
		return wipeDue
	}
	size := int64(len(j.files)) * j.fileBytes
	short := j.room() < max(size/2, j.fileBytes)
	small := len(j.files) < MinJournalFiles || size < j.policy().JournalBytes(max(len(j.unsynced), j.flushed))
	frees := func(f *journalFile) bool { return f != j.files[j.current] && j.synced < f.newest && f.newest < j.seq }
	switch {
	case crowded && j.synced < j.seq:
		return flushDue
	case short && small && j.mayGrow && len(j.files) < j.maxFiles:
		return fileDue
	case j.flush != nil:
		if due, _ := j.flush.behind(j.bytes.Load()); due {
			return flushDue
		}
	case short && slices.ContainsFunc(j.files, frees):
		return flushDue
	}
	return nothingDue
}

// createFile adds a file to the journal, or creates the journal. work is held.
func (k *keeper) createFile() {
	d, j := k.d, k.j
	j.mu.Lock()
	store, i, tail := j.store, len(j.files), j.last+1
	j.missing, j.mayGrow = 0, false
	j.mu.Unlock()
	if !k.hasRoom(int64(max(1, 2-i))) { // a single file could never be reused
		return
	}
	var file journalFile
	var err error
	if store != nil {
		file.f, err = store.CreateFile(i, j.fileBytes)
	} else if err = k.removeFiles(); err == nil {
		k.onDisk = true
		if store, file.f, err = journal.Create(d.FS, j.cfg.JournalLocation(), j.cfg.NewID(), tail, j.fileBytes); err != nil {
			_ = k.removeFiles() // otherwise the next attempt or the shutdown does it
		}
	}
	if err != nil {
		if !vfs.IsExhausted(err) && !j.giveUp(err, j.onOtherDevice()) {
			_ = d.Fail(fmt.Errorf("creation of the commit journal: %w", err)) // appends get the error
		}
		return
	}
	j.mu.Lock()
	j.store, j.files, j.mayGrow = store, append(j.files, &file), true
	j.mu.Unlock()
	j.ready.Store(true)
}

// hasRoom reports whether so many more files fit on the journal's disk. They take nothing from the reserve of a log directory,
// which has its own warning. work is held.
func (k *keeper) hasRoom(files int64) bool {
	d, j, cfg := k.d, k.j, k.j.cfg
	if !j.onOtherDevice() {
		free, total, err := d.FS.FreeBytes(d.Path)
		return err == nil && free-files*j.fileBytes >= d.Reserve(total)
	}
	free, _, err := d.FS.FreeBytes(cfg.JournalDir)
	if err != nil || free >= files*j.fileBytes { // the attempt reports a failed device
		return true
	}
	if !k.toldFull {
		d.Logger.Warn("log.journal.dir has no room for the whole commit journal: commits may be slower",
			"dir", d.Path, "log.journal.dir", cfg.JournalDir, "free_bytes", free)
	}
	k.toldFull = true
	return false
}

// anchor records the newest durable frame and frees the frames whose segments are synced. work is held.
func (k *keeper) anchor() {
	d, j := k.d, k.j
	j.mu.Lock()
	store, seq, tail := j.store, j.seq, j.synced+1
	j.mu.Unlock()
	if j.broken.Load() || d.Offline() != nil { // the next startup needs all frames
		return
	}
	if err := store.Anchor(seq, tail); err != nil {
		if !j.giveUp(err, false) {
			_ = d.Fail(fmt.Errorf("anchor of the commit journal: %w", err)) // appends get the error
		}
		return
	}
	j.mu.Lock()
	j.tail, j.anchoredSeq, j.anchoredAt = tail, seq, d.Clock.Now()
	j.mu.Unlock()
}

// dropJournal syncs the journaled segments and deletes the journal. A new one may be created later. No other round may
// run. An error takes the directory offline.
func (k *keeper) dropJournal() error {
	d, j := k.d, k.j
	if err := k.flush(true); err != nil {
		return err
	}
	k.work.Lock()
	defer k.work.Unlock()
	j.closeFiles()
	if err := d.FS.Outlast(k.removeFiles); err != nil {
		return d.Fail(fmt.Errorf("removal of the commit journal: %w", err))
	}
	j.mu.Lock()
	j.seq, j.synced, j.anchoredSeq, j.tail = j.last, j.last, j.last, j.last+1
	j.mu.Unlock()
	j.ready.Store(false)
	j.broken.Store(false)
	return nil
}

// removeFiles deletes the journal's files, if there may be any. work is held.
func (k *keeper) removeFiles() (err error) {
	if k.onDisk {
		err = journal.Remove(k.d.FS, k.j.cfg.JournalLocation())
		k.onDisk = err != nil
	}
	return err
}
