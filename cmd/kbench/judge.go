package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"kserver/cmd/kbench/internal/latency"
	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/internal/report"
)

var (
	// errBehind is the error of a run that ended with records outstanding, although the cluster was
	// responding. Its rates are true, but its latencies would lack the slowest records.
	errBehind = errors.New("the load was too high")
	// errStalled is the error of a run whose cluster is there, but has stopped making progress.
	errStalled = errors.New("the run stalled")
	// errNothingDue is the error of a run whose rate is too low for its duration. It says nothing about the cluster.
	errNothingDue = errors.New("no record was due in the measured time")
)

const (
	// stallTime is how long the cluster must have been silent at the end of a run for errStalled.
	stallTime = 2 * time.Second
	// heldShare is the share of its records that a run must complete in time to have held its rate.
	heldShare = 0.98
)

// judge decides whether the figures of a run can be trusted. It adds the warnings to the result,
// removes the figures that a failure would falsify, and returns that failure. err is the error of the load.
func (s *session) judge(err error) error {
	r, seen := s.result, s.incidents.Seen()
	if seen.Throttled > 0 {
		r.Throttled = &report.Throttled{Responses: seen.Throttled, Longest: seen.LongestThrottle}
		r.Warn("throttled: a quota of the cluster delayed %d responses, by up to %s", seen.Throttled, report.Duration(seen.LongestThrottle))
	}
	if seen.ConnectError != nil {
		r.Warn("connection failed: %v", seen.ConnectError)
	}
	if seen.Repeated != nil {
		r.Warn("batches sent again: %v", seen.Repeated)
	}
	r.WarnOfOwnLimits()
	if err == nil {
		err = s.failure()
	}
	switch {
	case errors.Is(err, errInterrupted):
	case errors.Is(err, errBehind):
		r.WithholdLatencies(err)
		r.Overloaded = true
	case err != nil:
		r.WithholdFigures(err)
		return err
	}
	if p := r.Produce; p != nil && p.TargetRate > 0 && !r.Interrupted && (err != nil || !held(p.Records, p.Latency)) {
		r.Warn("rate missed: the cluster acknowledged %.0f %% of the records per second that were asked for", 100*p.RecordsPerSecond/p.TargetRate)
	}
	r.WarnOfFewSamples()
	r.WarnOfOtherTraffic()
	return err
}

// held reports whether as many records completed within the measured window as were due in it.
func held(completed int64, due latency.Summary) bool {
	batch := due.Count / max(due.Samples, 1)
	return float64(completed+2*batch) >= heldShare*float64(due.Count)
}

// failure returns what is wrong with a run whose load has ended without an error.
func (s *session) failure() error {
	r := s.result
	switch {
	case r.Integrity != nil && (r.Integrity.Altered() || !r.Integrity.OK() && s.missing == 0): // late records count as lost too
		return errIntegrity
	case r.Interrupted:
		return errInterrupted
	}
	if s.produced != nil {
		c := s.produced.Counts()
		switch {
		case c.Failed > c.Unanswered:
			return fmt.Errorf("%d records failed: %s", c.Failed, commonest(c))
		case c.Unanswered+c.Unsent > 0:
			return s.overload(c, fmt.Sprintf("%d records were unacknowledged at the end, and %d were never sent", c.Unanswered, c.Unsent))
		case r.Transactions != nil && r.Transactions.Failed > 0:
			return fmt.Errorf("%d transactions failed", r.Transactions.Failed)
		case r.Produce.Latency.Count == 0 && r.Produce.TargetRate == 0: // with a rate, see nothingDue
			return fmt.Errorf("%w: no record of the measured time was acknowledged; give a longer --duration", errStalled)
		}
	}
	switch {
	case s.missing > 0:
		return s.overload(s.consumed.Counts(), fmt.Sprintf("%d acknowledged records had not reached the consumers at the end", s.missing))
	case s.produced == nil && r.Consume != nil && r.Consume.Records == 0:
		return errors.New("no record was consumed in the measured time")
	}
	return nil
}

// nothingDue reports whether the producers of a run that has not failed had no record to send. r must cover the whole load, because
// a single worker may have only quiet topics.
func nothingDue(r *report.Result) bool {
	return r.Error == "" && !r.Interrupted && r.Produce != nil && r.Produce.Latency.Count == 0
}

// failIfNothingDue removes the figures of such a run, and returns its error.
func failIfNothingDue(r *report.Result) error {
	if !nothingDue(r) {
		return nil
	}
	err := fmt.Errorf("%w; give a longer --duration", errNothingDue)
	r.WithholdFigures(err)
	return err
}

// overload returns errBehind or errStalled for a flow that has records outstanding.
func (s *session) overload(c load.Counts, what string) error {
	silence := time.Duration(s.stopped - max(c.Last, s.window.Start))
	switch throttled := s.result.Throttled; {
	case throttled != nil && silence < stallTime+throttled.Longest && c.Records > 0:
		return fmt.Errorf("%w: a quota throttled it, and %s", errBehind, what)
	case throttled != nil:
		return fmt.Errorf("%w: a quota throttled it, and %s", errStalled, what)
	case silence < stallTime && c.Records > 0:
		return fmt.Errorf("%w: %s", errBehind, what)
	}
	return fmt.Errorf("%w: %s, after %s without a response", errStalled, what, report.Duration(silence))
}

// expectStored makes the run fail if these topics, whose producers get no responses, lack the records that count has counted by its end.
func (s *session) expectStored(topics []string, count func() int64) error {
	before, err := s.target.records(s.ctx, topics)
	s.checkStored = func(ctx context.Context) (err error) {
		sent, stored, began := count(), int64(0), time.Now()
		arrived := await(ctx, pace.Now()+int64(s.o.Timeout), func() bool {
			stored, err = s.target.records(ctx, topics)
			stored -= before
			return err != nil || float64(stored) >= heldShare*float64(sent)
		})
		if late := time.Since(began); arrived && late > stallTime {
			s.result.Warn("rate missed: the records that were sent with acks=0 took another %s to reach the topic", report.Duration(late))
		}
		if arrived && !s.o.Temporary {
			s.result.Warn("acks=0: the figures count what was sent; if other producers write to this topic, rejected records go unnoticed")
		}
		if arrived || ctx.Err() != nil {
			return err
		}
		return fmt.Errorf("only %d of the %d records that were sent with acks=0 have reached the topic; acks=1 shows why", stored, sent)
	}
	return err
}

// commonest returns the text of the most frequent error that a broker or the client has reported.
func commonest(c load.Counts) string {
	texts := slices.DeleteFunc(slices.Sorted(maps.Keys(c.Errors)), func(text string) bool { return text == load.Unanswered })
	return slices.MaxFunc(texts, func(a, b string) int { return int(c.Errors[a] - c.Errors[b]) })
}
