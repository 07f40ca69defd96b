package observer

import (
	"time"

	"kserver/cluster/control/quorum"
	"kserver/cluster/metadata"
)

// sinceSnapshot tracks what has been committed since the last snapshot.
type sinceSnapshot struct {
	at       time.Time // when the last snapshot was started or restored, or when the observer was opened
	bytes    int64     // size of the batches since then
	epoch    int32     // of the last batch
	position quorum.Position
	writing  bool // a snapshot is being written on Config.Background
}

// considerSnapshot writes a snapshot of what is committed when one is due, and then trims the log.
func (o *Observer) considerSnapshot() {
	s, now := &o.since, o.cfg.Clock.Now()
	if s.writing || s.bytes == 0 || !o.cfg.Snapshots.Due(s.bytes, now.Sub(s.at)) {
		return
	}
	image := o.cfg.Image()
	if image.OpenTransaction() || image.Version+1 != o.applied {
		return
	}
	id, snapshot := metadata.SnapshotID{EndOffset: o.applied, Epoch: s.epoch}, s.position.Snapshot(image)
	s.writing, s.at, s.bytes = true, now, 0
	o.cfg.Background.Post(func() {
		size, err := o.dir.Save(id, snapshot, now)
		o.cfg.Executor.Post(func() {
			s.writing = false
			if err == nil {
				o.cfg.Logger.Info("metadata snapshot written", "offset", id.EndOffset, "bytes", size)
				err = o.trim(id)
			}
			if err != nil { // not fatal: the log still has the records, and the next snapshot may succeed
				o.cfg.Logger.Error("cannot write a metadata snapshot", "offset", id.EndOffset, "err", err)
			} else if !o.closed {
				o.considerSnapshot() // for the records that arrived meanwhile
			}
		})
	})
}

// trim deletes the snapshots and records that are past retention, after a new snapshot has been written.
func (o *Observer) trim(written metadata.SnapshotID) error {
	switch {
	case o.closed:
		return nil
	case written.Compare(o.snapshot) < 0: // a newer one was fetched meanwhile
		return o.removeOlderSnapshots()
	}
	o.snapshot = written
	return o.dir.Clean(o.cfg.Snapshots, o.cfg.Clock.Now(), o.cfg.Log.Size(), o.cfg.Log.DropBefore)
}
