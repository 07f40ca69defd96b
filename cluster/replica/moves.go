package replica

import (
	"cmp"
	"slices"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/internal/throttle"
)

// moves is what the controller's notes (metadata.MoveNote) ask of this broker. It is immutable.
type moves struct {
	dirs  map[metadata.PartitionID]metadata.UUID // the log directories of new replicas
	rates map[metadata.PartitionID]int64
	// throttles holds one throttle for each rate. The moves that have the same rate share it.
	throttles map[int64]*throttle.Throttle
}

// SetMoves reads the notes about moves from an image. Call it before Apply, whenever they have changed.
func (m *Manager) SetMoves(image *metadata.MetadataImage) {
	before := m.moves.Load()
	next := &moves{map[metadata.PartitionID]metadata.UUID{}, map[metadata.PartitionID]int64{}, map[int64]*throttle.Throttle{}}
	for name := range image.Configs(metadata.MoveNotes) {
		id := metadata.ParsePartitionID(name)
		note := image.MoveNote(id)
		if dir, ok := note.Dirs[m.cfg.NodeID]; ok {
			next.dirs[id] = dir
		}
		if note.Rate > 0 {
			t := cmp.Or(next.throttles[note.Rate], before.throttles[note.Rate], new(throttle.Throttle))
			t.SetRate(float64(note.Rate))
			next.rates[id], next.throttles[note.Rate] = note.Rate, t
		}
	}
	m.moves.Store(next)
}

func (p follower) MoveThrottle() *throttle.Throttle {
	moves := p.m.moves.Load()
	return cmp.Or(moves.throttles[moves.rates[p.ID()]], &p.m.moving)
}

// arriving reports whether this broker is copying a new replica of a partition.
func (m *Manager) arriving(p *Partition, to *metadata.Partition) bool {
	if slices.Contains(to.ISR, m.cfg.NodeID) {
		return false
	}
	_, noted := m.moves.Load().dirs[p.ID()]
	return noted || slices.Contains(to.Adding, m.cfg.NodeID)
}

// suggestDir passes on the log directory that the controller has chosen for a log that does not exist yet.
func (m *Manager) suggestDir(topic metadata.UUID, tp engine.TopicPartition) {
	if dir, ok := m.moves.Load().dirs[metadata.PartitionID{TopicID: topic, Index: tp.Partition}]; ok {
		if _, exists := m.cfg.Logs.Log(tp); !exists {
			m.cfg.Logs.SuggestDir(tp, dir)
		}
	}
}

// leaveFailedDir creates a replica again if its log directory is offline and the controller has assigned it
// to one that works. It returns p, or the Partition that replaces it. The replica must not be a leader
// candidate, because the new log is empty. The old files are not touched.
func (m *Manager) leaveFailedDir(p *Partition, t *metadata.Topic, cfg engine.LogConfig) (*Partition, error) {
	tp, self := p.TopicPartition(), m.cfg.NodeID
	to := t.Partitions[tp.Partition]
	if !p.log.DirOffline() || to.Directories == nil || to.Leader == metadata.NoLeader ||
		to.MayBeComplete(self) {
		return p, nil
	}
	dirs, assigned := m.cfg.Logs.PartitionDirs(), to.Directories[slices.Index(to.Replicas, self)]
	at := slices.IndexFunc(dirs, func(d engine.DirInfo) bool { return d.Err == nil && d.ID == assigned })
	if at < 0 {
		return p, nil
	}
	m.cfg.Logger.Warn("creating a replica again: its log directory is offline",
		"topic", tp.Topic, "partition", tp.Partition, "dir", dirs[at].Path)
	if err := m.remove([]*Partition{p}, errNotLeader); err != nil {
		return nil, err
	}
	m.cfg.Logs.PreferDir(tp, dirs[at].Path)
	if next, err := m.create(t, tp.Partition, cfg, false); err == nil {
		return next, nil
	}
	return m.create(t, tp.Partition, cfg, true) // that directory has failed too: the replica stays offline
}
