package disk

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"kserver/engine/internal/background"
	"kserver/engine/vfs"
)

// ShrinkStep is how much of a large file is freed at once: 8 MiB with pages of 4 KiB. No folio of the
// page cache is larger. Truncating in the middle of a folio would zero bytes that a socket may still
// have to send.
var ShrinkStep = int64(os.Getpagesize()) << 11

// remover removes deleted segments and partitions. It truncates large files in steps and pauses for as
// long as each step took, so that commits reach the device in between. On ext4 mounted with discard,
// freeing 2 GiB at once blocked producers for 1,300 ms; in steps, for 9 ms. Producers may be faster than that, so the
// files are removed at once when they take more space than is left for records.
//
// Only the janitor accesses its fields. Only removals with large files are queued, so the disk size
// bounds the queue. The next startup finds any files left at shutdown.
type remover struct {
	d       *Dir
	janitor *background.Janitor
	queue   []removal
	bytes   int64    // of all removals in the queue
	file    vfs.File // the file of queue[0] being truncated; nil between files
}

// removal is a file or a directory to remove.
type removal struct {
	path  string
	bytes int64    // of its large files
	large []string // its files that still have to be truncated
}

// Remove removes files or directories after a delay. They must already be renamed for deletion.
func (d *Dir) Remove(delay time.Duration, paths ...string) {
	d.remover.janitor.After(delay, func() {
		for _, path := range paths {
			d.remover.begin(path)
		}
	})
}

func (r *remover) begin(path string) {
	next := removal{path: path}
	if s, ok := r.d.FS.FS.(vfs.Shrinker); ok {
		next.large, next.bytes = s.LargeFiles(path, ShrinkStep)
	}
	if len(next.large) == 0 {
		r.remove(path)
		return
	}
	r.bytes += next.bytes
	if r.queue = append(r.queue, next); len(r.queue) == 1 {
		r.step()
	}
}

// step does the next piece of work and schedules the following step on the janitor.
func (r *remover) step() {
	began := r.d.Clock.Now()
	var err error
	next := &r.queue[0]
	switch {
	case r.d.Offline() != nil: // the next startup finds the remaining files
		r.drop()
	case r.urgent(), r.file == nil && len(next.large) == 0:
		r.remove(next.path)
		r.drop()
	case r.file != nil:
		err = r.cut()
	default:
		err = r.open(next)
	}
	switch {
	case IsFailure(err):
		r.d.Fail(fmt.Errorf("truncation of the deleted file %s: %w", next.path, err))
	case err != nil:
		r.d.Logger.Warn("could not shrink a deleted file in steps: removing it at once", "path", next.path, "err", err)
		r.closeFile()
	}
	if len(r.queue) > 0 {
		r.janitor.After(r.d.Clock.Now().Sub(began), r.step)
	}
}

func (r *remover) urgent() bool {
	free, reserve := r.d.FreeSpace()
	return free-reserve < r.bytes
}

// drop ends the first removal.
func (r *remover) drop() {
	r.closeFile()
	r.queue, r.bytes = r.queue[1:], r.bytes-r.queue[0].bytes
}

// open opens the next large file for truncation, unless a reader has it open or a backup has a hard
// link to it.
func (r *remover) open(next *removal) error {
	f, ok := r.d.FS.FS.(vfs.Shrinker).OpenUnshared(next.large[0])
	if next.large = next.large[1:]; !ok {
		return nil
	}
	r.file = f
	return r.d.FS.SyncDir(filepath.Dir(next.path)) // a crash must not restore a truncated file under its old name
}

// cut truncates the file by up to ShrinkStep bytes.
func (r *remover) cut() error {
	size, err := r.file.Size()
	if err != nil || size == 0 {
		r.closeFile()
		return err
	}
	return r.file.Truncate((size - 1) / ShrinkStep * ShrinkStep)
}

func (r *remover) closeFile() {
	if r.file != nil {
		_ = r.file.Close() // the file is being deleted
		r.file = nil
	}
}

func (r *remover) remove(path string) {
	if err := r.d.FS.RemoveAll(path); vfs.IsDiskFull(err) { // XFS may need space even for this
		r.d.Remove(SpaceCheckInterval, path)
	} else if err != nil {
		r.d.Logger.Warn("could not remove deleted files", "path", path, "err", err)
	}
}
