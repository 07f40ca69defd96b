// Package throttle limits a rate of bytes: each transfer is followed by a pause in proportion to its
// size. It does not know what the bytes are. Replication, compaction and the scrubber use it.
//
// A Throttle is safe for concurrent use. Its users share the rate.
package throttle

import (
	"math"
	"sync"
	"time"

	"kserver/internal/clock"
)

const (
	// maxPause is the longest pause, so that a rate that was set very low by mistake can be raised
	// again. Kafka counts the traffic of the last 11 seconds.
	maxPause = 11 * time.Second
	// burst is the longest pause that Wait postpones, so that small transfers do not set a timer each.
	// Kafka's Throttler checks its rate at the same interval.
	burst = 300 * time.Millisecond
)

// Throttle limits the bytes per second. Call SetRate before the first transfer.
type Throttle struct {
	mu    sync.Mutex
	rate  float64   // bytes per second
	until time.Time // the end of the current pause
	rates int       // counts the changes of rate
}

// SetRate sets the limit in bytes per second; math.MaxInt64 or more means unlimited. A new rate
// cancels the current pause.
func (t *Throttle) SetRate(rate float64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if rate != t.rate {
		t.rate, t.until = rate, time.Time{}
		t.rates++
	}
}

// Record counts a transfer, which extends the current pause.
func (t *Throttle) Record(bytes int, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate >= math.MaxInt64 {
		return
	}
	pause := min(float64(bytes)/max(1, t.rate), maxPause.Seconds())
	if t.until.Before(now) {
		t.until = now
	}
	t.until = t.until.Add(time.Duration(pause * float64(time.Second)))
	if latest := now.Add(maxPause); t.until.After(latest) {
		t.until = latest
	}
}

// Reservation is the time at which one user of a Throttle may transfer again. The zero Reservation is due.
type Reservation struct {
	of    *Throttle
	at    time.Time
	pause time.Duration // its own part of the wait
	rates int
}

// Reserve is Record without a longest pause, so that the rate holds however many users share it. The user
// must wait until Until returns 0 for the result.
func (t *Throttle) Reserve(bytes int, now time.Time) Reservation {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.until.Before(now) {
		t.until = now
	}
	pause := time.Duration(min(float64(bytes)/max(1, t.rate), time.Hour.Seconds()) * float64(time.Second))
	t.until = t.until.Add(pause)
	return Reservation{t, t.until, pause, t.rates}
}

// Cancel returns a reservation whose transfer will not happen, as far as its pause has not passed.
func (t *Throttle) Cancel(reservation Reservation, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if reservation.of == t && reservation.rates == t.rates {
		t.until = t.until.Add(-min(reservation.pause, max(0, reservation.at.Sub(now))))
	}
}

// Until returns how long to wait for a reservation before asking again, or 0. A new rate makes all reservations due, and
// so is the reservation of another Throttle.
func (t *Throttle) Until(reservation Reservation, now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if reservation.of != t || reservation.rates != t.rates {
		return 0
	}
	return min(max(0, reservation.at.Sub(now)), maxPause)
}

// Pause returns how long to wait before the next transfer, or 0.
func (t *Throttle) Pause(now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return max(0, t.until.Sub(now))
}

// Wait counts a transfer and sleeps as long as the rate requires, or until stop is closed. It returns
// shortly before the pause ends, so that the time of the transfer itself counts toward the pause.
func (t *Throttle) Wait(c clock.Clock, bytes int, stop <-chan struct{}) {
	now := c.Now()
	t.Record(bytes, now)
	if pause := t.Pause(now); pause > burst {
		clock.Sleep(c, pause-burst/2, stop)
	}
}
