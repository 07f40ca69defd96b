package backup

import (
	"slices"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/tier/manifest"
	"kserver/protocol/operations"
)

// A topic that is no longer compacted has no Snapshotter. Its last snapshot stays, because it may be the only backup of those
// records. The keeper removes the earlier versions when their recovery points have expired.

// pruneFormerSnapshots does so for all such topics.
func (s *Service) pruneFormerSnapshots() error {
	var points *Points
	for name, err := range directories(s.ctx, s.cfg.Store, snapshotsPrefix) {
		if err != nil {
			return err
		}
		id, err := metadata.ParseUUID(name)
		t, exists := s.cfg.Image().TopicByID(id)
		if err != nil || !exists || t.Internal || configs.Compacts(t.Configs, s.cfg.Defaults().Compact) {
			continue
		}
		if points == nil {
			if points, err = LoadPoints(s.ctx, s.cfg.Store); err != nil || points.Damage != nil {
				return err
			}
		}
		for i := range t.Partitions {
			p := manifest.Partition{TopicID: id, Index: int32(i)}
			if err := s.pruneVersions(p, points.Marks(p)); err != nil {
				return err
			}
		}
	}
	return nil
}

// pruneVersions removes the earlier versions of a snapshot that no mark names. It leaves a recent snapshot alone, whose mark may
// still be on its way to the points.
func (s *Service) pruneVersions(p manifest.Partition, marks []operations.Mark) error {
	now := s.cfg.Majority.Earliest(s.cfg.Clock.Now())
	old, err := LoadSnapshot(s.ctx, s.cfg.Store, p)
	if manifest.Lost(err) || (err == nil && now.Sub(old.Written) < staleMargin) {
		return nil
	} else if err != nil {
		return err
	}
	w, err := newArchiveWriter(s.ctx, s.cfg.Store, old, now)
	if err != nil {
		return err
	}
	w.next = *old
	w.next.Earlier = nil
	for _, v := range old.Earlier {
		if now.Before(v.KeepUntil) || slices.ContainsFunc(marks, func(m operations.Mark) bool { return m.Snapshot == v.Content }) {
			w.next.Earlier = append(w.next.Earlier, v)
		}
	}
	_, err = w.commit()
	return err
}
