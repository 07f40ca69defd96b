package replica

import (
	"math"
	"sync"
	"time"
)

// throttle limits the bytes per second of replicas that catch up, for example during a reassignment
// (KIP-73). Each transfer is followed by a pause in proportion to its size.
type throttle struct {
	mu   sync.Mutex
	rate int64     // bytes per second; math.MaxInt64 means unlimited
	paid time.Time // when the current pause ends
}

// throttleWindow is the longest pause. Kafka counts the traffic of the last 11 seconds.
const throttleWindow = 11 * time.Second

// set changes the rate. A new rate cancels the current pause.
func (t *throttle) set(rate int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if rate != t.rate {
		t.rate, t.paid = rate, time.Time{}
	}
}

// spend counts bytes that were sent.
func (t *throttle) spend(bytes int, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate == math.MaxInt64 {
		return
	}
	pause := min(float64(bytes)/float64(max(1, t.rate)), throttleWindow.Seconds())
	if t.paid.Before(now) {
		t.paid = now
	}
	t.paid = t.paid.Add(time.Duration(pause * float64(time.Second)))
	if most := now.Add(throttleWindow); t.paid.After(most) {
		t.paid = most
	}
}

// pause returns how long to wait before sending more, or 0.
func (t *throttle) pause(now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return max(0, t.paid.Sub(now))
}

// throttled returns for how long a follower that catches up gets no records. It is 0 for a follower
// that the high watermark waits for.
func (p *Partition) throttled(req *FetchRequest) time.Duration {
	if req.Isolation != ReadLogEnd || !p.leadership.Load().LeaderThrottled {
		return 0
	}
	pause := p.m.leading.pause(p.m.cfg.Clock.Now())
	p.mu.Lock()
	defer p.mu.Unlock()
	if f := p.state.others.find(req.Replica); f == nil || f.counts() {
		return 0
	}
	return pause
}

// pauseCopying counts the bytes that this follower has fetched, and returns how long to pause
// fetching. Only a replica below the high watermark pauses, because the high watermark may be waiting
// for any other replica.
func (p *Partition) pauseCopying(bytes int, behind bool) time.Duration {
	if !p.leadership.Load().FollowerThrottled {
		return 0
	}
	now := p.m.cfg.Clock.Now()
	p.m.following.spend(bytes, now)
	if !behind {
		return 0
	}
	return p.m.following.pause(now)
}
