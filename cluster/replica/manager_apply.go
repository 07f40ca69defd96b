package replica

import (
	"fmt"
	"slices"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/replica/state"
	"kserver/engine"
	"kserver/protocol"
)

// Settings holds the topic configuration that applies to a topic's partitions.
type Settings struct {
	Log    engine.LogConfig
	MinISR int // min.insync.replicas, as metadata.Partition.MinISR takes it
	// ThrottledLeaders and ThrottledFollowers list the replicas whose replication is throttled.
	ThrottledLeaders, ThrottledFollowers configs.Replicas
	// Schemas says which schemas produced records must name.
	Schemas configs.SchemaValidation
	// Image is the metadata that is being applied. It may be nil.
	Image *metadata.MetadataImage
	// Delta is the change that led to Image. It may be nil if the topic's partitions have not changed.
	Delta *metadata.Delta
	// RestoredEnds is the result of MetadataImage.RestoredEnds.
	RestoredEnds []int64
	// Mirror and Cuts are the topic's notes of a cluster link.
	Mirror metadata.Mirror
	Cuts   []metadata.Cut
}

// Apply updates this broker's replicas of a topic to match the metadata: it creates and removes
// replicas, and makes each a leader or a follower. When it returns, the leaders serve requests. An
// existing topic with the same name and another id is an error: it must be removed first.
//
// known means that the partitions existed before this broker started. If the log of such a partition
// is in a missing or unusable directory, the replica is offline and is not recreated empty.
func (m *Manager) Apply(to *metadata.Topic, s Settings, known bool) error {
	m.mu.RLock()
	old := m.byName[to.Name]
	m.mu.RUnlock()
	if old != nil && old.ID != to.ID {
		return fmt.Errorf("replica: topic %s already exists with a different topic id", to.Name)
	}
	t := &Topic{
		Name: to.Name, ID: to.ID, Internal: to.Internal, Schemas: s.Schemas, Partitions: make([]*Partition, len(to.Partitions)), m: m,
	}
	hosted := 0
	var leaving []*Partition
	var shared *Leadership // the previous partition's Leadership, reused if equal
	for i, assignment := range to.Partitions {
		m.cfg.Yield("applying metadata to a partition")
		var p *Partition
		if old != nil && i < len(old.Partitions) {
			p = old.Partitions[i]
		}
		if !slices.Contains(assignment.Replicas, m.cfg.NodeID) {
			if p != nil {
				leaving = append(leaving, p)
			}
			continue
		}
		hosted++
		var err error
		if p == nil {
			if p, err = m.create(to, int32(i), s.Log, known); err != nil {
				return err
			}
		} else {
			p.log.SetConfig(s.Log)
		}
		if p, err = m.leaveFailedDir(p, to, s.Log); err != nil {
			return err
		}
		if s.Delta != nil {
			p.assignedIn.Store(max(p.assignedIn.Load(), s.Delta.AssignedIn(to.ID, int32(i), m.cfg.NodeID)))
		}
		p = m.advanceRepair(p, to, &s)
		t.Partitions[i] = p
		shared = m.assign(p, assignment, &s, shared)
	}
	err := m.remove(leaving, errNotLeader) // they are gone from memory even if that fails
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case old != nil && hosted > 0:
		t.named = old.named
	case old != nil:
		delete(m.byID, old.ID)
		delete(m.byName, old.Name)
		m.stopCounting(old)
		return err
	case hosted == 0:
		return err
	default:
		m.name(t)
	}
	m.byName[to.Name], m.byID[to.ID] = t, t
	return err
}

// create creates or reopens the log of a partition.
func (m *Manager) create(t *metadata.Topic, index int32, cfg engine.LogConfig, known bool) (*Partition, error) {
	tp := engine.TopicPartition{Topic: t.Name, Partition: index}
	create := m.cfg.Logs.Create
	switch {
	case known && mayNeedStray(t.Partitions[index], m.cfg.NodeID):
		create = m.cfg.Logs.ReopenStray
	case known:
		create = m.cfg.Logs.Reopen
	}
	short := known && cfg.Compact && len(t.Partitions[index].Replicas) > 1 && m.mayBeShort(tp)
	origin := created
	if known {
		origin = m.originOf(tp)
	}
	m.suggestDir(t.ID, tp)
	log, err := create(tp, t.ID, cfg)
	if err != nil {
		return nil, fmt.Errorf("replica: create %s: %w", tp, err)
	}
	if short {
		m.markShort(log, tp)
	}
	if origin == notFound && stored(t.Name, &cfg) {
		m.markReplaced(log, t.Partitions[index])
	}
	p := m.newPartition(log)
	p.origin = origin
	return p, nil
}

// originOf looks for the log of a partition that is older than this run. Call it before the log is reopened.
func (m *Manager) originOf(tp engine.TopicPartition) origin {
	if log, ok := m.cfg.Logs.Log(tp); ok {
		if _, ok := log.TopicID(); ok { // otherwise its files may have been deleted
			return found
		}
	}
	return notFound
}

// assign makes a partition a leader or a follower according to the metadata. It returns the
// partition's Leadership, and reuses the argument shared if the two are equal.
func (m *Manager) assign(p *Partition, to *metadata.Partition, s *Settings, shared *Leadership) *Leadership {
	index := p.TopicPartition().Partition
	l := Leadership{
		Leader: to.Leader, LeaderEpoch: to.LeaderEpoch, IsLeader: to.Leader == m.cfg.NodeID,
		Replicas: len(to.Replicas), ISR: len(to.ISR), MinISR: to.MinISR(s.MinISR), DefaultMinISR: s.MinISR == 0,
		LeaderThrottled: s.ThrottledLeaders.Has(index, m.cfg.NodeID), FollowerThrottled: s.ThrottledFollowers.Has(index, m.cfg.NodeID),
		Arriving: m.arriving(p, to), Mirror: s.mirrored(index),
	}
	if l.Replacing = l.Replicas - to.Factor(); l.Replacing > 0 { // a move must not raise the required ISR size, as it does in Kafka
		l.MinISR = min(l.MinISR, to.Factor())
	}
	if state.HasELR(to) { // nothing can be committed, even if the ISR is below only the controller's min.insync.replicas
		l.MinISR = max(l.MinISR, l.ISR+1)
	}
	if int(index) < len(s.RestoredEnds) {
		l.RestoreTo = s.RestoredEnds[index]
	}
	if foreign := l.foreign(); foreign.End > 0 {
		p.log.SetForeign(foreign)
	}
	if l.IsLeader {
		m.setRestore(&l, p, s)
	} else if s.Log.Compact && s.Image != nil {
		own, registered := s.Image.Broker(m.cfg.NodeID)
		leader, led := s.Image.Broker(to.Leader)
		l.Crashed = registered && own.InDoubt() && led && !leader.RunsKafka() // Kafka never clears the suspicion
		l.LeaderDamaged = s.Image.Damaged(p.TopicID(), index, to.Leader)
	}
	if shared == nil || *shared != l {
		shared = &l
	}
	switch now, current := p.assigned(); {
	case now == to && current == l:
		return shared
	case l.IsLeader && current.IsLeader && now.LeaderEpoch == to.LeaderEpoch && now.PartitionEpoch > to.PartitionEpoch:
		p.configure(&l) // the leader already has a newer state from AlterPartition
		return shared
	case l.IsLeader:
		m.fetchers.Assign(follower{p}, current.Leader, metadata.NoLeader, l.LeaderEpoch)
		p.lead(to, shared)
		if l.MayRestore && m.cfg.Restore != nil && (!current.MayRestore || current.LeaderEpoch != l.LeaderEpoch) {
			m.cfg.Restore(p)
		}
	case current.IsLeader || current.LeaderEpoch != l.LeaderEpoch || now == nil:
		p.follow(to, shared)
		m.fetchers.Assign(follower{p}, current.Leader, l.Leader, l.LeaderEpoch)
	default:
		if p.update(to, shared); !slices.Equal(now.Directories, to.Directories) {
			m.fetchers.FollowMove(follower{p}, l.Leader, l.LeaderEpoch)
		}
	}
	p.updateNote(to, s.Image)
	return shared
}

// remove deletes the logs of partitions that this broker no longer hosts. why is the error code that
// clients get. partitions may include nil.
func (m *Manager) remove(partitions []*Partition, why *protocol.Error) error {
	var names []engine.TopicPartition
	for _, p := range partitions {
		if p != nil {
			m.stopServing(p, why)
			names = append(names, p.TopicPartition())
		}
	}
	if len(names) == 0 {
		return nil
	}
	if err := m.cfg.Logs.Delete(names...); err != nil {
		return fmt.Errorf("replica: delete the logs of %s: %w", names[0].Topic, err)
	}
	return nil
}

// stopServing stops the replication of a partition, and fails its current and future requests with why.
func (m *Manager) stopServing(p *Partition, why *protocol.Error) {
	m.fetchers.Assign(follower{p}, p.leadership.Load().Leader, metadata.NoLeader, -1)
	p.remove(why)
}

// SetAside takes stray logs out of service. Their partitions have moved away, or are not in the metadata.
// Their files are kept under another name until ReviewStrays finds them unneeded. SetAside must be called
// before the first Apply.
func (m *Manager) SetAside(strays []engine.TopicPartition) error {
	for _, tp := range strays {
		dir, err := m.cfg.Logs.SetAside(tp)
		if err != nil {
			return fmt.Errorf("replica: cannot move the stray log %s aside: %w", tp, err)
		}
		if dir != "" {
			m.cfg.Logger.Warn("moved a stray log aside: it is not a replica of this broker",
				"topic", tp.Topic, "partition", tp.Partition, "dir", dir)
		}
	}
	return nil
}

// Remove deletes the replicas of a topic. Requests in flight keep the ranges they have pinned. An
// unknown id is not an error.
func (m *Manager) Remove(id [16]byte) error {
	m.mu.Lock()
	t := m.byID[id]
	if t != nil {
		delete(m.byID, id)
		delete(m.byName, t.Name)
		m.stopCounting(t)
	}
	m.mu.Unlock()
	if t == nil {
		return nil
	}
	return m.remove(t.Partitions, errUnknownPartition)
}
