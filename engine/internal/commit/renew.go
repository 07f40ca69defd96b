package commit

import (
	"fmt"
	"slices"

	"kserver/engine/internal/place"
	"kserver/engine/journal"
)

// Renew has all records that are now in the journal's files overwritten soon, while rounds go on using the journal. It marks the
// files as stale, and frees them. The keeper then fills each with zeros before it is used again.
func (c *Committer) Renew() {
	left := c.leaveFiles()
	if c.Flush() == nil && !left {
		c.journal.retire()
	}
	c.keeper.loop.Wake()
}

// leaveFiles marks the files as stale. The file with the newest frame is never free, so it also begins another with an empty frame.
// It returns false if there is no journal, or no room for that.
func (c *Committer) leaveFiles() bool {
	defer c.Exclude()()
	j, r := c.journal, round{c: c}
	if !j.ready.Load() || j.broken.Load() || c.dir.Offline() != nil {
		return false
	}
	j.mu.Lock()
	for _, file := range j.files {
		file.stale = file.newest > 0
	}
	j.files[j.current].used = j.fileBytes
	j.mu.Unlock()
	if !r.reserve(place.OnWorker) {
		return false
	}
	r.write()
	if err := r.confirm(); err != nil {
		_ = c.dir.Fail(err) // appends get the error
	}
	return true
}

// toWipe returns a stale file that is free, or nil. mu is held.
func (j *commitJournal) toWipe() *journalFile {
	if i := slices.IndexFunc(j.files, func(f *journalFile) bool { return f.stale && j.reusable(f) }); i >= 0 {
		return j.files[i]
	}
	return nil
}

// wipe fills such a file with zeros, and returns false if there is none. work is held.
func (k *keeper) wipe() bool {
	j := k.j
	j.mu.Lock()
	file := j.toWipe()
	j.mu.Unlock()
	if file == nil {
		return false
	}
	if err := journal.Zero(file.f, j.fileBytes); err != nil && !j.giveUp(err, j.onOtherDevice()) {
		_ = k.d.Fail(fmt.Errorf("renewal of the commit journal: %w", err)) // appends get the error
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	file.stale, file.newest = false, 0
	return true
}
