package diskpolicy

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"kserver/internal/machine"
)

// sampleTime is the least length of a sample. After staleTime, the load is another one.
const (
	sampleTime = 100 * time.Millisecond
	staleTime  = 10 * sampleTime
)

// Sampler watches a device, and keeps its Policy. Only Yield and Share block.
type Sampler struct {
	now  func() time.Time
	owed atomic.Int64 // bytes that Share has not yielded for yet

	mu       sync.Mutex // leaf lock
	policy   Policy
	sample   sample
	began    time.Time                       // of the sample
	counters func() (machine.Traffic, error) // or nil
	counted  machine.Traffic                 // when the sample began
	spentAt  time.Time                       // see SpareSyncs
	reads    reads

	previousEnd   time.Time // of the last write whose delay has counted
	previousDelay time.Duration
}

// sample is what a device has done in the elapsed time.
type sample struct {
	elapsed time.Duration
	// The latency lies between these, because a large write takes longer than a small one, but not by more than asSmallWrite assumes.
	atLeast, atMost time.Duration
	// The sums of the writes' times, and of those multiplied by their delays: a long write keeps more records waiting.
	took, delays float64
	read         int64
	traffic      machine.Traffic // of all processes; zero if unknown
}

// write is a durable write that commits have waited for.
type write struct {
	took  time.Duration
	bytes int64
	trips time.Duration // to the device, one after the other
}

// NewSampler returns the sampler of a device about which nothing is known.
func NewSampler(now func() time.Time) *Sampler { return &Sampler{now: now} }

// NewJournalSampler is NewSampler for a device that has only a journal. Its policy also sizes the steps on the log directory's device.
func NewJournalSampler(now func() time.Time) *Sampler {
	return &Sampler{now: now, policy: Policy{dedicated: true}}
}

// CountWith says how to read the counters of the block device. Without them there are no spare syncs.
func (s *Sampler) CountWith(counters func() (machine.Traffic, error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counters = counters
}

// Policy returns the current policy.
func (s *Sampler) Policy() Policy {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.policy
}

// Wrote reports the write of a journal frame.
func (s *Sampler) Wrote(took time.Duration, bytes int64) { s.add(write{took, bytes, 1}) }

// Synced reports the syncs of a round. They write the data, and then the file system's own journal.
func (s *Sampler) Synced(took time.Duration, bytes int64) { s.add(write{took, bytes, 2}) }

func (s *Sampler) add(w write) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	small, whole := w.asSmall(), w.took/w.trips
	s.policy.latency = cmp.Or(s.policy.latency, small)
	s.sample.atLeast, s.sample.atMost = min(cmp.Or(s.sample.atLeast, small), small), min(cmp.Or(s.sample.atMost, whole), whole)
	// A single stall delays all writes in flight, and shows no queue. So a delay counts as far as the previous write had it too.
	if began := now.Add(-w.took); !began.Before(s.previousEnd) {
		delay := s.policy.delayOf(w)
		standing := min(delay, s.previousDelay)
		s.previousEnd, s.previousDelay = now, delay
		s.sample.took += w.took.Seconds()
		s.sample.delays += w.took.Seconds() * standing.Seconds()
		s.reads.hold(now, s.policy.readPause(standing))
	}
	s.endSample(now)
}

// endSample updates the policy if the sample is long enough.
func (s *Sampler) endSample(now time.Time) {
	s.sample.elapsed = now.Sub(s.began)
	if s.sample.elapsed >= sampleTime {
		s.sample.traffic = s.count()
		s.policy, s.sample, s.began = s.policy.afterSample(s.sample), sample{}, now
	}
}

// count returns the traffic since its last call, or zero if that is unknown.
func (s *Sampler) count() machine.Traffic {
	if s.counters == nil {
		return machine.Traffic{}
	}
	before := s.counted
	var err error
	s.counted, err = s.counters()
	if err != nil || before == (machine.Traffic{}) {
		return machine.Traffic{}
	}
	return s.counted.Since(before)
}

// SpareSyncs returns how many commits a round may sync directly, although they suit the journal. If it does so, it calls SpentSyncs.
func (s *Sampler) SpareSyncs(at time.Time) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at.Sub(s.began) > staleTime {
		return 0
	}
	return int(s.policy.budget.syncs * min(at.Sub(s.spentAt), sampleTime).Seconds())
}

// SpentSyncs makes the spare syncs accrue from this time on.
func (s *Sampler) SpentSyncs(at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.spentAt = at
}
