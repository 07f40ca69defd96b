package store

import (
	"math/rand/v2"
	"time"
)

const (
	// A node that has been writing for maxRun, with gaps below maxGap, starts no change in the first quietTime of a
	// second. That is by the wall clock, so that all busy nodes are quiet together.
	maxGap    = 250 * time.Millisecond
	maxRun    = 500 * time.Millisecond
	quietTime = 100 * time.Millisecond
	// contentionMemory is how long a node takes turns after it has lost a race.
	contentionMemory = time.Second
)

// pace keeps a busy node from starving the others. The node that has just written knows the end of the log first, and
// so would win every race, without ever learning that others try. So it is quiet once a second. After it has lost a
// race itself, it also pauses after each change. Only fairness depends on this, and on the clocks.
type pace struct {
	contended time.Time     // when this node last lost a race
	runStart  time.Time     // when the changes without a gap began
	last      time.Time     // when the last change ended
	took      time.Duration // how long its last attempt took
}

func (p *pace) wrote(began, now time.Time) {
	if now.Sub(p.last) >= maxGap {
		p.runStart = now
	}
	p.last, p.took = now, now.Sub(began)
}

// pause returns how long the next change must wait.
func (p *pace) pause(now time.Time) time.Duration {
	idle := now.Sub(p.last)
	if idle >= maxGap {
		return 0
	}
	var pause time.Duration
	if now.Sub(p.contended) < contentionMemory {
		pause = max(0, min(time.Duration(rand.ExpFloat64()*float64(p.took)), quietTime/4)-idle)
	}
	if phase := time.Duration(now.Add(pause).Nanosecond()); phase < quietTime && now.Sub(p.runStart) >= maxRun {
		pause += quietTime - phase
	}
	return pause
}
