package replica

import (
	"errors"

	"kserver/engine"
	"kserver/internal/planted"
	"kserver/protocol"
)

// AnyEpoch is a leader epoch that matches whatever the current epoch is.
const AnyEpoch = -1

// Append appends a batch from a produce request, or from a coordinator, which passes the leader epoch
// in which it may write. The batch header is updated in place. Use WaitAppended to learn when to
// acknowledge. With allAcks, Append fails if there are too few in-sync replicas.
func (p *Partition) Append(batch []byte, leaderEpoch int32, allAcks bool, o engine.AppendOptions) (engine.AppendInfo, error) {
	l, perr := p.checkLeader(leaderEpoch)
	if perr == nil && (o.Origin == engine.OriginClient || !planted.Is(planted.MirrorTakesMarkers)) {
		perr = l.Mirror.refusal()
	}
	if perr != nil {
		return engine.AppendInfo{}, perr
	}
	if allAcks && !l.enoughReplicas() {
		return engine.AppendInfo{}, p.notEnoughReplicas(l)
	}
	if o.Origin == engine.OriginClient && p.mayBeReplaced(l) {
		return engine.AppendInfo{}, ErrMayBeReplaced
	}
	o.LeaderEpoch = l.LeaderEpoch
	info, err := p.log.AppendAsLeader(batch, o)
	if errors.Is(err, engine.ErrFencedEpoch) && leaderEpoch == AnyEpoch && p.leadership.Load() != l {
		return p.Append(batch, leaderEpoch, allAcks, o) // retry: this broker may also be the leader in the new epoch
	}
	if err == nil {
		p.traffic.bytesIn.Add(int64(len(batch)))
		p.traffic.messagesIn.Add(info.LastOffset - info.FirstOffset + 1)
		if l.Replicas > 1 && o.Group == nil { // an AppendGroup signals later
			p.followers.Signal()
		}
		if !allAcks && p.leadership.Load().Replicas > 1 {
			p.appendedAlone(info)
		}
	}
	return info, err
}

func (p *Partition) notEnoughReplicas(l *Leadership) error {
	return protocol.Errorf(protocol.NotEnoughReplicas,
		"%s has %d in-sync replicas, min.insync.replicas is %d", p.TopicPartition(), l.ISR, l.MinISR)
}

// appendedAlone records an append whose producer does not wait for the followers.
func (p *Partition) appendedAlone(info engine.AppendInfo) {
	p.m.lease.TookAcksOne()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.AppendedAlone(info.LeaderEpoch, info.LastOffset+1)
}
