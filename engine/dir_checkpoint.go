package engine

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"kserver/engine/internal/commit"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// Checkpoint writes the recovery points, log start offsets and high watermarks of all directories.
func (m *LogManager) Checkpoint() (err error) {
	for _, d := range m.dirs {
		err = errors.Join(err, d.flushAndCheckpoint())
	}
	return err
}

// flushAndCheckpoint flushes the journal first, so that the next start has little to replay.
func (d *logDir) flushAndCheckpoint() error {
	if d.Offline() != nil {
		return nil
	}
	return cmp.Or(d.committer.Flush(), d.checkpoint(false))
}

// checkpoint writes each log's recovery point, log start offset and high watermark, after syncing the
// files that recovery depends on. With final set, appends have stopped, and it also writes the files
// that a clean startup needs.
//
// Below the recovery point, recovery trusts the indexes of sealed segments and the leader epoch file.
// Only the final checkpoint covers many such files with one sync of the file system.
func (d *logDir) checkpoint(final bool) error {
	if err := d.Offline(); err != nil {
		return err
	}
	if err := d.syncRelaxed(false, d.relaxedLogs()...); err != nil {
		return err
	}
	c := checkpointer{d: d, final: final, logs: sortedLogs(slices.DeleteFunc(d.logs(), func(l *Log) bool { return !l.isLoaded() }))}
	for more := true; more; more = len(c.logs) > 0 {
		if err := c.step(); err != nil {
			return err
		}
	}
	return d.WriteFailed(cmp.Or(d.checkpoints.Write(d.present), c.skipped))
}

// checkpointer is a checkpoint in progress. It may have thousands of files to sync, so it takes a few logs at a time, and
// nothing but a change of their files waits for it.
type checkpointer struct {
	d       *logDir
	final   bool
	logs    []*Log // that are left
	skipped error  // why a log keeps its old entries
}

// step syncs the files of the next logs, and stages their entries. It goes against the order of holdFiles, or a truncation of many
// logs would follow it through all steps. So it must not wait for a log while it holds another.
func (c *checkpointer) step() error {
	d := c.d
	work := checkpointWork{inSteps: !c.final, all: c.final && d.recoverer.unsynced.Load()}
	entries := map[*Log]ondisk.LogOffsets{}
	for first := true; len(c.logs) > 0 && (!work.inSteps || len(work.files) < disk.BulkSyncs); first = false {
		l := c.logs[len(c.logs)-1]
		if first {
			l.filesMu.Lock()
		} else if !l.filesMu.TryLock() {
			break
		}
		defer l.filesMu.Unlock()
		c.logs = c.logs[:len(c.logs)-1]
		if l.dir() != d {
			continue
		}
		switch o, err := work.add(l, c.final); {
		case err == nil:
			entries[l] = o
		case vfs.IsExhausted(err):
			c.skipped = cmp.Or(c.skipped, fmt.Errorf("checkpoint of %s: %w", l.tp, err))
		default:
			return d.Fail(fmt.Errorf("checkpoint of %s: %w", l.tp, err))
		}
	}
	if err := work.finish(d); err != nil {
		return d.WriteFailed(err)
	}
	d.checkpoints.Stage(d.replacing(entries))
	return d.Offline() // another goroutine may have taken the report of a failed write
}

// checkpointWork collects what a checkpoint has to make durable.
type checkpointWork struct {
	files   []disk.SyncTarget
	renames []pendingRename
	redo    []func() // called if the work fails, so that the next checkpoint repeats it
	all     bool     // sync the whole file system once
	inSteps bool     // avoid that: it would write all cached records at once, and commits would wait
}

// pendingRename is a file of a log that was written as path+ondisk.TmpSuffix.
type pendingRename struct {
	log  *Log
	path string
}

// replace schedules a pendingRename.
func (w *checkpointWork) replace(l *Log, path string, redo func()) {
	w.files = append(w.files, disk.SyncTarget{Path: path + ondisk.TmpSuffix, Optional: true})
	w.renames, w.redo = append(w.renames, pendingRename{l, path}), append(w.redo, redo)
}

// finish syncs the files, renames the temporary files, and syncs their directories. It ignores files
// of logs that were deleted meanwhile. The filesMu of its logs are held, and no appendMu.
func (w *checkpointWork) finish(d *logDir) error {
	err := w.sync(d)
	if err == nil {
		err = w.rename()
	}
	if err == nil {
		err = w.sync(d)
	}
	if err != nil {
		for _, redo := range w.redo {
			redo()
		}
	}
	return err
}

// rename gives the temporary files their final names and queues their directories for a sync.
func (w *checkpointWork) rename() error {
	for _, r := range w.renames {
		if err := r.commit(); err != nil && !vfs.IsNotExist(err) {
			return err
		}
		w.files = append(w.files, disk.SyncTarget{Dir: filepath.Dir(r.path), Optional: true})
	}
	w.renames = nil
	return nil
}

func (w *checkpointWork) sync(d *logDir) error {
	files, all := w.files, w.all
	w.files, w.all = nil, false
	if all || !w.inSteps && len(files) > disk.BulkSyncs {
		return d.FS.SyncAll(d.Path)
	}
	for step := range slices.Chunk(files, commit.MinStepSyncs) {
		if err := d.Sync(len(step), step...); err != nil {
			return err
		}
	}
	return nil
}
