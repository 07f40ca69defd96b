package sim

import (
	"context"
	"slices"
	"time"

	"kserver/cluster/tier/manifest"
)

// backupRetention is the remote.log.backup.retention.ms of the nodes.
const backupRetention = 15 * time.Second

// deletedRange is a range of uploaded offsets that the start of a manifest has passed at a time.
type deletedRange struct {
	start, end int64
	at         time.Duration
}

// keepsDeleted checks that a copy would have the uploaded records that were deleted lately. m replaces the manifest before.
func (c *checks) keepsDeleted(name partition, before, m *manifest.Manifest) {
	remote, now := &c.logNamed(name).remote, c.w.elapsed()
	if end := min(m.Start, before.End()); before.Start < end {
		remote.recent = append(remote.recent, deletedRange{before.Start, end, now})
	}
	for i := range remote.recent { // a new leader that has missed a deletion has the records again, and uploads them
		remote.recent[i].end = min(remote.recent[i].end, m.Start)
	}
	// A write of the manifest may have been under way for a while.
	remote.recent = slices.DeleteFunc(remote.recent, func(r deletedRange) bool { return now-r.at > backupRetention/2 })
	if len(remote.recent) == 0 || len(c.w.store.altered) > 0 || c.mayHaveLost() {
		return
	}
	all, _, err := m.Undeleted(context.Background(), c.w.store)
	c.w.must(err)
	for _, r := range remote.recent {
		for offset := r.start; offset < r.end; {
			s, found := manifest.Find(all.Tail, offset)
			if !found || offset < all.Start {
				c.w.failf("%s: the bucket lacks offset %d, which was deleted %v ago", name, offset, now-r.at)
			}
			offset = s.End
		}
	}
}
