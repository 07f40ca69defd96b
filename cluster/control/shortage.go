package control

import (
	"time"

	"kserver/engine/vfs"
)

// The quorum and the observer cannot skip or undo a file operation, so a failure stops the node. A
// shortage of file descriptors or memory must not do that. Their operations wait until it has passed,
// which looks like a slow disk to everything above them.

// shortagePause is the time between two attempts of an operation.
const shortagePause = 50 * time.Millisecond

// outlast calls op until it does not fail with a shortage, or the plane closes. An op that fails this
// way must be safe to repeat. Before Open has succeeded nothing is repeated, so that a limit that is
// too low fails the start.
func (p *Plane) outlast(op func() error) error {
	for {
		err := op()
		if !vfs.IsShortage(err) || !p.opened.Load() || p.closing.Load() {
			return err
		}
		if p.shortages.Allow(struct{}{}, p.cfg.Clock.Now()) {
			p.cfg.Logger.Warn("cannot access the cluster metadata on disk: will retry", "err", err)
		}
		time.Sleep(shortagePause) // not the injected clock: the caller's executor must stay blocked
	}
}

// outlastFor is Plane.outlast for an operation that has a result.
func outlastFor[T any](p *Plane, op func() (T, error)) (result T, err error) {
	err = p.outlast(func() error {
		result, err = op()
		return err
	})
	return result, err
}

// waitingFS is the plane's file system. It repeats the operations that the plane uses and that need a descriptor.
type waitingFS struct {
	vfs.FS
	p *Plane
}

func (p *Plane) waitingFS() vfs.FS { return waitingFS{p.cfg.FS, p} }

func (w waitingFS) Create(path string) (vfs.File, error) {
	return outlastFor(w.p, func() (vfs.File, error) { return w.FS.Create(path) })
}

func (w waitingFS) Open(path string) (vfs.File, error) {
	return outlastFor(w.p, func() (vfs.File, error) { return w.FS.Open(path) })
}

func (w waitingFS) List(path string) ([]vfs.Entry, error) {
	return outlastFor(w.p, func() ([]vfs.Entry, error) { return w.FS.List(path) })
}

func (w waitingFS) SyncDir(path string) error {
	return w.p.outlast(func() error { return w.FS.SyncDir(path) })
}
