package engine

import (
	"time"

	"kserver/engine/internal/partlog"
)

// SetProducerIDExpiration changes how long an idle producer's sequence state is
// kept, from the next check on.
func (m *LogManager) SetProducerIDExpiration(d time.Duration) { m.producerExpiry.Store(int64(d)) }

func (d *logDir) expireProducers() {
	m := d.m
	before := m.env.ReachedMs() - time.Duration(m.producerExpiry.Load()).Milliseconds()
	for _, l := range d.Logs() {
		if c := partlog.ControlOf(l); c.IsLoaded() {
			c.ExpireProducers(before)
		}
	}
}

// scheduleEviction asks the janitor to trim the producer budget, unless it is about to.
func (m *LogManager) scheduleEviction() {
	if !m.evicting.Load() && !m.evicting.Swap(true) {
		m.janitor.After(0, m.evictProducers)
	}
}

// evictionBackoff is the pause after an eviction that has left the budget crowded, because of open
// transactions or of logs that are being loaded.
const evictionBackoff = time.Second

// evictProducers evicts the longest idle producers of all logs.
func (m *LogManager) evictProducers() {
	evicted := m.env.EvictProducers(m.Logs())
	if evicted > 0 {
		m.logger.Warn("too many producer ids: evicted the longest idle producers, whose retries are no longer deduplicated",
			"evicted", evicted, "producer.state.max.entries", m.cfg.MaxProducers)
	}
	if m.env.Producers.Crowded() {
		m.janitor.After(evictionBackoff, m.evictProducers)
	} else {
		m.evicting.Store(false)
	}
}
