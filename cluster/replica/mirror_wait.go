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

// A wait that may end without the mirror looks for the lease this often.
const leaseChecks, leaseCheckInterval = 100, 250 * time.Millisecond

var errPastCut = protocol.Errorf(protocol.NotEnoughReplicasAfterAppend,
	"The mirror was promoted before it had the records from its source.")

// WaitMirrored calls w, perhaps at once, when the mirror has committed a batch to which its source has given the offsets in info.
// If atMost is not 0, the source's word is enough after that time, as long as the mirror is sure to be still copying.
func (p *Partition) WaitMirrored(info engine.AppendInfo, atMost time.Duration, w purgatory.Reached, token int32) {
	wait := &mirrorWait{p: p, lastOffset: info.LastOffset, w: w, stop: func() {}}
	if atMost > 0 {
		wait.stop = p.m.cfg.Clock.AfterFunc(atMost, func() { wait.trustSource(info.LeaderEpoch, token, leaseChecks) })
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

// trustSource ends the wait without the mirror. Like acks=1, that needs a lease, which the controller grants only on request.
func (m *mirrorWait) trustSource(epoch, token int32, checks int) {
	if m.ended.Load() {
		return
	}
	if m.p.Leadership().Replicas > 1 {
		m.p.m.lease.TookAcksOne()
	}
	switch {
	case m.p.stillCopies(epoch) && m.claim():
		m.w.Reached(token, nil)
	case checks > 1:
		m.p.m.cfg.Clock.AfterFunc(leaseCheckInterval, func() { m.trustSource(epoch, token, checks-1) })
	}
}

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

// stillCopies reports whether this broker leads a mirror that has not stopped. Another may have promoted it, unless this one
// has a lease, or its followers stay with it while no controller runs.
func (p *Partition) stillCopies(epoch int32) bool {
	l := p.Leadership()
	followed := p.m.lease.Lapsed() && !p.deserted()
	leads := l.IsLeader && l.LeaderEpoch == epoch && (l.Replicas == 1 || p.m.lease.Held() || followed)
	return leads && l.Mirror.State == operations.Mirroring
}
