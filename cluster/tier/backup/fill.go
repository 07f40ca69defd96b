package backup

import (
	"errors"
	"fmt"
	"time"

	"kserver/cluster/replica"
	"kserver/cluster/tier/manifest"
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
	s.restore(p, p.Leadership().LeaderEpoch, minFillBackoff)
}

func (s *Service) restore(p *replica.Partition, leaderEpoch int32, backoff time.Duration) {
	tp, id := p.TopicPartition(), p.TopicID()
	s.fillers[(int(id[0])+int(tp.Partition))%fillers].Post(func() {
		if s.ctx.Err() != nil || p.Leadership().LeaderEpoch != leaderEpoch {
			return
		}
		if err := s.fill(p); err != nil {
			s.failed("restore a partition, which is offline until then", err, "topic", tp.Topic, "partition", tp.Partition)
			s.cfg.Clock.AfterFunc(backoff, func() { s.restore(p, leaderEpoch, min(2*backoff, maxFillBackoff)) })
		}
	})
}

func (s *Service) fill(p *replica.Partition) error {
	r, err := p.BeginRestore()
	if r == nil {
		return err
	}
	tp, log, restored := p.TopicPartition(), p.Log(), p.Leadership().RestoreTo > 0
	id, before := manifest.Partition{TopicID: p.TopicID(), Index: tp.Partition}, log.LogEndOffset()
	stored, err := LoadStored(s.ctx, s.cfg.Store, id)
	if errors.Is(err, manifest.ErrCorrupt) && !restored {
		if objects, listErr := s.cfg.Store.List(s.ctx, id.Prefix(), "", 2); listErr == nil && len(objects) == 1 {
			err = nil // the damaged manifest names no records, and the uploader will replace it
		}
	}
	switch {
	case err != nil:
	case stored == nil && restored && (log.Config().Tiered || log.Config().Compact):
		err = errors.New("the bucket does not have it: check remote.log.storage.url")
	case stored == nil || stored.End <= before:
	case stored.Topic != tp.Topic:
		err = fmt.Errorf("the records in the bucket belong to the topic %s", stored.Topic)
	case stored.Snapshot:
		err = s.copySnapshot(r, stored.archive)
	default:
		err = s.continueRemoteLog(r, id, stored.manifest)
	}
	if err != nil {
		return err
	}
	if end := log.LogEndOffset(); end > before {
		s.cfg.Logger.Info("restored a partition from the bucket", "topic", tp.Topic, "partition", tp.Partition, "start", stored.Start, "end", end)
	}
	return r.Finish()
}

// copySnapshot appends the batches that the log lacks. It may have some from an earlier attempt or leader.
func (s *Service) copySnapshot(r *replica.Restoration, a *Archive) error {
	log := r.Log()
	if len(a.Parts) == 0 {
		return r.RestartAt(a.End, a.End, nil, nil)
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
func (s *Service) continueRemoteLog(r *replica.Restoration, id manifest.Partition, m *manifest.Manifest) error {
	last, ok := m.Last()
	if !ok {
		return r.RestartAt(m.Start, m.Start, nil, nil)
	}
	index, err := manifest.LoadIndex(s.ctx, s.cfg.Store, id, last)
	if err != nil {
		return err
	}
	return r.RestartAt(m.End(), max(m.Start, r.Log().LogStartOffset()), index.Epochs, index.Producers)
}
