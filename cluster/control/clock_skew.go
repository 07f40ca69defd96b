package control

import (
	"slices"
	"sync/atomic"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/clock"
	"kserver/internal/loglimit"
)

// clockWarningInterval is the least time between two warnings of clock skew.
const clockWarningInterval = 10 * time.Minute

// clockSkew keeps Config.Majority current, and warns when the clocks of this broker and the active controller differ.
type clockSkew struct {
	cfg         *Config
	quorum      *QuorumView
	alone       func() bool   // the cluster has no other node
	incarnation metadata.UUID // identifies this process start; set before Plane.member
	warnings    loglimit.Limiter[struct{}]
	// controller is the timestamp of the metadata batch that has arrived with the least delay, or nil. One from the future
	// lasts only until the next batch, because the controller's clock may have been corrected.
	controller atomic.Pointer[clock.Reading]
}

// takeTime implements membership.Config.Time.
func (c *clockSkew) takeTime(majorityMs int64, sent bool) {
	now, controller := c.cfg.Clock.Now(), c.controller.Load()
	switch {
	case c.alone(), !sent && controller == nil:
		c.cfg.Majority.TrustLocal()
	case !sent: // the controller is Kafka, so only two clocks are known
		c.cfg.Majority.Set(clock.Reading{Time: slices.MinFunc([]time.Time{now, controller.At(now)}, time.Time.Compare), Received: now})
	case majorityMs != 0:
		c.cfg.Majority.Set(clock.Reading{Time: time.UnixMilli(majorityMs), Received: now})
	}
}

// check compares the local clock with the timestamp that the active controller put on a metadata
// batch. A batch may arrive late but never early, and the batch with this node's registration
// arrives without delay.
func (c *clockSkew) check(batch metadata.Committed) {
	if batch.Time <= 0 {
		return
	}
	now, written := c.cfg.Clock.Now(), time.UnixMilli(batch.Time)
	if known := c.controller.Load(); known == nil || written.After(known.At(now)) || known.At(now).Sub(now) > clock.MaxSkew {
		c.controller.Store(&clock.Reading{Time: written, Received: now})
	}
	ahead := now.Sub(written)
	if ahead.Abs() <= clock.MaxSkew {
		return
	}
	fresh := ahead < 0 || slices.ContainsFunc(batch.Records, func(r metadata.Record) bool {
		own, ok := r.(*metadata.RegisterBrokerRecord)
		return ok && own.Broker.Incarnation == c.incarnation
	})
	if !fresh || !c.warnings.Allow(struct{}{}, now) {
		return
	}
	if controller := c.quorum.Status().Leader; controller != c.cfg.Broker.NodeID {
		c.cfg.Logger.Warn("large clock skew between this node and the active controller: correct the wrong clock, "+
			"because retention and timestamp lookups depend on it",
			"node", c.cfg.Broker.NodeID, "controller", controller, "ahead_here", ahead.Round(time.Second))
	}
}
