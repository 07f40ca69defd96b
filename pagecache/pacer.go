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
	// gapGain and gapHalfLife set where the gap comes to rest. It grows by 1/gapGain of the time by
	// which commits are late. So a gap of 1 ms holds when commits are late for 0.28 % of the time,
	// which leaves their 99th percentile alone.
	gapGain     = 16
	gapHalfLife = 4 * time.Second
	// leastUsual is the least that a commit is expected to take. Waiting for a processor can cost
	// that much, and fewer reads would not help.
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
// A commit is late when it takes over twice the usual time. Late commits widen the gap between
// reads, and time narrows it. Where reads do not hurt commits, there is no gap.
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
		p.gap = min(p.gap+max(0, took-2*p.usual)/gapGain, maxGap)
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
