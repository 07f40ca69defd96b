package backup

import (
	"errors"
	"fmt"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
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
)

// Restore fills the log of a new leader from the bucket, if it needs that. It tries until it succeeds or the
// leader epoch ends, and does not block. It implements replica.Config.Restore.
func (s *Service) Restore(p *replica.Partition) {
	if p.Loaded() && !p.Restoring() {
		return
	}
	leaderEpoch := p.Leadership().LeaderEpoch
	s.local.Post(func() {
		if s.ctx.Err() != nil || p.Leadership().LeaderEpoch != leaderEpoch {
			return
		}
		switch r, err := p.BeginRestore(); {
		case r != nil && r.Optional():
			s.askBriefly(r)
		case r != nil || err != nil: // restore reports the errors
			s.restore(p, leaderEpoch, minFillBackoff)
		}
	})
}

// fillerOf returns the executor that reads a partition's objects.
func (s *Service) fillerOf(p *replica.Partition) serial.Executor {
	tp, id := p.TopicPartition(), p.TopicID()
	i := (int(id[0]) + int(tp.Partition)) % fillers
	if tp.Topic == protocol.ConsumerOffsetsTopic {
		return s.offsetsFillers[i]
	}
	return s.fillers[i]
}

func (s *Service) restore(p *replica.Partition, leaderEpoch int32, backoff time.Duration) {
	tp := p.TopicPartition()
	s.fillerOf(p).Post(func() {
		if s.ctx.Err() != nil || p.Leadership().LeaderEpoch != leaderEpoch {
			return
		}
		r, err := p.BeginRestore()
		if r != nil {
			err = s.fill(r)
		}
		if err != nil && p.Leadership().LeaderEpoch == leaderEpoch {
			s.failed("restore a partition, which is offline until then", err, "topic", tp.Topic, "partition", tp.Partition)
			s.cfg.Clock.AfterFunc(backoff, func() { s.restore(p, leaderEpoch, min(2*backoff, maxFillBackoff)) })
		}
	})
}

func (s *Service) fill(r *replica.Restoration) error {
	tp, log, restored := r.TopicPartition(), r.Log(), r.Leadership().RestoreTo > 0
	id, before := manifest.Partition{TopicID: r.TopicID(), Index: tp.Partition}, log.LogEndOffset()
	lost := r.Lost(s.cfg.LatestImage()) // before the copy, which makes it so
	c, err := loadCopies(s.ctx, s.cfg.Store, id, s.rewind(r))
	if errors.Is(err, ErrPointLost) && r.Leadership().Rehearsal {
		s.cfg.Logger.Warn("the bucket's owner has replaced the recovery point: rehearsing with the newest records",
			"topic", tp.Topic, "partition", tp.Partition)
		c, err = loadCopies(s.ctx, s.cfg.Store, id, metadata.Rewind{})
	}
	if err != nil {
		return err
	}
	stored := c.stored()
	switch {
	case stored == nil && restored && (log.Config().Tiered || log.Config().Compact):
		return errors.New("the bucket does not have it: check remote.log.storage.url")
	case stored == nil:
		return s.finish(r, 0, lost)
	case stored.Snapshot && log.LatestEpoch() > stored.LeaderEpoch && before < stored.End: // see Archive.isAncestorOf
		return s.finish(r, 0, true)
	case stored.End < before:
	case stored.Topic != tp.Topic && stored.Topic != "":
		err = fmt.Errorf("the records in the bucket belong to the topic %s", stored.Topic)
	case stored.Snapshot:
		err = s.copySnapshot(r, c)
	default:
		err = s.continueRemoteLog(r, c)
	}
	if err != nil {
		return err
	}
	if end := log.LogEndOffset(); end > before {
		s.cfg.Logger.Info("restored a partition from the bucket", "topic", tp.Topic, "partition", tp.Partition, "start", stored.Start, "end", end)
	}
	return s.finish(r, stored.End, lost || !restored) // kserver restore has made its own reservation
}

func (s *Service) rewind(r *replica.Restoration) metadata.Rewind {
	return s.cfg.LatestImage().Rewind(metadata.PartitionID{TopicID: r.TopicID(), Index: r.TopicPartition().Partition})
}

// fence calls claim if the copies have changed in memory, or if another broker may have records to add. A rehearsal leaves
// the bucket to its owner.
func (s *Service) fence(r *replica.Restoration, c *copies, changed bool) error {
	image := s.cfg.LatestImage()
	contested := len(image.Brokers()) > 1 && (c.stored().End > r.Log().LogEndOffset() || r.Lost(image))
	if image.Rehearsal() || !changed && c.newest == nil && !contested {
		return nil
	}
	return s.claim(r, c)
}

// finish lets a partition serve. If it is _schemas and has lost records, it first reserves their ids. The reservation is
// a record, so a leader that has failed before Finish leaves either that or a log which must be restored again.
func (s *Service) finish(r *replica.Restoration, storedEnd int64, lost bool) error {
	lost = lost && !s.cfg.LatestImage().MirrorsSchemas() // a link copies them again, to the same offsets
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
	return r.Finish(storedEnd, s.rewind(r).Commits...)
}

// copySnapshot appends the batches that the log lacks. It may have some from an earlier attempt.
func (s *Service) copySnapshot(r *replica.Restoration, c *copies) error {
	a, log := c.archive, r.Log()
	if err := s.fence(r, c, false); err != nil || a.End == log.LogEndOffset() {
		return err
	}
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
func (s *Service) continueRemoteLog(r *replica.Restoration, c *copies) (err error) {
	m, log, aborts := c.manifest, r.Log(), false
	var index *manifest.Index
	if last, ok := m.Last(); ok {
		if index, err = manifest.LoadIndex(s.ctx, s.cfg.Store, m.Partition, last); err != nil {
			return err
		}
		if aborts, err = abortOpen(m, index, s.rewind(r).Commits); err != nil {
			return err
		}
	}
	switch err := s.fence(r, c, aborts); {
	case err != nil || log.LogEndOffset() == m.End():
		return err
	case index == nil:
		return r.RestartAt(m.Start, m.Start, nil, nil)
	}
	return r.RestartAt(m.End(), max(m.Start, log.LogStartOffset()), index.Epochs, index.Producers)
}
