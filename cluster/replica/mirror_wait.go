package replica

import (
	"sync/atomic"
	"time"

	"kserver/cluster/replica/purgatory"
	"kserver/engine"
	"kserver/internal/planted"
	"kserver/protocol"
	"kserver/protocol/operations"
)

var errPastCut = protocol.Errorf(protocol.NotEnoughReplicasAfterAppend, "The mirror was promoted before it had the records from its source.")

// WaitMirrored calls w, perhaps at once, when the mirror has committed a batch to which its source has given the offsets in info.
// If atMost is not 0, the source's word is enough after that time, as long as the mirror is sure to be still copying.
func (p *Partition) WaitMirrored(info engine.AppendInfo, atMost time.Duration, w purgatory.Reached, token int32) {
	wait := &mirrorWait{p: p, lastOffset: info.LastOffset, w: w, stop: func() {}}
	if atMost > 0 {
		wait.stop = p.m.cfg.Clock.AfterFunc(atMost, func() {
			if p.stillCopies(info.LeaderEpoch) && wait.claim() {
				w.Reached(token, nil)
			}
		})
	}
	if already, err := p.WaitAppended(info, true, wait, token); already || err != nil {
		wait.Reached(token, err)
	}
}

// mirrorWait ends one call of WaitMirrored once.
type mirrorWait struct {
	p          *Partition
	lastOffset int64
	w          purgatory.Reached
	stop       func()
	ended      atomic.Bool
}

func (m *mirrorWait) claim() bool { return !m.ended.Swap(true) }

// Reached implements purgatory.Reached. Past the cut, the source's offsets belong to other records here.
func (m *mirrorWait) Reached(token int32, err error) {
	m.stop()
	if err == nil && m.lastOffset >= m.p.Leadership().Mirror.Cut && !planted.Is(planted.MirrorAcksPastCut) {
		err = errPastCut
	}
	if m.claim() {
		m.w.Reached(token, err)
	}
}

// stillCopies reports whether this broker leads a mirror that has not stopped. Without a lease, another may have promoted it.
func (p *Partition) stillCopies(epoch int32) bool {
	l := p.Leadership()
	leads := l.IsLeader && l.LeaderEpoch == epoch && (l.Replicas == 1 || p.m.lease.Held())
	return leads && l.Mirror.State == operations.Mirroring
}
