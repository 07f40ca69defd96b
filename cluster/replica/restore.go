package replica

import (
	"errors"
	"slices"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/protocol"
)

// A leader whose log lacks records that the bucket has must not hand out their offsets again. That is
// so after a restore, and when a tiered or compacted partition has lost all its replicas. Such a leader
// refuses all requests until Config.Restore has filled its log. Its followers then copy it as usual.

// Snapshotted reports whether the bucket gets snapshots of a topic if that is compacted. Of the internal
// topics, a restore needs only the group offsets.
func Snapshotted(topic string) bool {
	return topic == protocol.ConsumerOffsetsTopic || !protocol.IsInternalTopic(topic)
}

// setRestore fills in what a leader's log must have to serve without a look at the bucket.
func (m *Manager) setRestore(l *Leadership, p *Partition, s *Settings) {
	l.Rehearsal = s.Image != nil && s.Image.Rehearsal()
	hasSnapshots := s.Log.Compact && Snapshotted(p.TopicPartition().Topic)
	stored := s.Log.Tiered || (hasSnapshots && !p.keepsServing(l.LeaderEpoch))
	// A new partition has no uploads. The first leader epoch alone does not show that: a sole broker keeps it over a restart.
	mayHaveUploads := m.cfg.Restore != nil && stored && (l.LeaderEpoch > 0 || p.reopened)
	l.MayRestore = l.RestoreTo > 0 || mayHaveUploads
}

// keepsServing reports whether this leader serves already, and no other can have led before leaderEpoch.
// It must not begin to wait for the bucket: a coordinator keeps its state over such a change.
func (p *Partition) keepsServing(leaderEpoch int32) bool {
	l := p.leadership.Load()
	restored := p.activated.Load() && !p.restoring(l)
	return l.IsLeader && leaderEpoch <= l.LeaderEpoch+1 && (!l.MayRestore || restored)
}

// Restoring reports whether this leader waits for records from the bucket. The partition must be activated.
func (p *Partition) Restoring() bool { return p.restoring(p.leadership.Load()) }

func (p *Partition) restoring(l *Leadership) bool {
	if !l.MayRestore {
		return false
	}
	if r := p.restored.Load(); r != nil && r.epoch == l.LeaderEpoch {
		return !r.finished
	}
	return holdingsOf(p.log).asLeader(l.RestoreTo, p.openBefore(p.settled(l))) == restore
}

// CheckRestored returns nil if consumers can read up to the offset end, and reads the last record to find out.
// It may block on the disk. The partition must be activated.
func (p *Partition) CheckRestored(end int64) error {
	if p.Restoring() {
		return errors.New("it waits for its records from the bucket")
	}
	last := FetchRequest{Offset: max(end-1, p.log.LogStartOffset()), MaxBytes: 1, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}
	res, _ := p.Read(&last, last.MaxBytes, true, false)
	if res.Range != nil {
		res.Range.Release()
	}
	switch {
	case res.Err != nil:
		return res.Err
	case res.AwaitsRemote:
		return errors.New("its last records are being downloaded")
	case res.LastStableOffset < end:
		return errors.New("its last records are not yet committed")
	}
	return nil
}

// restoreProgress is how far the Restoration of a leader epoch has come. It is never modified.
type restoreProgress struct {
	epoch    int32
	finished bool
}

// settled returns the offset below which the log came from the bucket or has gone there. A transaction that
// began before it has ended, or is one that a Restoration ends.
func (p *Partition) settled(l *Leadership) int64 {
	if local := p.log.LocalLogStartOffset(); local > p.log.LogStartOffset() {
		return max(local, l.RestoreTo)
	}
	return l.RestoreTo
}

// openBefore reports whether a transaction that began before offset is open. A log has such a transaction
// if the leader that restored it failed before its markers were written and replicated.
func (p *Partition) openBefore(offset int64) bool {
	return p.log.LastStableOffset() < offset && p.log.FirstOpenTxnOffset() < offset
}

// Restoration fills the log of a leader that is Restoring. One goroutine at a time may use it. Its
// methods block on the disk, and fail once the leader epoch has ended.
type Restoration struct {
	*Partition
	epoch int32
	began engine.Completeness
}

// BeginRestore returns nil if the partition is not Restoring. It blocks on the disk.
func (p *Partition) BeginRestore() (*Restoration, error) {
	l := p.leadership.Load()
	if p.gone.Load() != 0 || !l.IsLeader {
		return nil, nil
	}
	if err := p.Activate(); err != nil || !p.restoring(l) {
		return nil, err
	}
	p.restored.Store(&restoreProgress{epoch: l.LeaderEpoch})
	return &Restoration{p, l.LeaderEpoch, p.log.Completeness()}, nil
}

// RestartAt replaces the log with an empty one that continues at offset; see engine.Writer.RestartAt.
func (r *Restoration) RestartAt(offset, logStart int64, epochs []engine.EpochEntry, producers []byte) error {
	if err := r.writer().RestartAt(offset, logStart, epochs, producers); err != nil {
		return err
	}
	r.truncated()
	return nil
}

func (r *Restoration) writer() engine.Writer { return r.log.AsLeader(r.epoch) }

// BeginCopy marks the log as unfinished until Finish, so that no later leader serves a part of a snapshot.
// It discards what was copied in an earlier leader epoch, whose tombstones the snapshot may no longer have.
func (r *Restoration) BeginCopy() error {
	h := holdingsOf(r.log)
	copiedEarlier := h.State == engine.Copying && h.Epoch != r.epoch
	if !h.empty() && (h.State == engine.MaybeShort || copiedEarlier) {
		if err := r.RestartAt(h.start, h.start, nil, nil); err != nil {
			return err
		}
	}
	return r.writer().BeginFirstCopy()
}

// Lost reports whether the log may lack records that were committed: it replaces a missing log, its copy is
// unfinished, or an election may have passed over such records.
func (r *Restoration) Lost(image *metadata.MetadataImage) bool {
	recovered := r.epoch >= metadata.RecoveryEpochGap
	return r.began.Replaced || r.log.Completeness().Partial() || recovered || image.UncleanSince(r.ID(), -1)
}

// Unused reports whether the partition is known never to have had a record, so that the bucket need not be asked. An empty
// log does not show that: it may be an old copy. But this one has been in service, and no election since was unclean.
func (r *Restoration) Unused(image *metadata.MetadataImage) bool {
	r.mu.Lock()
	served := r.served
	r.mu.Unlock()
	electionsNoted := image.HasOwnFeatures()
	return served && electionsNoted && r.log.LogEndOffset() == 0 && r.Leadership().RestoreTo == 0 && !r.Lost(image)
}

// LeaderEpoch returns the leader epoch of the Restoration.
func (r *Restoration) LeaderEpoch() int32 { return r.epoch }

// AppendStored appends batches with the offsets and leader epochs that they have.
func (r *Restoration) AppendStored(batches []byte) error {
	return r.log.AppendRestored(batches, r.epoch)
}

// AppendNew appends a batch of the broker's own at the end of the log.
func (r *Restoration) AppendNew(batch []byte) error {
	_, err := r.log.AppendAsLeader(batch, engine.AppendOptions{LeaderEpoch: r.epoch, Origin: engine.OriginCoordinator})
	return err
}

// Finish lets the partition serve. It first ends the open transactions that began before storedEnd,
// the end of the records in the bucket: no coordinator will write their outcome again. Those of the producers
// in commits are committed, and the others aborted.
func (r *Restoration) Finish(storedEnd int64, commits ...int64) error {
	settled := max(storedEnd, r.settled(r.leadership.Load()))
	r.mu.Lock()
	r.state.Restored(r.epoch, r.log.LogEndOffset())
	r.mu.Unlock()
	for _, open := range r.log.OpenTxns() {
		if open.CurrentTxnStartOffset >= settled || r.Leadership().Mirror.ReadOnly() { // a link copies the markers again
			continue
		}
		marker, err := r.markerFor(open, slices.Contains(commits, open.ProducerID))
		if err != nil {
			return err
		}
		if err := r.AppendNew(marker); err != nil {
			return err
		}
	}
	if err := r.endCopy(); err != nil {
		return err
	}
	assertHoldings(4, r.log, r.writer(), func(h holdings) bool { return h.State != engine.Copying })
	r.restored.Store(&restoreProgress{epoch: r.epoch, finished: true})
	r.mu.Lock()
	r.served = true
	r.mu.Unlock()
	r.Durable()
	r.signal()
	return nil
}

// endCopy removes the mark of BeginCopy or of markReplaced, after it has synced the log.
func (r *Restoration) endCopy() error {
	if r.log.Completeness().State != engine.Copying && !r.began.Replaced { // MaybeShort stays
		return r.writer().Err()
	}
	return r.writer().EndFirstCopy()
}
