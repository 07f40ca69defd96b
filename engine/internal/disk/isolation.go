package disk

import (
	"fmt"
	"time"

	"kserver/engine/internal/ondisk"
)

// When one of several disks hangs, the logs on the others must stay in service. So no thread that serves all of
// them may wait for an isolated directory without a bound:
//
//   - An event loop appends only in an attempt (place.InAttempt), because even a write to the page cache waits for a frozen
//     file system.
//   - An append needs one of WatchConfig.Writers slots. A worker waits for a slot while the disk makes progress, and is
//     rejected when it makes none.
//   - The thread that applies metadata defers its changes while the disk makes no progress (changes.go).

// isolation is the state of an isolated directory.
type isolation struct {
	slots  chan struct{} // has an element for each writer; nil if the directory is not isolated
	writes PendingIO
}

// Isolated reports whether these rules apply.
func (d *Dir) Isolated() bool { return d.isolation.slots != nil }

// isolationPoll is how often a caller that waits for an isolated directory checks whether it hangs.
const isolationPoll = 10 * time.Millisecond

// WithSlot runs write, which may wait for the disk. In an isolated directory it first waits for a slot, and fails if the disk hangs.
func (d *Dir) WithSlot(write func() error) error {
	if !d.Isolated() {
		return write()
	}
	if !d.TrySlot() && !d.awaitSlot() {
		return fmt.Errorf("%w: writes to %s do not complete", ondisk.ErrStorage, d.Path)
	}
	defer d.ReleaseSlot()
	return write()
}

// TrySlot takes a slot of an isolated directory if one is free. The caller must then call ReleaseSlot.
func (d *Dir) TrySlot() bool {
	select {
	case d.isolation.slots <- struct{}{}:
		d.isolation.writes.Begin()
		return true
	default:
		return false
	}
}

// ReleaseSlot gives a slot back.
func (d *Dir) ReleaseSlot() {
	d.isolation.writes.End()
	<-d.isolation.slots
}

func (d *Dir) awaitSlot() bool {
	poll := time.NewTicker(isolationPoll)
	defer poll.Stop()
	for d.isolation.writes.Wait() < d.watch.cfg.Timeout/stallTicks {
		select {
		case d.isolation.slots <- struct{}{}:
			d.isolation.writes.Begin()
			return true
		case <-poll.C:
		}
	}
	return false
}
