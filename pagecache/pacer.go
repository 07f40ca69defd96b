package pagecache

import (
	"math"
	"time"
)

const (
	// maxGap bounds the gap between reads. With 512 KiB per read, readers get at least 260 MB/s.
	maxGap = 2 * time.Millisecond
	// If commits are still late after the gap has been at least wideGap for blameTime, reads are not
	// the cause.
	wideGap   = maxGap * 9 / 10
	blameTime = time.Second
	// latePercent is the percentage of the usual latency above which a commit is late. Requests may
	// take twice as long during reads, but part of that time is spent in the event loops.
	latePercent = 140
	// gapStep is how much a late commit widens the gap. Any other commit narrows it by a hundredth
	// of that, so the gap settles where 1% of commits are late.
	gapStep = 20 * time.Microsecond
	// gapHalfLife makes the gap decay over time, in case there are too few commits to narrow it.
	gapHalfLife = 10 * time.Second
	// minBaseline is the lower bound of the usual commit latency. Waking a thread can take that
	// long, and fewer reads would not help.
	minBaseline = 500 * time.Microsecond
	// baselineStep controls the estimate of the usual latency, which rises by 1/32 after a slower
	// commit. It falls 100 times more slowly, so it settles at the p99 of the last few thousand
	// commits.
	baselineStep = 32
	// forgetStep controls how the estimate decays with each commit that overlaps reads, since such
	// commits cannot be used as samples. An estimate that is too high is thus tested again within
	// minutes.
	forgetStep = 400_000
	// readsLinger is how long after a read late commits are still attributed to reads.
	readsLinger = 100 * time.Millisecond
	// catchUpFactor is the number of bytes that may be read unpaced for each committed byte, so
	// that pacing never prevents a reader from catching up with the producers. maxCredit bounds the
	// credit that can accumulate.
	catchUpFactor = 2
	maxCredit     = 8 << 20
	// timerSlack is how much Go may oversleep. The following reads make up for the lost time.
	timerSlack = time.Millisecond
)

// pacer limits reads to the rate that a device can sustain without slowing its commits. A short
// queue is not enough for that: most virtual devices have an I/O quota, and are fast until it is
// used up and then stall all requests.
//
// Reads also use CPU, so a commit's latency is measured from the time it was requested. Late
// commits widen the gap between reads, and other commits narrow it. If reads do not delay commits,
// there is no gap.
type pacer struct {
	baseline time.Duration // p99 commit latency when reads do not interfere
	gap      time.Duration // time between the starts of two reads, last decayed at asked
	narrow   time.Time     // when a commit last found gap below wideGap
	asked    time.Time     // when the last read called reserve
	turn     time.Time     // the start time given to the last paced read
	credit   int64         // bytes that may be read without a gap
}

// committed updates the gap and the usual latency after a commit of the given size.
func (p *pacer) committed(began, ended time.Time, bytes int64) {
	took, reading := ended.Sub(began), began.Sub(p.asked) < readsLinger
	p.baseline = max(p.baseline, minBaseline)
	if reading {
		p.credit = min(p.credit+catchUpFactor*bytes, maxCredit)
		p.gap = min(max(0, p.gap+p.widening(took)), maxGap)
	}
	if p.gap < wideGap {
		p.narrow = ended
	}
	switch {
	case reading && ended.Sub(p.narrow) < blameTime: // the reads may be the cause
		p.baseline -= p.baseline / forgetStep
	case took > p.baseline:
		p.baseline += p.baseline / baselineStep
	default:
		p.baseline -= p.baseline / (100 * baselineStep)
	}
}

// widening returns the change of the gap after a commit that overlapped reads. A very slow commit
// has delayed many requests, so it counts proportionally more.
func (p *pacer) widening(took time.Duration) time.Duration {
	if late := p.baseline * latePercent / 100; took > late {
		return gapStep * (took / late)
	}
	return -gapStep / 100
}

// reserve schedules a read of the given size and returns how long it must wait.
func (p *pacer) reserve(now time.Time, bytes int64) time.Duration {
	p.gap = time.Duration(float64(p.gap) * math.Exp2(-now.Sub(p.asked).Seconds()/gapHalfLife.Seconds()))
	p.asked = now
	if p.credit >= bytes {
		p.credit -= bytes
		return 0
	}
	wait := max(p.turn.Add(p.gap*time.Duration(bytes)/(jobPieces*pieceBytes)).Sub(now), -timerSlack)
	p.turn = now.Add(wait)
	return max(0, wait)
}
