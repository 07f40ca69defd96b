package commit

import (
	"testing"
	"time"

	"kserver/internal/clock"
	"kserver/internal/commitdelay"
)

// summedDelay adds up the waits that were not skipped, and lets their time pass.
type summedDelay struct {
	clock   *clock.Manual
	skipped bool
	sum     time.Duration
}

func (s *summedDelay) Skip() { s.skipped = true }

func (s *summedDelay) Wait(d time.Duration) {
	if !s.skipped {
		s.sum += d
		s.clock.Advance(d)
	}
	s.skipped = false
}

// delayOfRound commits many delayable appends, and returns how long the next round waits after the given requests.
func delayOfRound(t *testing.T, latency time.Duration, requests func(*bench)) time.Duration {
	b := newBench(t, 2, MinJournalFiles<<20)
	delay := &summedDelay{clock: b.dir.Clock.(*clock.Manual)}
	b.delay = delay
	for range 100 {
		b.appendDelayable(b.logs[0])
	}
	b.Turn()
	b.journal.observe(func(p policy) policy { p.latency = latency; return p })
	requests(b)
	b.delayedTurn()
	if l := b.logs[0]; l.End() != l.appends {
		t.Fatal("the round has not covered the appends")
	}
	return delay.sum
}

func (b *bench) appendDelayable(l *testLog) {
	b.write(80, l)
	if b.Enqueue(&l.State) {
		b.WakeDelayed()
	}
}

func TestOnlyDelayableRoundsOnAFastDeviceWait(t *testing.T) {
	const fast = slowLatency / 2
	delayable := func(b *bench) { b.appendDelayable(b.logs[0]) }
	for name, c := range map[string]struct {
		latency  time.Duration
		requests func(*bench)
		want     time.Duration
	}{
		"delayable":         {fast, delayable, commitdelay.Interval},
		"a slow device":     {slowLatency, delayable, 0},
		"urgent, other log": {fast, func(b *bench) { delayable(b); b.append(80, b.logs[1]) }, 0},
		"urgent, same log":  {fast, func(b *bench) { delayable(b); b.append(80, b.logs[0]) }, 0},
	} {
		if got := delayOfRound(t, c.latency, c.requests); got != c.want {
			t.Errorf("%s: a delay of %v, want %v", name, got, c.want)
		}
	}
}
