package replica

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/internal/serial"
	"kserver/protocol"
)

// A broker that starts sets aside the logs that the metadata does not assign to it. The metadata alone cannot
// justify deleting them: after an unclean election, a recovery of the quorum or a restore of old metadata, such a
// log may be the only copy of committed records. So the broker asks the partition's leader how far its log matches
// (OffsetForLeaderEpoch), and deletes the files only if the answer covers them. It reports all that it keeps.

// strayReviewInterval is the pause between two reviews. They end when there is no stray log.
const strayReviewInterval = 2 * time.Second

// strays reviews the stray logs of a broker.
type strays struct {
	m     *Manager
	start sync.Once
	exec  serial.Executor
	// count and bytes describe the logs that the last review has kept.
	count, bytes atomic.Int64

	// The remaining fields belong to exec.
	known     map[string]*stray // by path
	scheduled bool
}

type stray struct {
	engine.Stray
	engine.StrayContents
	read     bool   // StrayContents is valid
	asking   bool   // a request to the leader is in flight
	lackedIn int32  // the leader epoch whose leader lacks its records, or 0
	logged   string // the last reason for keeping it
}

// mayNeedStray reports whether a stray log should become the replica of a broker that finds no other log at startup. A mere
// follower starts empty instead: it would truncate the stray log to match the leader, and so delete records without that evidence.
func mayNeedStray(p *metadata.Partition, self int32) bool {
	noCompleteReplica := len(p.ISR)+len(p.ELR) == 0 // so the stray log may be the best copy
	return noCompleteReplica || p.MayBeComplete(self)
}

// ReviewStrays begins to delete the stray logs that are no longer needed. Call it after the first metadata has
// been applied, and whenever files were set aside later. It does not block.
func (m *Manager) ReviewStrays() {
	s := &m.strays
	s.start.Do(func() { s.m, s.exec = m, m.cfg.Executor() })
	s.exec.Post(s.schedule)
}

// Strays returns the number and the size of the stray logs that this broker keeps.
func (m *Manager) Strays() (count, bytes int64) { return m.strays.count.Load(), m.strays.bytes.Load() }

func (s *strays) schedule() {
	if !s.scheduled {
		s.scheduled = true
		s.m.cfg.Clock.AfterFunc(strayReviewInterval, func() { s.exec.Post(s.review) })
	}
}

func (s *strays) review() {
	if s.scheduled = false; s.m.closed.Load() {
		return
	}
	found, err := s.m.cfg.Logs.Strays()
	if err != nil || len(found) > 0 {
		s.schedule()
	}
	if err != nil {
		return
	}
	before, bytes := s.known, int64(0)
	s.known = make(map[string]*stray, len(found))
	for _, f := range found {
		l := before[f.Path]
		if l == nil {
			l = &stray{Stray: f}
		}
		s.known[f.Path] = l
		s.examine(l)
		bytes += l.Bytes
	}
	s.count.Store(int64(len(found)))
	s.bytes.Store(bytes)
}

// examine asks the leader about a log, unless there is a reason to keep it anyway.
func (s *strays) examine(l *stray) {
	if !l.read {
		var err error
		if l.StrayContents, err = l.Read(); err != nil {
			s.keep(l, "it cannot be read: "+err.Error())
			return
		}
		l.read = true
	}
	state, why := l.partitionIn(s.m.cfg.Image(), s.m.cfg.NodeID)
	switch {
	case l.Bytes == 0 && (why == "" || l.TopicID == [16]byte{} && l.Topic != ""): // a log gets its id before its first record
		s.delete(l)
	case why != "":
		s.keep(l, why)
	case !l.asking && l.lackedIn != state.LeaderEpoch:
		l.asking = true
		s.askLeader(l, state, func(end protocol.EpochEndOffset, answered bool) {
			l.asking = false
			image := s.m.cfg.Image()
			switch now, why := l.partitionIn(image, s.m.cfg.NodeID); {
			case why != "" || now.LeaderEpoch != state.LeaderEpoch || s.m.closed.Load(): // the next review decides
			case !answered:
				s.keep(l, "the leader does not answer")
			case !l.coveredBy(end, image):
				l.lackedIn = state.LeaderEpoch
				s.keep(l, "it may have committed records that the leader lacks")
			default:
				s.delete(l)
			}
		})
	}
}

// partitionIn returns the state of the log's partition if its leader may be asked, or else the reason to keep the log.
func (l *stray) partitionIn(image *metadata.MetadataImage, self int32) (_ *metadata.Partition, why string) {
	t, ok := image.TopicByID(l.TopicID)
	if !ok || t.Name != l.Topic || int(l.Partition) >= len(t.Partitions) {
		return nil, "its partition is not in the metadata"
	}
	p := t.Partitions[l.Partition]
	switch {
	case p.LeaderEpoch <= l.LastEpoch: // the removal of a replica begins an epoch
		return nil, "it is not older than the metadata"
	case p.Leader == metadata.NoLeader:
		return nil, "the partition has no leader"
	case len(p.ISR) < min(2, p.Factor()):
		return nil, "the partition has too few in-sync replicas"
	case l.HighWatermark < 0 && slices.Contains(p.Replicas, self) && !slices.Contains(p.ISR, self):
		return nil, "this broker's replica is not in sync" // startup may need it to finish a move to a disk that is offline
	case slices.ContainsFunc(p.ISR, func(id int32) bool { return image.Damaged(t.ID, l.Partition, id) }):
		return nil, "a replica of the partition is damaged"
	}
	return p, ""
}

// coveredBy reports whether the leader, which has the log's last epoch up to end, has the log's committed records.
//
// A broker that crashes often has a tail that the leader lacks. The high watermark on disk is too old to show that
// this tail was never committed. That follows only from all elections since having been clean.
func (l *stray) coveredBy(end protocol.EpochEndOffset, image *metadata.MetadataImage) bool {
	if !l.Torn && end.Epoch == l.LastEpoch && end.EndOffset >= l.End {
		return true
	}
	clean := image.CleanSince(metadata.PartitionID{TopicID: l.TopicID, Index: l.Partition}, l.LastEpoch)
	return clean && l.HighWatermark >= 0 && end.EndOffset >= max(l.HighWatermark, 1)
}

// askLeader calls done on exec with the end of the log's last epoch in the log of the partition's leader.
func (s *strays) askLeader(l *stray, state *metadata.Partition, done func(end protocol.EpochEndOffset, answered bool)) {
	if state.Leader == s.m.cfg.NodeID {
		var end protocol.EpochEndOffset
		p, err := s.m.Partition(l.Topic, l.Partition)
		if err == nil {
			end, err = p.EpochEndOffset(l.LastEpoch, state.LeaderEpoch)
		}
		done(end, err == nil)
		return
	}
	answer := func(end protocol.EpochEndOffset, err error) { s.exec.Post(func() { done(end, err == nil) }) }
	if err := s.m.fetchers.AskEpochEnd(state.Leader, state.LeaderEpoch, l.TopicPartition, l.LastEpoch, answer); err != nil {
		done(protocol.EpochEndOffset{}, false)
	}
}

func (s *strays) keep(l *stray, why string) {
	if l.logged != why {
		l.logged = why
		s.m.cfg.Logger.Warn("keeping a stray log", "reason", why, "dir", l.Path, "bytes", l.Bytes)
	}
}

func (s *strays) delete(l *stray) {
	if err := l.Delete(); err != nil {
		s.keep(l, "it cannot be deleted: "+err.Error())
		return
	}
	s.m.cfg.Logger.Info("deleted a stray log: the partition's replicas have its records", "dir", l.Path, "bytes", l.Bytes)
}
