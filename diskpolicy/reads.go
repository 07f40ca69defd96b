package diskpolicy

import (
	"cmp"
	"math"
	"time"
)

// This file makes reads of old records and other background work yield to commits. A short queue of reads is not enough: most virtual
// devices are fast until their quota is used up, and then delay all requests.

const (
	// sharedFor is how long after a commit the device still counts as shared between reads and commits.
	sharedFor = 100 * time.Millisecond
	// CommitYield is the longest time that one read waits for a running commit.
	CommitYield = time.Millisecond
	// tolerableDelay is how long reads may delay the average commit, unless the device's latency is longer.
	tolerableDelay = time.Millisecond
	// minReadRate is in bytes per second.
	minReadRate = 8e6
	// catchUpPercent of the written bytes may be read whatever the rate is, or readers would fall behind until retention deletes their
	// records. maxCredit bounds the credit that can accumulate. Consumers earn none while the delay is above saturatedDelay.
	catchUpPercent = 120
	maxCredit      = 8 << 20
	saturatedDelay = 15 * time.Millisecond
	// shareBytes is how much background work yields at a time.
	shareBytes = 512 << 10
	// timerSlack is how much the following reads make up for a timer that was late.
	timerSlack = 2 * time.Millisecond
)

// Purpose says for whom the device is read.
type Purpose int

const (
	ForConsumer Purpose = iota
	ForReplica
	ForUpkeep // earns no credit, because nobody falls behind
)

func (p Policy) tolerableDelay() time.Duration {
	return max(tolerableDelay, p.latency)
}

// nextReadRate returns the rate of reads after a sample. That takes at most a quarter of it, and adds at most a tenth.
func (p Policy) nextReadRate(s sample) float64 {
	step, rate := max(1-p.delay.Seconds()/p.tolerableDelay().Seconds(), -3)/10, p.readRate
	if step < 0 {
		if s.read == 0 { // they are not the cause
			return rate
		}
		read := float64(s.read) / s.elapsed.Seconds()
		rate = min(cmp.Or(rate, read), 2*read) // a pause may have halved this sample
	}
	if rate == 0 {
		return 0
	}
	return max(minReadRate, rate*math.Exp(step))
}

// readPause returns how long reads pause after a write with this delay, because a sample would react too late.
func (p Policy) readPause(delay time.Duration) time.Duration {
	return max(0, 4*(delay-p.tolerableDelay()))
}

// reads is the part of a Sampler that schedules reads.
type reads struct {
	unpaced bool
	next    time.Time            // when the next read may start
	credit  [ForUpkeep + 1]int64 // bytes that may be read without waiting, by purpose

	begun   uint64 // commits
	running int
	last    time.Time     // when the last commit ended
	ended   chan struct{} // closed when the next commit ends; nil when no read waits
}

// hold postpones the next read.
func (r *reads) hold(now time.Time, pause time.Duration) {
	if ahead := max(r.next.Sub(now), 0); pause > 0 {
		r.next = now.Add(min(ahead+pause, max(ahead, sampleTime)))
	}
}

func (r *reads) earn(why Purpose, written int64) {
	r.credit[why] = min(r.credit[why]+written*catchUpPercent/100, maxCredit)
}

// DisablePacing lets reads run at any rate. They still wait for a running commit.
func (s *Sampler) DisablePacing() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads.unpaced = true
}

// Begin reports the start of a commit round. The caller must call End.
func (s *Sampler) Begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads.begun++
	s.reads.running++
}

// End reports the end of a round that has committed so many bytes.
func (s *Sampler) End(bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &s.reads
	r.running, r.last = r.running-1, s.now()
	s.endSample(r.last) // a round writes nothing here if its journal is elsewhere
	r.earn(ForReplica, bytes)
	if r.ended != nil {
		close(r.ended)
		r.ended = nil
	}
}

// Commits counts the calls of Begin.
func (s *Sampler) Commits() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reads.begun
}

// Grown reports that a log has grown by so many bytes ahead of one consumer. If the device is too small for both, consumers fall
// behind, and not the producers.
func (s *Sampler) Grown(bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.policy.delay < saturatedDelay {
		s.reads.earn(ForConsumer, bytes)
	}
}

// Shared reports whether a commit is running, or has just ended.
func (s *Sampler) Shared() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reads.running > 0 || s.now().Sub(s.reads.last) < sharedFor
}

// Outrun reports whether the readers with this purpose have lately been slower than the producers.
func (s *Sampler) Outrun(why Purpose) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reads.credit[why] >= maxCredit/2
}

// Share is called before background work reads or writes so many bytes. It yields for many small pieces at once.
func (s *Sampler) Share(bytes int64) {
	if s.owed.Add(bytes) >= shareBytes {
		s.Yield(min(s.owed.Swap(0), maxCredit), ForUpkeep)
	}
}

// Yield blocks until a read of this size may start: first for the read rate, then for a running commit. It returns the time waited.
func (s *Sampler) Yield(bytes int64, why Purpose) time.Duration {
	if !s.Shared() {
		return 0
	}
	began := s.now()
	pause := s.reserve(bytes, why)
	time.Sleep(pause)
	if waited := s.awaitEnd(); !waited && pause == 0 {
		return 0
	}
	return s.now().Sub(began)
}

// reserve schedules a read, and returns how long it must wait. Every read uses up credit, so that this does not add to the rate.
func (s *Sampler) reserve(bytes int64, why Purpose) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, now := &s.reads, s.now()
	free := r.unpaced || r.credit[why] >= bytes
	s.sample.read, r.credit[why] = s.sample.read+bytes, max(r.credit[why]-bytes, -maxCredit)
	if free {
		return 0
	}
	wait := max(r.next.Sub(now), -timerSlack)
	r.next = now.Add(wait)
	if s.policy.readRate > 0 {
		r.next = r.next.Add(time.Duration(float64(bytes) / s.policy.readRate * float64(time.Second)))
	}
	return max(0, wait)
}

// awaitEnd waits up to CommitYield for a commit to end, and reports whether any was running. It does not wait for all of
// them, because overlapping commits may leave no gap.
func (s *Sampler) awaitEnd() bool {
	s.mu.Lock()
	r := &s.reads
	if r.running > 0 && r.ended == nil {
		r.ended = make(chan struct{})
	}
	ended := r.ended
	s.mu.Unlock()
	if ended == nil {
		return false
	}
	t := time.NewTimer(CommitYield)
	defer t.Stop()
	select {
	case <-ended:
	case <-t.C:
	}
	return true
}
