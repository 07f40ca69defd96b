package replica

import (
	"slices"
	"sync/atomic"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica/perbroker"
)

// timings holds what this broker measures for the controller's comparison of brokers, and the result of that comparison.
type timings struct {
	sent      atomic.Int64 // record bytes sent to consumers
	slow      atomic.Pointer[metadata.SlowSet]
	followers perbroker.Map[metadata.Waits]
}

// confirmed records how long a follower took to receive and sync the records of one read.
func (p *timings) confirmed(broker int32, took time.Duration) {
	p.followers.With(broker, func(f *metadata.Waits) { f.Count, f.Total = f.Count+1, f.Total+took })
}

// Timings returns the measurements since the start, without those of the log directories. It never blocks.
func (m *Manager) Timings() *metadata.Timings {
	timings := &metadata.Timings{Bytes: m.timings.sent.Load()}
	for _, id := range m.timings.followers.IDs() {
		m.timings.followers.With(id, func(f *metadata.Waits) {
			timings.Followers = append(timings.Followers, metadata.FollowerWaits{Broker: id, Waits: *f})
		})
	}
	return timings
}

// Slow returns the slow disks and links of the cluster, as the controller last named them.
func (m *Manager) Slow() metadata.SlowSet {
	if s := m.timings.slow.Load(); s != nil {
		return *s
	}
	return nil
}

// IsSlow reports whether a disk or the link of this broker is among them.
func (m *Manager) IsSlow() bool { return m.Slow().Has(m.cfg.NodeID) }

// SetSlow takes the controller's latest list. It never blocks.
func (m *Manager) SetSlow(s metadata.SlowSet) {
	if slices.Equal(s, m.Slow()) {
		return
	}
	m.timings.slow.Store(&s)
	m.cfg.Clock.AfterFunc(0, func() { // the follower of an idle partition does not ask to join again
		if !m.closed.Load() {
			m.reviewAll(m.cfg.Image())
		}
	})
}

// excludes reports whether a follower must stay outside the ISR because it is slow. Called with mu held.
func (p *Partition) excludes(follower int32) bool {
	slow := p.m.Slow()
	if !slow.Has(follower) {
		return false
	}
	image, tp := p.m.cfg.Image(), p.log.TopicPartition()
	t, ok := image.Topic(tp.Topic)
	return ok &&
		slow.Excludes(image, metadata.PartitionID{TopicID: t.ID, Index: tp.Partition}, p.state.Partition(), follower, p.minISR())
}
