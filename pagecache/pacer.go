package pagecache

import (
	"cmp"
	"math"
	"time"
)

const (
	// period is the least time between two changes of the rate. Reads pause for two periods in every pauseEvery.
	period     = 100 * time.Millisecond
	pauseEvery = 50
	// The rate begins at twice the producers' rate or at firstRate, and up to 16 times higher if commits are rare.
	// Rates are in bytes per second.
	firstRate = 64e6
	minRate   = 8e6
	// Reads may always raise the latency to quickCommit, and never multiply it beyond slowCommit; see limit.
	quickCommit = time.Millisecond
	slowCommit  = 10 * time.Millisecond
	// The latency without reads ignores what exceeds this factor, so that a hiccup cannot become the norm.
	outlier = 4
	// catchUpPercent of the written bytes may be read whatever the rate is. maxCredit bounds the credit that can accumulate.
	catchUpPercent = 120
	maxCredit      = 8 << 20
)

// purpose says for whom the device is used.
type purpose int

const (
	forConsumer purpose = iota
	forReplica
	forUpkeep // earns no credit, because nobody falls behind
)

// service is what the commits get from a device.
type service struct {
	latency float64 // in seconds; the mean is weighted by time, because a long commit delays more records
	rate    float64 // bytes per second
}

// blend adds a period to a moving average.
func (s *service) blend(last service) {
	*s = cmp.Or(*s, last)
	s.latency += (last.latency - s.latency) / 4
	s.rate += (last.rate - s.rate) / 4
}

// pacer limits the rate of reads by the rule in the package comment. A short queue is not enough: most virtual devices have
// an I/O quota, and are fast until it is used up and then stall all requests.
type pacer struct {
	rate          float64              // bytes per second that may be read; 0 until readers come
	idle          float64              // the part of the last period without a commit
	turn, resume  time.Time            // when the next read may start, and when the last pause ends
	credit        [forUpkeep + 1]int64 // bytes that may be read out of turn, by purpose
	alone, recent service              // without reads, and in the last few periods
	periods       int                  // with reads, since the last pause; in a pause, -2 while the device drains, then -1

	// The current period.
	began         time.Time
	sum, squares  float64 // of the commits' latencies
	written, read int64
}

// committed counts a commit of the given size. Commits may overlap.
func (p *pacer) committed(began, ended time.Time, bytes int64) {
	took := max(ended.Sub(began), 1).Seconds()
	p.began, p.sum, p.squares, p.written = cmp.Or(p.began, began), p.sum+took, p.squares+took*took, p.written+bytes
	p.earn(forReplica, bytes)
	if excess := took - 2*p.limit(); excess > 0 && p.reading() { // a stall holds reads back at once
		ahead := max(p.turn.Sub(ended), 0)
		p.turn = ended.Add(min(ahead+seconds(4*excess), max(ahead, period)))
	}
	if length := ended.Sub(p.began); length >= period {
		p.idle = max(0, 1-p.sum/length.Seconds())
		p.adjust(service{p.squares / p.sum, float64(p.written) / length.Seconds()})
		if p.periods == pauseEvery || p.periods > 0 && p.alone.latency == 0 {
			p.periods, p.resume = -2, ended.Add(min(2*length, time.Second))
		}
		p.began, p.sum, p.squares, p.written, p.read = ended, 0, 0, 0, 0
	}
}

// reading reports whether reads may affect the current period. Earlier ones can still be in the device's queue.
func (p *pacer) reading() bool { return p.read > 0 || p.began.Sub(p.turn) < time.Second }

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// adjust sets the rate at the end of a period.
func (p *pacer) adjust(last service) {
	p.recent.blend(last)
	if p.periods == -1 || p.periods >= 0 && (!p.reading() || p.rate < 1.25*minRate) {
		p.alone.blend(service{min(last.latency, cmp.Or(outlier*p.alone.latency, last.latency)), last.rate})
	}
	p.alone.latency = min(p.alone.latency, max(outlier*last.latency, slowCommit.Seconds()/2))
	if p.periods >= 0 && !p.reading() {
		if p.began.Sub(p.turn) > time.Minute {
			p.rate = 0
		}
		return
	}
	// A period takes at most a quarter of the rate, and adds at most a tenth. A rate that the readers do not use does not grow.
	step, read := max(1-last.latency/p.limit(), -3)/10, float64(p.read)/period.Seconds()
	if p.periods++; p.periods > 0 && (step < 0 || p.rate < 2*read) {
		p.rate = max(minRate, p.rate*math.Exp(step))
	}
}

// limit returns the latency that commits may have beside reads, in seconds.
func (p *pacer) limit() float64 {
	limit := max(quickCommit.Seconds(), 1.25*p.alone.latency)
	if p.recent.rate < 0.9*p.alone.rate { // the producers wait for their commits, so latency costs them throughput
		return limit
	}
	return max(limit, min(3*p.alone.latency, slowCommit.Seconds()))
}

// earn gives credit for written bytes. If the device is too small for both, consumers fall behind, and not the producers.
func (p *pacer) earn(why purpose, written int64) {
	if why == forReplica || p.recent.latency < 1.5*slowCommit.Seconds() {
		p.credit[why] = min(p.credit[why]+written*catchUpPercent/100, maxCredit)
	}
}

// reserve schedules a read of the given size, and returns how long it must wait.
func (p *pacer) reserve(now time.Time, bytes int64, why purpose) time.Duration {
	wait := max(p.resume.Sub(now), -readTime) // the following reads make up for a timer that was late
	if p.credit[why] < bytes {
		wait = max(wait, p.turn.Sub(now))
		p.turn = now.Add(wait)
	}
	p.charge(bytes, why)
	return max(0, wait)
}

// charge counts bytes as read, or takes them back if they are negative. Every read uses up credit, so that it does not add to the rate.
func (p *pacer) charge(bytes int64, why purpose) {
	p.rate = cmp.Or(p.rate, max(firstRate/max(1-p.idle, 1.0/16), 2*p.alone.rate))
	if p.credit[why] < max(bytes, 0) {
		p.turn = p.turn.Add(seconds(float64(bytes) / p.rate))
	}
	p.read, p.credit[why] = p.read+bytes, max(p.credit[why]-bytes, -maxCredit)
}
