package evidence

import (
	"time"

	"kserver/cluster/metadata"
)

// kafkaHeartbeat is Kafka's default of broker.heartbeat.interval.ms.
const kafkaHeartbeat = 2 * time.Second

// slowHeartbeats is the number of consecutive late heartbeats after which the controller assumes that
// the cause is the broker's heartbeat interval, not a pause.
const slowHeartbeats = 2

// strainMemory is how long a late heartbeat excuses the silence of its broker.
const strainMemory = 30 * time.Second

// heartbeatTiming tracks the heartbeat timing of one broker registration.
type heartbeatTiming struct {
	epoch int64
	last  time.Time     // time of the last heartbeat
	late  int           // consecutive heartbeats that arrived after the session expired
	gap   time.Duration // the shortest interval between the late heartbeats
	// interval is the estimated heartbeat interval: 0 until slowHeartbeats heartbeats were late, then gap.
	interval time.Duration
	// strainedUntil is strainMemory after the last heartbeat that came at about the end of the session. That is a sign of
	// overload, and the next may come later still.
	strainedUntil time.Time
}

// SessionTimeout returns the session timeout of a broker. A default timeout is extended if the
// broker's heartbeat interval is too long for it, using the ratio of Kafka's defaults: 9 s for a
// heartbeat every 2 s.
func (v *View) SessionTimeout(b *metadata.Broker) time.Duration {
	if !v.cfg.ExtendSessions {
		return v.cfg.SessionTimeout
	}
	interval, declared := b.DeclaredHeartbeat()
	if !declared {
		interval = kafkaHeartbeat
		if p := v.Broker(b.ID).timing; p.epoch == b.Epoch {
			interval = max(interval, p.interval)
		}
	}
	if interval <= v.cfg.SessionTimeout/2 {
		return v.cfg.SessionTimeout
	}
	return interval * 9 / 2
}

// recordHeartbeat records a heartbeat, and warns once if the broker's heartbeat interval exceeds its session timeout.
func (t *Tracker) recordHeartbeat(b *metadata.Broker) {
	now, timeout := t.cfg.Now(), t.SessionTimeout(b)
	p := &t.of(b.ID).timing
	if p.last.IsZero() || p.epoch != b.Epoch {
		*p = heartbeatTiming{epoch: b.Epoch, last: now}
	}
	gap := now.Sub(p.last)
	if _, declared := b.DeclaredHeartbeat(); t.cfg.ExtendSessions && declared && gap > timeout/3*2 && gap < timeout/2*3 {
		p.strainedUntil = now.Add(strainMemory)
	}
	if gap < timeout {
		p.late = 0
	} else if p.late++; p.late == 1 || gap < p.gap {
		p.gap = gap
	}
	// The local broker has no session. Its heartbeats are late while it doubts its own controller because of a slow disk.
	if p.last = now; p.late == slowHeartbeats && p.interval == 0 && b.ID != t.cfg.Local {
		p.interval = p.gap
		t.cfg.Logger.Warn("broker's heartbeat interval exceeds its session timeout: lower broker.heartbeat.interval.ms on the broker, "+
			"or raise broker.session.timeout.ms on the controllers",
			"broker", b.ID, "interval", p.gap.Round(time.Millisecond), "timeout", timeout)
	}
}
