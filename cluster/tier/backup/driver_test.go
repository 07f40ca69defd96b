package backup

import (
	"time"

	"kserver/cluster/replica"
	"kserver/cluster/tier/manifest"
	"kserver/engine"
)

type leadership struct {
	*replica.Partition
	epoch int32
}

// startSnapshots takes snapshots in place of package tier, until the current service is closed.
func (b *broker) startSnapshots() {
	b.snapshotters = map[leadership]*Snapshotter{}
	b.service.repeat(b.world, interval, b.snapshotAll)
}

func (b *broker) snapshotAll() {
	for t := range b.image.Topics() {
		p, missing := b.replicas.Partition(t.Name, 0)
		if missing != nil || !p.Log().Config().Compact || p.Activate() != nil || p.Restoring() || p.HighWatermark() == 0 {
			continue
		}
		l := leadership{p, p.Leadership().LeaderEpoch}
		if b.snapshotters[l] == nil {
			b.snapshotters[l] = &Snapshotter{
				Store: b.store, Log: p.Log(), Partition: manifest.Partition{TopicID: t.ID}, LeaderEpoch: l.epoch,
				MayGiveUp: func(int64, int32) bool { return false }, Needed: func(int64) bool { return false },
				KeepsDeleted: func(time.Time) bool { return false },
			}
		}
		b.service.failed("take a snapshot", b.snapshot(b.snapshotters[l]))
	}
}

func (b *broker) snapshot(s *Snapshotter) error {
	pinned := engine.UploadsOf(s.Log).PinCommitted()
	defer pinned.Release()
	if !s.Outdated(pinned, 1, b.clock.Now()) {
		return nil
	}
	_, err := s.Begin(b.t.Context(), pinned, b.image.Identity(), 1, b.clock.Now())
	for err == nil && !s.Copied() {
		err = s.CopyPart(func(int) bool { return true })
	}
	if err == nil {
		_, err = s.Commit(false)
	}
	return err
}
