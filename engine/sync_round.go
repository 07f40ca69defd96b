package engine

import (
	"sync"

	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
)

// syncTarget is one thing to make durable: an open file, a pinned segment, a file by path, or the
// entries of a directory.
type syncTarget struct {
	file     vfs.File
	segment  *segment.Segment // its syncMu is taken
	path     string
	dir      string
	optional bool // a missing file or directory is fine
}

func (t *syncTarget) sync(fsys vfs.FS) error {
	switch {
	case t.file != nil:
		return t.file.Sync()
	case t.segment != nil:
		return t.segment.Sync()
	case t.dir != "":
		return t.unlessMissing(fsys.SyncDir(t.dir))
	}
	return t.unlessMissing(vfs.SyncFile(fsys, t.path))
}

func (t *syncTarget) unlessMissing(err error) error {
	if t.optional && vfs.IsNotExist(err) {
		return nil
	}
	return err
}

// roundSyncer syncs the segments of one commit round, and their directory entries. The implementations
// are here and in ring_syncer.go.
type roundSyncer interface {
	// syncRound returns nil once all targets are durable, or else the first error. It does not access
	// a target after it returns. Calls must not overlap.
	syncRound(targets []syncTarget) error
	// name identifies the implementation in CommitStats.
	name() string
	// close releases the syncer's resources. It is called by the goroutine that called syncRound.
	close()
}

// threadSyncer syncs the targets on a few goroutines that it starts for the round. It syncs a single
// target on the caller's goroutine.
type threadSyncer struct {
	fs      vfs.FS
	threads int
}

func (t *threadSyncer) name() string { return "fdatasync" }
func (t *threadSyncer) close()       {}

func (t *threadSyncer) syncRound(targets []syncTarget) error {
	if len(targets) == 1 {
		return targets[0].sync(t.fs)
	}
	var (
		mu    sync.Mutex
		next  int
		first error
		wg    sync.WaitGroup
	)
	work := func() {
		for {
			mu.Lock()
			i := next
			next++
			failed := first != nil
			mu.Unlock()
			if i >= len(targets) || failed {
				return
			}
			if err := targets[i].sync(t.fs); err != nil {
				mu.Lock()
				if first == nil {
					first = err
				}
				mu.Unlock()
			}
		}
	}
	for range min(t.threads, len(targets)) - 1 {
		wg.Go(work)
	}
	work()
	wg.Wait()
	return first
}

// syncTogether syncs the targets of one step of background work.
func (d *logDir) syncTogether(targets []syncTarget) error {
	if len(targets) == 0 {
		return nil
	}
	syncer := threadSyncer{fs: d.m.fs, threads: maxStepSyncs}
	if d.m.cfg.Stepped {
		syncer.threads = 1
	}
	return syncer.syncRound(targets)
}
