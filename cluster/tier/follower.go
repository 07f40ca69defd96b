package tier

import (
	"errors"
	"time"

	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
)

// maxPollIntervals bounds the pause of a follower that finds no new segments in the manifest.
const maxPollIntervals = 10

// follower learns how much of its log the leader has uploaded.
type follower struct {
	*task
	uploaded int64 // what the log was told
	misses   int   // reads of the manifest since uploaded last rose
}

func (f *follower) step() (time.Duration, error) {
	if !f.enabled {
		return never, nil
	}
	if f.log.LocalRetentionEnd() <= max(f.uploaded, f.log.LocalLogStartOffset()) {
		return f.m.cfg.Interval, nil // local retention does not wait for the store
	}
	generation, err := f.m.cfg.Generation()
	if err != nil {
		return 0, err // the store reports why
	}
	end, err := f.readUploaded(generation)
	if err != nil {
		return 0, f.report(OpFollow, err)
	}
	if f.misses++; end > f.uploaded {
		f.uploaded, f.misses = end, 0
		f.setUploaded(end)
	}
	return f.m.cfg.Interval * time.Duration(min(f.misses+1, maxPollIntervals)), nil
}

// readUploaded returns the offset up to which the store has this log's records, or 0.
func (f *follower) readUploaded(generation int64) (int64, error) {
	m, _, err := manifest.Load(f.ctx, f.m.cfg.Store, f.p.id)
	if errors.Is(err, objstore.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	f.p.learn(m)
	if m.Generation != generation || m.LeaderEpoch != f.epoch {
		return 0, nil // the leader may yet cut this manifest back
	}
	if m, err = f.sharedPrefix(m, f.log.LastStableOffset()); err != nil || m.Empty() {
		return 0, err
	}
	return m.End(), nil
}
