package evidence

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"time"

	"kserver/cluster/metadata"
)

// Every heartbeat says how long the broker has waited for its disks and its followers. The Tracker compares the
// brokers (slow_rule.go), and package elect decides what follows for each slow replica. A slow broker
// is never fenced: it keeps fetching, which shows when it has recovered and lets it stand in for a replica that fails.

const (
	// minReadingPeriod is the shortest period that a reading covers. maxReadingAge is how long a reading counts.
	minReadingPeriod, maxReadingAge = 750 * time.Millisecond, 10 * time.Second
)

// timingMeter turns the counters in a broker's heartbeats into readings. Its maps are nil before the first report.
type timingMeter struct {
	brokerTimings
	// base is the report with which the current period began at since.
	base  *metadata.Timings
	since time.Time
	// verdicts is by log directory. The link has the zero id.
	verdicts map[metadata.UUID]verdict
	// shortOfCPU is from the last report. slowCPU is its value at the last far slower reading, so it lasts through a probation.
	shortOfCPU, slowCPU bool
}

// takeTimings takes the measurements from a heartbeat, and reports whether Slow has changed.
func (t *Tracker) takeTimings(image *metadata.MetadataImage, b *metadata.Broker, report *metadata.BrokerReport) bool {
	now := t.cfg.Now()
	if !t.checked { // this controller is new: the probations begin again
		for _, part := range report.Slow {
			switch _, known := image.Broker(part.Broker); {
			case !known:
			case part == metadata.SlowCPU(part.Broker):
				t.of(part.Broker).timings.slowCPU = true
			default:
				t.of(part.Broker).timings.init().verdicts[part.Dir] = verdict{slow: true, last: now, probation: t.cfg.Probation}
			}
		}
	}
	m := &t.of(b.ID).timings
	if report.Timings == nil || report.Stalled.Any() || len(image.Brokers()) == 1 { // a stall has its own backoff
		*m = timingMeter{}
	} else if m.init().add(report.Timings, now); report.Timings.Exempt {
		clear(m.verdicts)
	}
	m.shortOfCPU = report.ShortOfCPU
	return (len(report.Slow) > 0 || t.slow.Has(b.ID)) && t.applyVerdicts(image)
}

func (m *timingMeter) init() *timingMeter {
	if m.verdicts == nil {
		m.disks, m.followers, m.verdicts = map[metadata.UUID]reading{}, map[int32]reading{}, map[metadata.UUID]verdict{}
	}
	return m
}

// add ends the current period with a report, if the period is long enough.
func (m *timingMeter) add(p *metadata.Timings, now time.Time) {
	period := now.Sub(m.since)
	if m.base == nil || p.Bytes < m.base.Bytes { // the broker has restarted
		m.base, m.since = p, now
		return
	}
	if period < minReadingPeriod {
		return
	}
	dirs, followers := map[metadata.UUID]metadata.Waits{}, map[int32]metadata.Waits{}
	for _, d := range m.base.Dirs {
		dirs[d.Dir] = d.Waits
	}
	for _, f := range m.base.Followers {
		followers[f.Broker] = f.Waits
	}
	for _, d := range p.Dirs {
		putReading(m.disks, d.Dir, dirs[d.Dir], d.Waits, now)
	}
	for _, f := range p.Followers {
		putReading(m.followers, f.Broker, followers[f.Broker], f.Waits, now)
	}
	m.periods++
	m.load += (float64(p.Bytes-m.base.Bytes)/period.Seconds() - m.load) / float64(min(m.periods, 2))
	if m.slowestDisk() < slowFloor/2 {
		m.fastPeriods++
		m.usual += (m.load - m.usual) / float64(min(m.fastPeriods, 8))
	}
	m.base, m.since = p, now
}

// putReading stores the mean delay between two counts, if anything has waited or completed.
func putReading[K comparable](readings map[K]reading, key K, from, to metadata.Waits, now time.Time) {
	if to != from && to.Count >= from.Count && to.Total >= from.Total {
		readings[key] = reading{(to.Total - from.Total) / time.Duration(max(1, to.Count-from.Count)), now}
	}
}

// ReviewTimings updates the verdict on each disk and link. It runs at every tick.
func (t *Tracker) ReviewTimings(image *metadata.MetadataImage) News {
	now, all := t.cfg.Now(), timingsByBroker{}
	for _, b := range image.Brokers() {
		m := &t.of(b.ID).timings
		maps.DeleteFunc(m.disks, func(_ metadata.UUID, r reading) bool { return now.Sub(r.at) > maxReadingAge })
		maps.DeleteFunc(m.followers, func(_ int32, r reading) bool { return now.Sub(r.at) > maxReadingAge })
		if m.base != nil && !b.Fenced {
			all[b.ID] = &m.brokerTimings
		}
	}
	for _, b := range image.Brokers() {
		m := &t.of(b.ID).timings
		if m.base != nil && !m.base.Exempt {
			for _, dir := range append(slices.Collect(maps.Keys(m.disks)), metadata.UUID{}) {
				if _, known := m.verdicts[dir]; !known {
					m.verdicts[dir] = verdict{}
				}
			}
		}
		for dir, v := range m.verdicts {
			at, slower := all.compare(metadata.SlowPart{Broker: b.ID, Dir: dir}, v.slow)
			m.verdicts[dir] = v.next(now, at, slower, t.cfg.Probation)
			if m.verdicts[dir].last.After(v.last) {
				m.slowCPU = m.shortOfCPU
			}
		}
	}
	return News{Drawbacks: t.applyVerdicts(image)}
}

// applyVerdicts updates Slow, and reports whether it has changed.
func (t *Tracker) applyVerdicts(image *metadata.MetadataImage) bool {
	var slow metadata.SlowSet
	before := t.slow
	for _, b := range image.Brokers() {
		m := &t.Broker(b.ID).timings
		for dir, v := range m.verdicts {
			if v.slow {
				slow = append(slow, metadata.SlowPart{Broker: b.ID, Dir: dir})
			}
		}
		if m.slowCPU && slow.Has(b.ID) {
			slow = append(slow, metadata.SlowCPU(b.ID))
		}
		switch was, is := before.Has(b.ID), slow.Has(b.ID); {
		case is && !was:
			t.cfg.Logger.Warn("broker is far slower than its peers: it gives up leadership, and leaves the ISRs that have enough other members",
				"broker", b.ID, "link", m.verdicts[metadata.UUID{}].slow, "short_of_cpu", m.slowCPU,
				"commit_latency", m.slowestDisk().Round(time.Millisecond))
		case was && !is:
			t.cfg.Logger.Info("broker is no longer treated as slow", "broker", b.ID)
		}
	}
	slices.SortFunc(slow, func(a, b metadata.SlowPart) int {
		return cmp.Or(cmp.Compare(a.Broker, b.Broker), bytes.Compare(a.Dir[:], b.Dir[:]))
	})
	t.slow = slow
	return !slices.Equal(slow, before)
}
