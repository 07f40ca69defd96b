package controller

import (
	"time"

	"kserver/cluster/metadata"
)

// kafkaHeartbeat is Kafka's default of broker.heartbeat.interval.ms.
const kafkaHeartbeat = 2 * time.Second

// slowHeartbeats is how many heartbeats in a row must miss their session to be blamed on the broker's
// settings, and not on a pause.
const slowHeartbeats = 2

// pace is what this controller has seen of the heartbeats of one registration.
type pace struct {
	epoch int64
	last  time.Time     // on Controller.awake
	late  int           // heartbeats in a row that came after the end of the session
	gap   time.Duration // the shortest time between those
	// interval is gap, once slowHeartbeats were late; 0 before.
	interval time.Duration
}

// sessionTimeout is how long a broker may be silent. A default timeout is extended for a broker whose
// heartbeats are too rare for it, to the ratio of Kafka's defaults: 9 s for a heartbeat every 2 s.
func (c *Controller) sessionTimeout(b *metadata.Broker) time.Duration {
	if !c.cfg.ExtendSessions {
		return c.cfg.SessionTimeout
	}
	interval, declared := b.DeclaredHeartbeat()
	if !declared {
		if !b.EarlyRelease() {
			interval = kafkaHeartbeat
		}
		if p := c.sessions.paces[b.ID]; p.epoch == b.Epoch {
			interval = max(interval, p.interval)
		}
	}
	if interval <= c.cfg.SessionTimeout/2 {
		return c.cfg.SessionTimeout
	}
	return interval * 9 / 2
}

// notePace records a heartbeat, and warns once if the broker's heartbeats are too rare for its session.
func (c *Controller) notePace(b *metadata.Broker) {
	now, timeout := c.awake.Now(), c.sessionTimeout(b)
	p, ok := c.sessions.paces[b.ID]
	if !ok || p.epoch != b.Epoch {
		p = pace{epoch: b.Epoch, last: now}
	}
	if gap := now.Sub(p.last); gap < timeout {
		p.late = 0
	} else if p.late++; p.late == 1 || gap < p.gap {
		p.gap = gap
	}
	if p.last = now; p.late == slowHeartbeats && p.interval == 0 {
		p.interval = p.gap
		c.log.Warn("a broker is fenced between its heartbeats: lower broker.heartbeat.interval.ms on the broker, "+
			"or raise broker.session.timeout.ms on the controllers",
			"broker", b.ID, "interval", p.gap.Round(time.Millisecond), "timeout", timeout)
	}
	c.sessions.paces[b.ID] = p
}
