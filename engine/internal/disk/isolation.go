package disk

import (
	"fmt"
	"time"

	"kserver/engine/internal/ondisk"
)

// When one of several disks hangs, the logs on the others must stay in service. So no thread that serves all of
// them may wait for an isolated directory without a bound:
//
//   - An event loop appends only if another thread can take it over, because even a write to the page cache waits for a frozen
//     file system.
//   - Only WatchConfig.Writers callers append at a time. The others wait for their turn while the disk makes
//     progress, and are rejected when it makes none.
//   - The thread that applies metadata defers its changes while the disk makes no progress (changes.go).

// isolation is the state of an isolated directory.
type isolation struct {
	turns  chan struct{} // has an element for each writer; nil if the directory is not isolated
	writes PendingIO
}

// Isolated reports whether these rules apply.
func (d *Dir) Isolated() bool { return d.isolation.turns != nil }

// isolationPoll is how often a caller that waits for an isolated directory checks whether it hangs.
const isolationPoll = 10 * time.Millisecond

// InTurn runs write, which may wait for the disk, unless the directory is isolated and hangs.
func (d *Dir) InTurn(write func() error) error {
	if !d.Isolated() {
		return write()
	}
	if err := d.awaitTurn(); err != nil {
		return err
	}
	defer d.EndTurn()
	return write()
}

// TryTurn takes a turn of an isolated directory if one is free. The caller must then call EndTurn.
func (d *Dir) TryTurn() bool {
	select {
	case d.isolation.turns <- struct{}{}:
		d.isolation.writes.Begin()
		return true
	default:
		return false
	}
}

// EndTurn gives a turn back.
func (d *Dir) EndTurn() {
	d.isolation.writes.End()
	<-d.isolation.turns
}

func (d *Dir) awaitTurn() error {
	if d.TryTurn() {
		return nil
	}
	poll := time.NewTicker(isolationPoll)
	defer poll.Stop()
	for d.isolation.writes.Wait() < d.watch.cfg.Timeout/stallTicks {
		select {
		case d.isolation.turns <- struct{}{}:
			d.isolation.writes.Begin()
			return nil
		case <-poll.C:
		}
	}
	return fmt.Errorf("%w: writes to %s do not complete", ondisk.ErrStorage, d.Path)
}
