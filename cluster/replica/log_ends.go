package replica

import (
	"cmp"
	"math"
	"slices"

	"kserver/cluster/metadata"
	"kserver/engine"
)

// LogEnds answers the controller's questions before it compares the logs. It may block on the disk.
func (m *Manager) LogEnds(questions []metadata.LogEnd) []metadata.LogEnd {
	answers := slices.Clone(questions)
	for i := range answers {
		m.findLogEnd(&answers[i])
	}
	return answers
}

// findLogEnd fills in what a replica would have as the leader.
func (m *Manager) findLogEnd(e *metadata.LogEnd) {
	e.Offset, e.LastEpoch = -1, -1
	p := m.partitionByID(e.PartitionID)
	if p == nil {
		return
	}
	offset, lastEpoch, err := engine.TailAsLeader(p.log)
	if err != nil {
		return
	}
	if note, found := engine.LeaderNotesOf(p.log).Get(); found && offset < note.Sent {
		e.NotedAt = metadata.SentMore
	} else if found && offset >= note.End {
		e.NotedAt = note.MetadataOffset
	}
	if e.Offset, e.LastEpoch = offset, lastEpoch; lastEpoch > 0 {
		if _, start := p.log.EndOffsetForEpoch(lastEpoch-1, -1); start >= 0 && start < offset {
			e.EpochLength = offset - start
		}
	}
}

// updateNote keeps the log's engine.LeaderNote up to date with a state of image, which may be nil. The replica has its new role.
func (p *Partition) updateNote(to *metadata.Partition, image *metadata.MetadataImage) {
	switch self := p.m.cfg.NodeID; {
	case len(to.ISR) == len(to.Replicas):
		engine.LeaderNotesOf(p.log).Remove()
	case to.Leader == self && image != nil:
		// A fenced broker may have just started on an old copy. The record that deposes it can follow in a later batch.
		if b, registered := image.Broker(self); registered && !b.Fenced {
			engine.LeaderNotesOf(p.log).Set(len(to.ISR) == 1, to.LeaderEpoch, to.PartitionEpoch, image.Version, p.replicatedTo())
		}
	}
}

// replicatedTo is state.Replication.ReplicatedTo, or else the value in the note.
func (p *Partition) replicatedTo() int64 {
	note, _ := engine.LeaderNotesOf(p.log).Get()
	p.mu.Lock()
	defer p.mu.Unlock()
	return cmp.Or(p.state.ReplicatedTo(), note.ReplicatedTo)
}

// noteSent adds to the note that a follower has been sent records, if its broker counts as down.
func (p *Partition) noteSent(follower int32) {
	if l := p.leadership.Load(); l.ISR == l.Replicas {
		return
	}
	b, registered := p.m.cfg.Latest().Broker(follower)
	if !registered || b.Active() {
		return
	}
	note, _ := engine.LeaderNotesOf(p.log).Get()
	switch {
	case b.Epoch > note.MetadataOffset: // it has started since, so the note says nothing about it
	case note.Sent > 0 && !b.InControlledShutdown: // it may fetch for hours, and the note cannot be written each time
		engine.LeaderNotesOf(p.log).SetSent(math.MaxInt64)
	default:
		engine.LeaderNotesOf(p.log).SetSent(p.log.LogEndOffset())
	}
}
