package controller

import (
	"time"

	"kserver/cluster/metadata"
)

// Heard tells the controller when a broker was last heard from, before this controller became active.
// The broker's session then counts from that time.
func (c *Controller) Heard(id int32, at time.Time) {
	c.whileActive(func() {
		if b, ok := c.draft.Broker(id); ok && c.evidence.Backdate(b, c.awake.Now().Add(at.Sub(c.cfg.Clock.Now()))) {
			c.nextSessionCheck()
		}
	})
}

// Unreachable reports that a broker has no connection to this controller, and refuses a new one. epoch is the broker epoch
// that was probed; the call is ignored if the broker has registered again since.
func (c *Controller) Unreachable(id int32, epoch int64) {
	c.whileActive(func() {
		if b, ok := c.draft.Broker(id); ok && id != c.localBroker() && b.Epoch == epoch && !b.Fenced {
			c.evidence.Refused(id)
			c.fenceExited()
		}
	})
}

// nextSessionCheck schedules a session check for the earliest time at which a session can expire. It
// schedules none if the local broker is the only broker.
func (c *Controller) nextSessionCheck() {
	c.nextTick()
	c.balancer.Wake()
	c.sessionCheck.Stop()
	if c.draft.IsOnlyBroker(c.localBroker()) {
		return
	}
	c.awake.Watch(c.cfg.SessionTimeout / 3)
	c.sessionCheck.Reset(max(c.evidence.NextExpiry(c.draft), time.Millisecond), func() {
		c.fenceExpired()
		c.reconcileInherited()
		c.nextSessionCheck()
	})
}

// fenceExpired fences the brokers whose session has expired.
func (c *Controller) fenceExpired() {
	for _, b := range c.evidence.Expired(c.draft) {
		if c.cfg.Blocked() { // the heartbeat may have arrived, but this node cannot read it yet
			c.evidence.Renew(b.ID)
			c.cfg.HandOver()
			continue
		}
		c.log.Warn("fencing broker: its session has expired", "broker", b.ID, "for", b.Silence)
		c.fence(b.ID, b.Epoch, c.logFailure("fence a broker"))
	}
}

// fenceExited fences the brokers whose process has exited.
func (c *Controller) fenceExited() {
	for _, b := range c.draft.Brokers() {
		if c.evidence.Exited(c.draft, b) {
			c.log.Warn("fencing broker: it is unreachable", "broker", b.ID)
			c.fence(b.ID, b.Epoch, c.logFailure("fence a broker"))
		}
	}
}

func (c *Controller) fence(id int32, epoch int64, done func(error)) {
	c.evidence.Fenced(id)
	c.changeFence(id, epoch, true, done)
}

// changeFence fences or unfences a broker, unless it has registered again in the meantime.
func (c *Controller) changeFence(id int32, epoch int64, fenced bool, done func(error)) {
	c.fenceChanged = c.awake.Now()
	c.changeBroker(func(image *metadata.MetadataImage) metadata.Record {
		if b, ok := image.Broker(id); !ok || b.Epoch != epoch || b.Fenced == fenced {
			return nil
		}
		return &metadata.BrokerRegistrationChangeRecord{ID: id, Epoch: epoch, Fenced: &fenced}
	}, done)
}
