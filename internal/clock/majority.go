package clock

import (
	"sync/atomic"
	"time"
)

// MaxSkew is how far apart two clocks may be, and still agree.
const MaxSkew = 30 * time.Second

// Reading is the time that another clock has shown, and the local time at which that became known.
type Reading struct{ Time, Received time.Time }

// At returns the time that the other clock has at least reached at the local time now. It adds elapsed time, which a step of the local
// wall clock does not change. The result has no monotonic part, so comparisons with it use the wall clock.
func (r Reading) At(now time.Time) time.Time { return r.Time.Round(0).Add(now.Sub(r.Received)) }

// Majority holds the time that most clocks of a cluster have reached. With it, a node whose own clock is wrong makes nothing expire
// early: it stores the Latest of the two times, and compares stored times with the Earliest. A reading that arrives late is
// too early, which is safe for both.
//
// The zero value has no reading yet. A nil Majority trusts the local clock. All methods are safe for concurrent use.
type Majority struct{ reading atomic.Pointer[Reading] }

// local stands for the local clock, whatever it shows.
var local = new(Reading)

// Set replaces the reading.
func (m *Majority) Set(r Reading) { m.reading.Store(&r) }

// TrustLocal replaces the reading with the local clock, because there is no other.
func (m *Majority) TrustLocal() { m.reading.Store(local) }

// Earliest returns the time up to which things may expire at the local time now. Without a reading, that is the Unix epoch.
func (m *Majority) Earliest(now time.Time) time.Time {
	if t := m.at(now); now.Sub(t) > MaxSkew {
		return t
	}
	return now
}

// Latest returns the time to store for the local time now, if something expires by it.
func (m *Majority) Latest(now time.Time) time.Time {
	if t := m.at(now); t.Sub(now) > MaxSkew {
		return t
	}
	return now
}

// Agreed returns the time to use for the local time now, if it is compared with the times of other nodes. Without a reading,
// that is now.
func (m *Majority) Agreed(now time.Time) time.Time {
	if m == nil || m.reading.Load() == nil {
		return now
	}
	if t := m.at(now); t.Sub(now).Abs() > MaxSkew {
		return t
	}
	return now
}

func (m *Majority) at(now time.Time) time.Time {
	if m == nil {
		return now
	}
	switch r := m.reading.Load(); r {
	case nil:
		return time.Unix(0, 0)
	case local:
		return now
	default:
		return r.At(now)
	}
}
