package pagecache

import (
	"math"
	"time"
)

const (
	// The widest gap between two reads of 512 KiB is gapCommits times the mean latency of a commit, so it follows the
	// device. It leaves readers 260 MB/s at most, and 8 MB/s at least.
	gapCommits = 12
	minWidest  = 2 * time.Millisecond
	maxWidest  = 64 * time.Millisecond
	// meanCommits is the number of commits that the mean covers.
	meanCommits = 64
	// If commits are still late after the gap has been at least wideGap for blameTime, reads are not
	// the cause.
	wideGap   = 0.9
	blameTime = time.Second
	// latePercent is the percentage of the usual latency above which a commit is late. Requests may
	// take twice as long during reads, but part of that time is spent in the event loops.
	latePercent = 140
	// gapStep is how much a late commit widens the gap. Any other commit narrows it by a hundredth
	// of that, so the gap settles where 1% of commits are late.
	gapStep = 0.01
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
	// catchUpPercent of the committed bytes may be read for replicas whatever the gap is. Each consumer earns that part of
	// what is appended to the log that it reads. maxCredit bounds the credit that can accumulate.
	catchUpPercent = 110
	maxCredit      = 8 << 20
	// If the device is too small for both, it is the consumers who fall behind, and not the producers. A commit that takes longer than
	// saturatedCommit cancels their credit, and they earn none for saturatedFactor times the excess, up to maxSaturated.
	saturatedCommit = 15 * time.Millisecond
	saturatedFactor = 50
	maxSaturated    = 5 * time.Second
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
	baseline  time.Duration    // p99 commit latency when reads do not interfere
	mean      time.Duration    // of the recent commits
	gap       float64          // time between the starts of two reads, as a part of the widest; last decayed at asked
	narrow    time.Time        // when a commit last found gap below wideGap
	asked     time.Time        // when the last read called reserve
	turn      time.Time        // the start time given to the last read
	credit    [forUpkeep]int64 // bytes that may be read without a gap, by purpose
	saturated time.Time        // until when consumers earn no credit
}

// purpose says for whom the device is used.
type purpose int

const (
	forConsumer purpose = iota
	forReplica
	forUpkeep // has no credit, because nobody falls behind
)

// committed updates the gap and the usual latency after a commit of the given size.
func (p *pacer) committed(began, ended time.Time, bytes int64) {
	took, reading := ended.Sub(began), began.Sub(p.asked) < readsLinger
	p.baseline = max(p.baseline, minBaseline)
	if until := ended.Add(min(saturatedFactor*(took-saturatedCommit), maxSaturated)); until.After(ended) && until.After(p.saturated) {
		p.saturated, p.credit[forConsumer] = until, min(p.credit[forConsumer], 0)
	}
	p.mean += (took - p.mean) / meanCommits
	if reading {
		p.earn(forReplica, bytes)
		p.gap = min(max(0, p.gap+p.widening(took)), 1)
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

func (p *pacer) earn(why purpose, written int64) {
	p.credit[why] = min(p.credit[why]+written*catchUpPercent/100, maxCredit)
}

// widening returns the change of the gap after a commit that overlapped reads. A very slow commit has delayed many requests,
// so it counts proportionally more. It may also be a hiccup that no read has caused, so it adds at most minWidest.
func (p *pacer) widening(took time.Duration) float64 {
	if late := p.baseline * latePercent / 100; took > late {
		return min(gapStep*float64(took/late), float64(minWidest)/float64(p.widest()))
	}
	return -gapStep / 100
}

func (p *pacer) widest() time.Duration { return min(max(minWidest, gapCommits*p.mean), maxWidest) }

// reserveOnCredit is reserve for a replica or a consumer. A read that the credit covers does not
// wait, but takes the turn, so the two rates do not add up.
func (p *pacer) reserveOnCredit(now time.Time, bytes int64, why purpose) time.Duration {
	wait := p.reserve(now, bytes)
	if p.credit[why] >= bytes && wait > 0 {
		p.turn, wait = now, 0
	}
	p.credit[why] = max(p.credit[why]-bytes, -maxCredit)
	return wait
}

// reserve schedules a read of the given size, and returns how long it must wait.
func (p *pacer) reserve(now time.Time, bytes int64) time.Duration {
	p.gap *= math.Exp2(-now.Sub(p.asked).Seconds() / gapHalfLife.Seconds())
	p.asked = now
	gap := time.Duration(p.gap * float64(p.widest()) * float64(bytes) / (jobPieces * pieceBytes))
	wait := max(p.turn.Add(gap).Sub(now), -timerSlack)
	p.turn = now.Add(wait)
	return max(0, wait)
}
