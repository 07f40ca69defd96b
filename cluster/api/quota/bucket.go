package quota

import (
	"math"
	"time"
)

// Bucket sizes are based on Kafka's quota windows: the defaults of quota.window.num and
// quota.window.size.seconds.
const (
	Windows    = 11
	WindowSize = time.Second
)

// bucketConfig are the parameters of a token bucket.
type bucketConfig struct {
	rate     float64       // refill rate, per second
	burst    time.Duration // capacity, as time at that rate
	maxPause time.Duration // maximum throttle time
}

// Burst sizes. Kafka measures a rate over at least all windows but the current one, and controller
// mutations over all windows (KIP-599).
const (
	rateBurst     = (Windows - 1) * WindowSize
	mutationBurst = Windows * WindowSize
)

// refusal selects when usage is rejected instead of only throttled.
type refusal uint8

const (
	never            refusal = iota
	whenInDebt               // the bucket is in debt from earlier usage
	whenOverCapacity         // the usage would cause throttling, and the bucket is not full
)

// bucket is a token bucket. It refills at bucketConfig.rate, up to the burst size. Usage beyond the
// available tokens becomes debt, and the throttle time is the time needed to repay it. The zero value
// is full.
type bucket struct {
	tokens float64 // negative when in debt
	at     time.Time
	config bucketConfig
}

// take consumes n tokens and returns the throttle time. given is false if the usage is rejected; no
// tokens are consumed then.
func (b *bucket) take(now time.Time, t bucketConfig, n float64, refuse refusal) (pause time.Duration, given bool) {
	full := b.refill(now, t)
	if refuse == whenInDebt {
		if b.tokens < 0 {
			return t.pause(b.tokens), false
		}
		b.spend(n)
		return 0, true
	}
	if pause = t.pause(b.tokens - n); pause > 0 && refuse == whenOverCapacity && !full {
		return pause, false
	}
	b.spend(n)
	return pause, true
}

// refill adds the tokens earned up to now and reports whether the bucket is full.
func (b *bucket) refill(now time.Time, t bucketConfig) (full bool) {
	size := t.rate * t.burst.Seconds()
	if b.at.IsZero() {
		b.tokens = size
	} else {
		b.tokens = min(size, b.tokens+t.rate*max(0, now.Sub(b.at).Seconds()))
	}
	b.at, b.config = now, t
	return b.tokens == size
}

// spend removes n tokens. Debt is capped at the maximum throttle time or the burst size, whichever is
// larger.
func (b *bucket) spend(n float64) {
	b.tokens = max(b.tokens-n, -b.config.rate*max(b.config.maxPause, b.config.burst).Seconds())
}

// pause returns the throttle time for a token balance, rounded to milliseconds.
func (t bucketConfig) pause(tokens float64) time.Duration {
	seconds := -tokens / t.rate
	switch {
	case !(seconds > 0): // also true for NaN (0/0)
		return 0
	case seconds >= t.maxPause.Seconds():
		return t.maxPause
	}
	return time.Duration(math.Round(seconds*1000)) * time.Millisecond
}

// idle reports whether the bucket is full, as a new one is.
func (b *bucket) idle(now time.Time) bool {
	return b.at.IsZero() || b.tokens+b.config.rate*now.Sub(b.at).Seconds() >= b.config.rate*b.config.burst.Seconds()
}
