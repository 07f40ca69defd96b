package backup

import (
	"errors"
	"fmt"
	"time"

	"kserver/cluster/replica"
	"kserver/cluster/tier/bucket"
	"kserver/cluster/tier/manifest"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

const (
	// fillers is the number of partitions that a broker restores at a time.
	fillers = 8
	// The pause after a failed attempt doubles from minFillBackoff to maxFillBackoff.
	minFillBackoff = 100 * time.Millisecond
	maxFillBackoff = 10 * time.Second
	// offsetsPatience is how long an unused partition of __consumer_offsets waits for a store that fails: an outage
	// must not keep new groups from working. It waits at all because an old copy of a disk can look unused.
	offsetsPatience = time.Minute
)

// filler restores one partition at a time. Its executor owns the other fields.
type filler struct {
	serial.Executor
	// outage is the error of the store for which a partition of group offsets gave up at outageAt.
	outage   error
	outageAt time.Time
}

// Restore fills the log of a new leader from the bucket, if it needs that. It tries until it succeeds or the
// leader epoch ends, and does not block. It implements replica.Config.Restore.
func (s *Service) Restore(p *replica.Partition) {
	if p.Loaded() && !p.Restoring() {
		return
	}
	s.restore(p, p.Leadership().LeaderEpoch, s.cfg.Clock.Now(), minFillBackoff)
}

func (s *Service) restore(p *replica.Partition, leaderEpoch int32, began time.Time, backoff time.Duration) {
	tp, id := p.TopicPartition(), p.TopicID()
	i, offsets := (int(id[0])+int(tp.Partition))%fillers, tp.Topic == protocol.ConsumerOffsetsTopic
	f := &s.fillers[i]
	if offsets {
		f = &s.offsetsFillers[i]
	}
	f.Post(func() {
		if s.ctx.Err() != nil || p.Leadership().LeaderEpoch != leaderEpoch {
			return
		}
		r, err := p.BeginRestore()
		if r != nil && offsets {
			err = s.fillOffsets(f, r, began)
		} else if r != nil {
			err = s.fill(r)
		}
		if err != nil && p.Leadership().LeaderEpoch == leaderEpoch {
			s.failed("restore a partition, which is offline until then", err, "topic", tp.Topic, "partition", tp.Partition)
			s.cfg.Clock.AfterFunc(backoff, func() { s.restore(p, leaderEpoch, began, min(2*backoff, maxFillBackoff)) })
		}
	})
}

// fillOffsets is fill, but gives up after offsetsPatience unless the partition may have had records.
// Groups would lose their offsets, and a part of a snapshot would bring back old offsets and deleted groups.
func (s *Service) fillOffsets(f *filler, r *replica.Restoration, began time.Time) error {
	mayGiveUp := func() bool {
		return s.ctx.Err() == nil && s.cfg.Clock.Now().Sub(began) >= offsetsPatience && !r.Lost(s.cfg.Image())
	}
	err := f.outage
	// If the store hangs, one more call for each partition in the queue would take minutes.
	if err == nil || s.cfg.Clock.Now().Sub(f.outageAt) > time.Second || !mayGiveUp() {
		if err = s.fill(r); err == nil || !mayGiveUp() || errors.Is(err, bucket.ErrWrongStore) || manifest.Lost(err) { // no outage
			f.outage = nil
			return err
		}
		f.outage, f.outageAt = err, s.cfg.Clock.Now()
	}
	s.cfg.Logger.Warn("cannot read the backup of an unused partition of group offsets: it serves without it",
		"partition", r.TopicPartition().Partition, "err", err)
	return r.Finish(0)
}

func (s *Service) fill(r *replica.Restoration) error {
	tp, log, restored := r.TopicPartition(), r.Log(), r.Leadership().RestoreTo > 0
	id, before := manifest.Partition{TopicID: r.TopicID(), Index: tp.Partition}, log.LogEndOffset()
	lost := r.Lost(s.cfg.Image()) // before the copy, which makes it so
	stored, err := LoadStored(s.ctx, s.cfg.Store, id)
	switch {
	case err != nil:
		return err
	case stored == nil && restored && (log.Config().Tiered || log.Config().Compact):
		return errors.New("the bucket does not have it: check remote.log.storage.url")
	case stored == nil:
		return s.finish(r, 0, lost)
	case stored.Snapshot && log.LatestEpoch() > stored.LeaderEpoch && before < stored.End: // see Archive.isAncestorOf
		return s.finish(r, 0, true)
	case stored.End < before:
	case stored.Topic != tp.Topic && stored.Topic != "":
		err = fmt.Errorf("the records in the bucket belong to the topic %s", stored.Topic)
	case !stored.Snapshot:
		err = s.continueRemoteLog(r, stored)
	case stored.End > before:
		err = s.copySnapshot(r, stored.archive)
	}
	if err != nil {
		return err
	}
	if end := log.LogEndOffset(); end > before {
		s.cfg.Logger.Info("restored a partition from the bucket", "topic", tp.Topic, "partition", tp.Partition, "start", stored.Start, "end", end)
	}
	return s.finish(r, stored.End, lost || !restored) // kserver restore has made its own reservation
}

// finish lets a partition serve. If it is _schemas and has lost records, it first reserves their ids. The reservation is
// a record, so a leader that has failed before Finish leaves either that or a log which must be restored again.
func (s *Service) finish(r *replica.Restoration, storedEnd int64, lost bool) error {
	if tp := r.TopicPartition(); lost && tp.Topic == protocol.SchemasTopic && tp.Partition == 0 && r.Log().Config().Compact {
		batch, err := s.cfg.ReserveSchemaIDs(r.Log())
		if err == nil {
			err = r.AppendNew(batch)
		}
		if err != nil {
			return fmt.Errorf("reserving the ids of lost schemas: %w", err)
		}
		s.cfg.Logger.Warn("schemas that are newer than the backup may be lost: their ids are reserved")
	}
	return r.Finish(storedEnd)
}

// copySnapshot appends the batches that the log lacks. It may have some from an earlier attempt.
func (s *Service) copySnapshot(r *replica.Restoration, a *Archive) error {
	log := r.Log()
	if len(a.Parts) == 0 {
		return r.RestartAt(a.End, a.End, nil, nil)
	}
	if err := r.BeginCopy(); err != nil {
		return err
	}
	return a.Read(s.ctx, s.cfg.Store, log.LogEndOffset(), func(b recordbatch.Batch) error {
		if start := min(a.Start, b.BaseOffset()); log.LogEndOffset() < start {
			if err := r.RestartAt(start, start, nil, nil); err != nil {
				return err
			}
		}
		return r.AppendStored(b)
	})
}

// continueRemoteLog starts the local log where the remote one ends. No records are downloaded.
func (s *Service) continueRemoteLog(r *replica.Restoration, stored *Stored) error {
	m, log := stored.manifest, r.Log()
	index, err := s.abortOpen(m, stored.version)
	switch {
	case err != nil || log.LogEndOffset() == m.End():
		return err
	case index == nil:
		return r.RestartAt(m.Start, m.Start, nil, nil)
	}
	return r.RestartAt(m.End(), max(m.Start, log.LogStartOffset()), index.Epochs, index.Producers)
}
