package partlog

import (
	"cmp"
	"fmt"
	"slices"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// Checkpoint writes each log's recovery point, log start offset and high watermark, after syncing the
// files that recovery depends on. With final set, appends have stopped, and it also writes the files
// that a clean startup needs. It drops the entries of the names that are not present.
//
// Below the recovery point, recovery trusts the indexes of sealed segments and the leader epoch file.
// Only the final checkpoint covers many such files with one sync of the file system.
func (d *Dir) Checkpoint(final bool, present func() map[TopicPartition]bool) error {
	if err := d.Offline(); err != nil {
		return err
	}
	if err := d.syncRelaxed(false, d.relaxedLogs()...); err != nil {
		return err
	}
	c := checkpointer{d: d, final: final, logs: SortLogs(slices.DeleteFunc(d.Owner.Logs(), func(l *Log) bool { return !l.isLoaded() }))}
	for more := true; more; more = len(c.logs) > 0 {
		if err := c.step(); err != nil {
			return err
		}
	}
	return d.WriteFailed(cmp.Or(d.Checkpoints.Write(present), c.skipped))
}

// checkpointer is a checkpoint in progress. It may have thousands of files to sync, so it takes a few logs at a time, and
// nothing but a change of their files waits for it.
type checkpointer struct {
	d       *Dir
	final   bool
	logs    []*Log // that are left
	skipped error  // why a log keeps its old entries
}

// step syncs the files of the next logs, and stages their entries. It goes against the order of holdFiles, or a truncation of many
// logs would follow it through all steps. So it must not wait for a log while it holds another.
func (c *checkpointer) step() error {
	d := c.d
	work := checkpointWork{inSteps: !c.final, all: c.final && d.Recoverer.unsynced.Load()}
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
	d.Checkpoints.Stage(d.replacing(entries))
	return d.Offline() // another goroutine may have taken the report of a failed write
}

// SyncFiles makes files and directories durable. It covers many with one sync of the file system.
func (d *Dir) SyncFiles(files []disk.SyncTarget) error {
	return (&checkpointWork{files: files}).sync(d)
}
