package engine

import (
	"fmt"
	"time"
)

// When one of several disks hangs, the logs on the others must stay in service. So no thread that serves all of
// them may wait for an isolated directory without a bound:
//
//   - An append never runs on an event loop, because even a write to the page cache waits for a frozen file system.
//   - Only Config.WritersPerDir callers append at a time. The others wait for their turn while the disk makes
//     progress, and are rejected when it makes none.
//   - Follow does not wait for a change that hangs.
//
// The directory of the metadata log is not isolated, because the node cannot work without it.

// isolation is the state of an isolated directory.
type isolation struct {
	turns  chan struct{} // has an element for each writer; nil if the directory is not isolated
	writes pendingIO
}

// isolate chooses the directories that are isolated.
func (m *LogManager) isolate() {
	for _, d := range m.partitionDirs() {
		if len(m.cfg.Dirs) > 1 && m.cfg.StallTimeout > 0 && d != m.metadataDir() {
			d.isolation.turns = make(chan struct{}, max(1, m.cfg.WritersPerDir))
		}
	}
}

func (d *logDir) isolated() bool { return d.isolation.turns != nil }

// isolationPoll is how often a caller that waits for an isolated directory checks whether it hangs.
const isolationPoll = 10 * time.Millisecond

// inTurn runs write, which may wait for the disk, unless the directory is isolated and hangs.
func (d *logDir) inTurn(write func() error) error {
	if !d.isolated() {
		return write()
	}
	if err := d.awaitTurn(); err != nil {
		return err
	}
	d.isolation.writes.begin(d.m)
	defer func() {
		d.isolation.writes.end(d.m)
		<-d.isolation.turns
	}()
	return write()
}

func (d *logDir) awaitTurn() error {
	select {
	case d.isolation.turns <- struct{}{}:
		return nil
	default:
	}
	poll := time.NewTicker(isolationPoll)
	defer poll.Stop()
	for d.isolation.writes.wait(d.m) < d.m.cfg.StallTimeout/stallTicks {
		select {
		case d.isolation.turns <- struct{}{}:
			return nil
		case <-poll.C:
		}
	}
	return fmt.Errorf("%w: writes to %s do not complete", ErrStorage, d.path)
}

// awaitChangesUnlessStalled is AwaitChanges, but gives up when an isolated directory is stalled.
func (l *Log) awaitChangesUnlessStalled() {
	if !l.dir().isolated() || !l.isLoaded() {
		l.AwaitChanges()
		return
	}
	for pause := 50 * time.Microsecond; !l.appendMu.wasFree() && !l.Stalled(); pause = min(2*pause, isolationPoll) {
		time.Sleep(pause)
	}
}
