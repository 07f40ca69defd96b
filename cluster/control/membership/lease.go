package membership

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/replica/lease"
)

// Leaders is the partitions that this broker leads. replica.Manager implements it. No method may block or call the Member.
type Leaders interface {
	Lease() *lease.Lease
	Drain(handovers []metadata.Handover) (drained []int64)
	Undrained() []metadata.PartitionID
	EndDrains(handovers []metadata.Handover)
}

const (
	// soleLease is the lease of a cluster's only node, which sends no heartbeats until another node joins.
	soleLease = 100 * 365 * 24 * time.Hour
	// renewalDelay is the time from a lost connection to the next heartbeat. If this broker has been cut off, its other
	// connections have failed by then.
	renewalDelay = 50 * time.Millisecond
)

// leaseRenewal is the broker's side of the leases in the heartbeat responses. Member.mu guards it.
type leaseRenewal struct {
	sent time.Time // of the heartbeat in flight
	void bool      // a connection was lost since then
	// draining holds the handovers that no later lease has withdrawn. asked is when the last one was added.
	draining []metadata.Handover
	asked    time.Time
	acksOne  []int32 // the other brokers in the last metadata.Lease.AcksOne
}

// reportLease adds what the controller needs for the leases to a report. The caller holds mu.
func (m *Member) reportLease(r *metadata.BrokerReport) {
	if m.cfg.Leaders == nil {
		return
	}
	if r.Drained, r.AcksOne = m.cfg.Leaders.Drain(m.lease.draining), m.lease.acksOne; m.cfg.Leaders.Lease().TakesAcksOne() {
		r.AcksOne = append(slices.Clip(r.AcksOne), m.cfg.NodeID)
	}
	if m.leaving != nil || len(r.Drained) > 0 {
		r.Undrained = m.cfg.Leaders.Undrained()
	}
}

// renewLease applies a successful heartbeat response, and returns the longest time until the next heartbeat. The
// caller holds mu.
func (m *Member) renewLease(resp *kmsg.BrokerHeartbeatResponse) time.Duration {
	l, leaders, now := &m.lease, m.cfg.Leaders, m.cfg.Clock.Now()
	if leaders == nil {
		return m.cfg.HeartbeatInterval
	}
	granted, ok := metadata.DecodeLease(&resp.UnknownTags)
	switch {
	case m.cfg.Alone():
		granted.Duration = soleLease
	case !ok:
		granted.Duration = m.cfg.AssumedLease
	}
	leaders.Lease().SetAnnounced(!ok || m.cfg.Alone() || slices.Contains(granted.AcksOne, m.cfg.NodeID))
	l.acksOne = slices.DeleteFunc(granted.AcksOne, func(id int32) bool { return id == m.cfg.NodeID })
	withdrawn := l.replace(granted.Handovers, now)
	switch {
	case resp.IsFenced:
		leaders.Lease().Set(now)
	case granted.Duration > 0 && (!l.void || m.cfg.Alone()):
		leaders.EndDrains(withdrawn)
		leaders.Lease().Set(l.sent.Add(granted.Duration))
		withdrawn = nil
	}
	l.draining = append(l.draining, withdrawn...) // they may have been carried out, and this broker has not seen it yet
	if leaders.Drain(granted.Handovers); len(l.draining) == 0 {
		return max(0, m.cfg.HeartbeatInterval-now.Sub(l.sent)) // a late response has used up a part of its lease
	}
	return time.Millisecond + now.Sub(l.asked) // most drains take one round trip, so report soon and then ever less often
}

// replace makes handovers the current ones, and returns those of other partitions that were current.
func (l *leaseRenewal) replace(handovers []metadata.Handover, now time.Time) (withdrawn []metadata.Handover) {
	listed := make(map[metadata.PartitionID]bool, len(handovers))
	for _, h := range handovers {
		listed[h.PartitionID] = true
	}
	withdrawn = slices.DeleteFunc(l.draining, func(h metadata.Handover) bool { return listed[h.PartitionID] })
	if len(withdrawn)+len(handovers) > len(l.draining) {
		l.asked = now
	}
	l.draining = handovers
	return withdrawn
}

// ConnectionLost ends the lease, because another node has closed a connection. If a firewall or a proxy did that, the
// controller finds this broker's port closed, and replaces it without waiting for the lease.
func (m *Member) ConnectionLost() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cfg.Leaders != nil && m.phase >= joined && !m.lease.void {
		m.lease.void = true
		m.cfg.Leaders.Lease().Set(m.cfg.Clock.Now())
		m.cfg.Clock.AfterFunc(renewalDelay, m.Beat)
	}
}
