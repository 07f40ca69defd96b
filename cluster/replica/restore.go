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

// Emptiness is what an empty log of a leader says about the records in the bucket.
type Emptiness int8

const (
	// MayBeLost means that something says that records may be missing. The partition waits for the bucket.
	MayBeLost Emptiness = iota
	// Unproven means that nothing does, but the broker has crashed, as an old copy of its disk would seem to have. Or the
	// partition was restored, and the bucket may still have later records. It is asked, but its outage keeps nothing offline.
	Unproven
	// Unused means that the partition has never had a record, so the bucket is not asked.
	Unused
)

// stored reports whether the bucket may get the records of a topic with these settings.
func stored(topic string, cfg *engine.LogConfig) bool {
	return cfg.Tiered || (cfg.Compact && Snapshotted(topic))
}

// setRestore fills in what a leader's log must have to serve without a look at the bucket.
func (m *Manager) setRestore(l *Leadership, p *Partition, s *Settings) {
	l.Rehearsal = s.Image != nil && s.Image.Rehearsal()
	inBucket := stored(p.TopicPartition().Topic, &s.Log) && (s.Log.Tiered || !p.keepsServing(l.LeaderEpoch))
	// A new partition has no uploads. The first leader epoch alone does not show that: a sole broker keeps it over a restart.
	mayHaveUploads := m.cfg.Restore != nil && inBucket && (l.LeaderEpoch > 0 || p.origin != created)
	l.MayRestore = l.RestoreTo > 0 || mayHaveUploads
	if l.MayRestore && l.RestoreTo == 0 && s.Image != nil {
		l.Emptiness = p.emptiness(s.Image, l.LeaderEpoch)
	}
}

// emptiness judges an empty log that does not replace a missing one. An election that is not unclean makes a replica the leader
// only if it was given all committed records, so the question is whether this replica can have lost them since.
func (p *Partition) emptiness(image *metadata.MetadataImage, leaderEpoch int32) Emptiness {
	p.mu.Lock()
	served := p.served
	p.mu.Unlock()
	own, registered := image.Broker(p.m.cfg.NodeID)
	switch {
	case !image.HasOwnFeatures() || passedOver(image, p.ID(), leaderEpoch): // without those, unclean elections are not noted
		return MayBeLost
	case served:
		return Unused
	case p.origin != found || !registered || (own.InDoubt() && !own.ReportsLosses()):
		return MayBeLost
	case own.InDoubt() || image.Rewind(p.ID()).LeaderEpoch > 0:
		return Unproven
	}
	return Unused
}

// passedOver reports whether an election up to leaderEpoch may have passed over committed records.
func passedOver(image *metadata.MetadataImage, id metadata.PartitionID, leaderEpoch int32) bool {
	return leaderEpoch >= metadata.RecoveryEpochGap || image.UncleanSince(id, -1)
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
	return holdingsOf(p.log).asLeader(l.RestoreTo, l.Emptiness == Unused, p.openBefore(p.settled(l))) == restore
}

// CheckRestored returns nil if consumers can read up to the offset end, and reads the last record to find out.
// It may block on the disk. The partition must be activated.
func (p *Partition) CheckRestored(end int64) error {
	if p.Restoring() {
		return errors.New("it waits for its records from the bucket")
	}
	last := FetchRequest{Offset: max(end-1, p.log.LogStartOffset()), MaxBytes: 1, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}
	res, _ := p.Read(&last, last.MaxBytes, true, engine.OnWorker)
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
	return r.began.Replaced || r.log.Completeness().Partial() || passedOver(image, r.ID(), r.epoch)
}

// Optional reports whether the partition may serve if the bucket does not answer; see Unproven.
func (r *Restoration) Optional() bool {
	l := r.Leadership()
	return l.LeaderEpoch == r.epoch && l.Emptiness == Unproven && r.began.State == engine.NeverWritten && !r.began.Replaced
}

// LeaderEpoch returns the leader epoch of the Restoration.
func (r *Restoration) LeaderEpoch() int32 { return r.epoch }

// AppendStored appends batches with the offsets and leader epochs that they have.
func (r *Restoration) AppendStored(batches []byte) error {
	_, err := r.log.AsLeader(r.epoch).Replicate(engine.OnWorker, batches, nil)
	return err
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
