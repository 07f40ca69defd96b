package partlog

import (
	"fmt"
	"slices"
	"sort"
	"strings"
	"sync"

	"kserver/engine/internal/ondisk"
)

// leaderEpochs stores the start offset of each leader epoch of a log. Epoch and offset strictly
// increase from entry to entry. Kafka's LeaderEpochFileCache. Safe for concurrent use.
//
// An epoch starts where the batch before it ends. Compaction keeps the header of each epoch's last batch, so a new replica
// finds the same offsets. If Kafka or an earlier release has removed that batch, the start is too early, which is safe: a
// follower truncates more than it must. A start that is too late would let it keep divergent records.
//
// Batches carry their epoch, so the file only has to be as new as the recovery point: it is written by
// checkpoints and by saveEpochs, not by appends.
type leaderEpochs struct {
	mu      sync.Mutex
	entries []ondisk.EpochEntry
	changed bool // since it was last written
}

// assign notes that epoch begins at start, unless the epoch or a newer one is known.
func (c *leaderEpochs) assign(epoch int32, start int64) {
	if epoch < 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := len(c.entries); n > 0 && c.entries[n-1].Epoch >= epoch {
		return
	}
	// Drop earlier epochs that have no records.
	for n := len(c.entries); n > 0 && c.entries[n-1].Start >= start; n-- {
		c.entries = c.entries[:n-1]
	}
	c.entries = append(c.entries, ondisk.EpochEntry{Epoch: epoch, Start: start})
	c.changed = true
}

// list returns the epochs, oldest first.
func (c *leaderEpochs) list() []ondisk.EpochEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.entries)
}

// prepend adds the epochs of earlier offsets.
func (c *leaderEpochs) prepend(earlier []ondisk.EpochEntry) {
	later := c.list()
	c.clear()
	for _, e := range slices.Concat(earlier, later) {
		c.assign(e.Epoch, e.Start)
	}
}

// clear forgets all epochs.
func (c *leaderEpochs) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries, c.changed = nil, true
}

// unload empties the cache of a log that is no longer loaded; the file stays as it is.
func (c *leaderEpochs) unload() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries, c.changed = nil, false
}

// latest is the newest epoch, -1 if there is none.
func (c *leaderEpochs) latest() int32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := len(c.entries); n > 0 {
		return c.entries[n-1].Epoch
	}
	return -1
}

// endOffset implements OffsetForLeaderEpoch: it returns the largest epoch that is at most epoch, and
// its end offset. leading is the epoch in which this broker leads, or -1; until that epoch has a
// batch, it starts at the log end. An epoch without batches ends where the next one begins. The result
// is (-1, -1) if epoch is newer than all known epochs.
func (c *leaderEpochs) endOffset(epoch, leading int32, logEnd int64) (found int32, end int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := len(c.entries)
	newest := leading
	if n > 0 {
		newest = max(newest, c.entries[n-1].Epoch)
	}
	if epoch < 0 || epoch > newest {
		return -1, -1
	}
	if epoch == newest {
		return epoch, logEnd
	}
	i := sort.Search(n, func(i int) bool { return c.entries[i].Epoch > epoch }) // first newer one
	found, end = epoch, logEnd
	if i < n {
		end = c.entries[i].Start
	}
	if i > 0 {
		found = c.entries[i-1].Epoch
	}
	return found, end
}

// at is the epoch of the record at offset, -1 if none is known.
func (c *leaderEpochs) at(offset int64) int32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := sort.Search(len(c.entries), func(i int) bool { return c.entries[i].Start > offset }) // first later one
	if i == 0 {
		return -1
	}
	return c.entries[i-1].Epoch
}

// truncateFromEnd drops the epochs that start at or after end.
func (c *leaderEpochs) truncateFromEnd(end int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := sort.Search(len(c.entries), func(i int) bool { return c.entries[i].Start >= end })
	if n < len(c.entries) {
		c.entries, c.changed = c.entries[:n], true
	}
}

// fitEnd is truncateFromEnd for epochs that were read from the file. It keeps the oldest epoch if that starts at end:
// truncateFromStart has moved it there, when all records of the log expired.
func (c *leaderEpochs) fitEnd(end int64) {
	if end > 0 && c.at(end-1) < 0 {
		end++
	}
	c.truncateFromEnd(end)
}

// truncateFromStart drops the epochs that ended at or before start; the epoch that contains start then
// begins at start.
func (c *leaderEpochs) truncateFromStart(start int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := sort.Search(len(c.entries), func(i int) bool { return c.entries[i].Start > start })
	if n == 0 || (n == 1 && c.entries[0].Start == start) {
		return
	}
	c.entries = append([]ondisk.EpochEntry(nil), c.entries[n-1:]...)
	c.entries[0].Start, c.changed = start, true
}

// take returns the file's contents if the epochs changed since the last call, otherwise nil. If
// writing them fails, call failed to mark them as changed again.
func (c *leaderEpochs) take() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.changed {
		return nil
	}
	c.changed = false
	return c.encodeLocked()
}

// encode returns the contents of the file.
func (c *leaderEpochs) encode() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.encodeLocked()
}

func (c *leaderEpochs) encodeLocked() []byte {
	var b strings.Builder
	fmt.Fprintf(&b, "0\n%d\n", len(c.entries))
	for _, e := range c.entries {
		fmt.Fprintf(&b, "%d %d\n", e.Epoch, e.Start)
	}
	return []byte(b.String())
}

func (c *leaderEpochs) failed() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changed = true
}

// parse replaces the cache with a file's contents.
func (c *leaderEpochs) parse(b []byte) error {
	entries, err := ondisk.ParseLeaderEpochs(b)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries, c.changed = entries, false
	return nil
}
