package control

import (
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/loglimit"
)

const (
	// maxClockSkew is the clock skew above which a warning is logged, at most once per clockWarningInterval.
	maxClockSkew         = 30 * time.Second
	clockWarningInterval = 10 * time.Minute
)

// clockSkew warns when the clocks of this broker and the active controller differ.
type clockSkew struct {
	cfg         *Config
	quorum      *QuorumView
	incarnation metadata.UUID // identifies this process start; set before Plane.member
	warnings    loglimit.Limiter[struct{}]
}

// check compares the local clock with the timestamp that the active controller put on a metadata
// batch. A batch may arrive late but never early, and the batch with this node's registration
// arrives without delay.
func (c *clockSkew) check(batch metadata.Committed) {
	if batch.Time <= 0 {
		return
	}
	now := c.cfg.Clock.Now()
	ahead := now.Sub(time.UnixMilli(batch.Time))
	if ahead.Abs() <= maxClockSkew {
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
