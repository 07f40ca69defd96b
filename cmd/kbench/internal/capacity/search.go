// Package capacity searches for the highest rate that a cluster sustains. It decides which rates to try
// and what limited them; the caller runs the load.
//
//	short steps   double the rate until it fails twice, then bisect
//	long steps    try the result; go up or down in growing strides until the outcome changes, then bisect
//
// After each phase, the search doubles the producers for as long as that raises the rate.
//
// Only long steps decide, because quotas, caches and cloud volumes allow bursts, and because a short step
// can fail by chance. A quota can allow a burst that lasts for a whole long step, so the search first
// measures the quota itself, under overload, and stays below it.
package capacity

import (
	"cmp"
	"math"
	"slices"
	"time"

	"kserver/cmd/kbench/internal/report"
)

const (
	// lowest is how far below the first rate the search goes.
	lowest = 1.0 / 64
	// highest is the limit without Search.Max, in records per second.
	highest = 1e9
	// maxLate is the number of doubled rates in a row that may miss the latency bound before the search stops
	// raising the rate. A cold or idle cluster can be slower than a busy one.
	maxLate = 3
)

// Search holds the parameters of a search. Rates are records per second.
type Search struct {
	Start, Max float64 // Max 0 is no limit
	Precision  float64 // the search ends when the lowest failed rate is within this fraction of the result
	// Try runs a step that has Rate, Long, Producers and PastBurst, and fills in the rest. An error ends the search.
	Try func(*report.Step) error

	Bound time.Duration // of the p99
	// OwnWait is how long the clients' settings may hold a record back, such as the linger.
	OwnWait time.Duration
	// Buffered is how many records one producer of each topic can hold in all; 0 if there is no such limit.
	Buffered int

	Cores     int  // that kbench may use
	Local     bool // the cluster runs on this machine
	Producers int  // of each topic; the search doubles them
	// MaxProducers bounds the producers of any step.
	MaxProducers int
	// FixedProducers keeps Producers. One step then tests whether they are the limit.
	FixedProducers bool

	steps []*report.Step
	quota *report.Step // the step that has measured a quota, or nil
	err   error        // of Try. All later steps fail without running, so every phase of the search ends.
}

// Run returns all steps and the limit, and the step that is the result. That step is nil if no rate was sustained.
func (s *Search) Run() (_ *report.Capacity, best *report.Step, _ error) {
	s.Max = cmp.Or(s.Max, highest)
	s.Start = min(s.Start, s.Max)
	good, bad := s.bracket()
	if good != nil && !s.throttled() { // under a quota, short steps say nothing more
		good, bad = s.narrow(good, bad, false)
	}
	shortFailure := bad
	if good != nil {
		best, bad = s.confirm(good.Rate)
	}
	if best != nil {
		best, bad = s.narrow(best, bad, true)
	}
	if best != nil && s.throttled() && s.quota == nil { // only the last steps have met it
		if best, bad = s.confirm(best.Rate); best != nil {
			best, bad = s.bisect(best, bad, true)
		}
	}
	if s.err != nil {
		return nil, nil, s.err
	}
	found := &report.Capacity{Producers: s.Producers}
	if best != nil {
		found.RecordsPerSecond, found.BytesPerSecond, found.P99, found.Seconds = best.Rate, best.BytesPerSecond, best.P99, best.Seconds
	}
	found.Limit, found.Reason = s.limit(best, bad, shortFailure)
	found.Steps = s.steps
	return found, best, s.err
}

// try runs a step, and repeats it once if a hiccup can have made it fail. That is so for any short step, and for a long
// one that went worse than one at a higher rate.
func (s *Search) try(rate float64, long bool) *report.Step {
	step := s.run(report.Step{Rate: rate, Long: long})
	if step.Sustained || step.Throttled {
		return step
	}
	wentBetter := func(other *report.Step) bool {
		const headroom = 1.25 // near the highest throughput, a high latency is no surprise
		if !other.Long || other.Rate <= rate || other.Behind {
			return other.Long && (other.Achieved > headroom*rate || step.Behind && other.Achieved > rate)
		}
		return step.Behind || other.P99 < step.P99
	}
	if !long || slices.ContainsFunc(s.steps, wentBetter) {
		return s.run(report.Step{Rate: rate, Long: long})
	}
	return step
}

func (s *Search) throttled() bool {
	return slices.ContainsFunc(s.steps, func(step *report.Step) bool { return step.Throttled && !step.Sustained })
}

func (s *Search) run(step report.Step) *report.Step {
	if step.Producers = s.Producers; step.MoreProducers {
		step.Producers = min(2*s.Producers, s.MaxProducers)
	}
	s.steps = append(s.steps, &step)
	if s.err == nil {
		s.err = s.Try(&step)
	}
	return &step
}

// bracket returns the highest sustained step, and the lowest failed step above it. Either can be nil.
func (s *Search) bracket() (good, bad *report.Step) {
	for rate, late := s.Start, 0; ; rate = min(2*rate, s.Max) {
		step := s.try(rate, false)
		if step.Sustained {
			good, bad, late = step, nil, 0
		} else if late++; bad == nil {
			bad = step
		}
		if step.Behind || step.Throttled && !step.Sustained || late == maxLate || rate == s.Max {
			break
		}
	}
	for good == nil && bad.Rate/2 >= lowest*s.Start {
		step := s.try(bad.Rate/2, false)
		if step.Sustained {
			return step, bad
		}
		if !step.Behind && !step.Throttled && !bad.Behind && step.P99 > bad.P99*3/4 {
			return nil, step // the latency does not come from the load
		}
		bad = step
	}
	return good, bad
}

// narrow bisects, and goes on with more producers whenever they sustain more than the rate that failed.
func (s *Search) narrow(good, bad *report.Step, long bool) (_, _ *report.Step) {
	for {
		good, bad = s.bisect(good, bad, long)
		if bad == nil || s.throttled() || s.FixedProducers || s.Producers >= s.MaxProducers {
			return good, bad
		}
		step := s.run(report.Step{Rate: min(bad.Rate*(1+s.Precision), s.Max), Long: long, MoreProducers: true})
		if !step.Sustained {
			return good, bad
		}
		s.Producers, step.MoreProducers = step.Producers, false
		good, bad = s.climb(step)
	}
}

// climb raises the rate of a sustained step until it fails. bad is nil if Max is sustained.
func (s *Search) climb(from *report.Step) (good, bad *report.Step) {
	const stride = 1.4
	for good = from; good.Rate < s.Max; {
		step := s.try(min(stride*good.Rate, s.Max), good.Long)
		if !step.Sustained {
			return good, step
		}
		good = step
	}
	return good, nil
}

// bisect narrows the gap between a sustained step and a failed one, which may be nil.
func (s *Search) bisect(good, bad *report.Step, long bool) (_, _ *report.Step) {
	const rounding = 1e-9
	for bad != nil && bad != s.quota && bad.Rate > good.Rate*(1+s.Precision+rounding) {
		step := s.try(math.Sqrt(good.Rate*bad.Rate), long)
		if step.Sustained {
			good = step
		} else {
			bad = step
		}
	}
	return good, bad
}

// confirm runs long steps, beginning at rate, until it has a sustained one and a failed one above it. good is nil if
// even the lowest rate fails, and bad is nil if Max is sustained.
func (s *Search) confirm(rate float64) (good, bad *report.Step) {
	for stride := s.Precision; rate >= lowest*s.Start; stride *= 2 {
		if s.quota == nil && s.throttled() {
			s.measureQuota()
			good, bad, rate, stride = nil, nil, s.Max, s.Precision
		}
		step := s.try(rate, true)
		if step.Sustained {
			good, rate = step, min(rate*(1+stride), s.Max)
		} else if bad, rate = step, rate/(1+stride); step.Behind && step.Achieved > step.Rate/2 {
			rate = min(rate, step.Achieved)
		}
		if good != nil && (bad != nil || good.Rate == s.Max) {
			break
		}
	}
	return good, cmp.Or(bad, s.quota)
}

// measureQuota finds what the cluster lets through after a quota's burst, and lowers Max to a little less. It takes
// the better of two steps, because a pause lowers the result of one.
func (s *Search) measureQuota() {
	const overload, margin = 1.5, 0.98
	first := s.steps[slices.IndexFunc(s.steps, func(step *report.Step) bool { return step.Throttled && !step.Sustained })]
	for range 2 {
		step := s.run(report.Step{Rate: min(overload*first.Rate, s.Max), Long: true, PastBurst: true})
		if s.quota == nil || step.Achieved > s.quota.Achieved {
			s.quota = step
		}
	}
	if s.Max = s.quota.Rate; s.quota.Achieved > 0 {
		s.Max = min(s.Max, margin*s.quota.Achieved)
	}
}
