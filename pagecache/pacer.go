package pagecache

import (
	"math"
	"time"
)

const (
	// maxGap bounds the gap: with 512 KiB in a read, pacing leaves readers 260 MB/s at least.
	maxGap = 2 * time.Millisecond
	// Commits that are still late after cureTime of a wideGap have another cause than reads.
	wideGap  = maxGap * 9 / 10
	cureTime = time.Second
	// latePercent of the usual time makes a commit late. Requests may take twice as long beside reads,
	// and they wait in event loops, too.
	latePercent = 140
	// gapStep is how much a late commit widens the gap. Any other narrows it by a hundredth of that,
	// so it comes to rest where one commit of a hundred is late.
	gapStep = 20 * time.Microsecond
	// gapHalfLife narrows the gap where commits are too few for that.
	gapHalfLife = 10 * time.Second
	// leastUsual is the least that a commit is expected to take. Waking a thread can cost that much,
	// and fewer reads would not help.
	leastUsual = 500 * time.Microsecond
	// usualStep is the share by which the estimate of the usual time rises: 1/32. It falls 100 times
	// slower, and so settles where one of a hundred commits takes longer, of the last few thousand.
	usualStep = 32
	// forgetStep is the share by which that estimate falls with each commit beside reads, from which
	// it cannot learn. So one that has become too high is tested anew, within minutes.
	forgetStep = 400_000
	// readsLinger is for how long after a read late commits are blamed on reads.
	readsLinger = 100 * time.Millisecond
	// catchUpFactor is how many bytes may be read without a gap for each byte that is committed, so
	// that pacing never keeps a reader from gaining on the producers. maxCredit bounds what is saved
	// up of them.
	catchUpFactor = 2
	maxCredit     = 8 << 20
	// timerSlack is by how much Go may end a sleep late. The next reads make up for it.
	timerSlack = time.Millisecond
)

// pacer finds the rate of reads that a device has left beside its commits. A short queue is not
// enough for that: a device with a quota, as most virtual ones have, is fast until the quota is
// spent and then stops for everybody.
//
// Reads take processors, too. So the time of a commit counts from when it was asked for. Late
// commits widen the gap between reads, and the others narrow it. Where reads do not hurt commits,
// there is no gap.
type pacer struct {
	usual  time.Duration // the 99th percentile of commits when reads are not to blame
	gap    time.Duration // from the start of one read to that of the next, as of asked
	narrow time.Time     // when a commit last found it below wideGap
	asked  time.Time     // when the last read asked for its turn
	turn   time.Time     // the turn of that read
	credit int64         // bytes that may be read without a gap
}

// committed takes a commit of so many bytes into account.
func (p *pacer) committed(began, ended time.Time, bytes int64) {
	took, reading := ended.Sub(began), began.Sub(p.asked) < readsLinger
	p.usual = max(p.usual, leastUsual)
	if reading {
		p.credit = min(p.credit+catchUpFactor*bytes, maxCredit)
		p.gap = min(max(0, p.gap+p.widening(took)), maxGap)
	}
	if p.gap < wideGap {
		p.narrow = ended
	}
	switch {
	case reading && ended.Sub(p.narrow) < cureTime: // the reads may be to blame
		p.usual -= p.usual / forgetStep
	case took > p.usual:
		p.usual += p.usual / usualStep
	default:
		p.usual -= p.usual / (100 * usualStep)
	}
}

// widening is what a commit beside reads does to the gap. A long one has held up many requests, and
// counts accordingly.
func (p *pacer) widening(took time.Duration) time.Duration {
	if late := p.usual * latePercent / 100; took > late {
		return gapStep * (took / late)
	}
	return -gapStep / 100
}

// reserve gives a read of so many bytes its turn, and returns the time until then.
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
