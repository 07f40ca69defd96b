package report

import (
	"fmt"

	"kserver/cmd/kbench/internal/latency"
)

// LeftBehind begins the line with which kbench reports a temporary topic or group that it could not delete.
const LeftBehind = "kbench: cannot delete "

// Warn adds a warning. Its kind, such as "throttled", stands before the first colon.
func (r *Result) Warn(format string, args ...any) {
	r.Warnings = append(r.Warnings[:len(r.Warnings):len(r.Warnings)], fmt.Sprintf(format, args...))
}

// fewSamples is the kind of the warning of WarnOfFewSamples.
const fewSamples = "few samples"

// WarnOfFewSamples adds a warning if chance decides a p99 of the result.
func (r *Result) WarnOfFewSamples() {
	for _, l := range r.Latencies() {
		if l.Samples > 0 && l.Samples < latency.P99Samples {
			r.Warn("%s: the latency %q has %d, and a p99 needs %d; run longer, or at a higher rate", fewSamples, l.Name, l.Samples, latency.P99Samples)
			return
		}
	}
}

// WithholdLatencies marks a run as failed whose slowest records never completed.
func (r *Result) WithholdLatencies(failure error) {
	r.Error = failure.Error()
	for _, l := range r.Latencies() {
		*l.Summary = latency.Summary{}
	}
	for _, f := range r.flows() {
		if f.Series != nil {
			f.Series.Worst = nil
		}
	}
}

// WithholdFigures marks a run as failed, and keeps only its counts.
func (r *Result) WithholdFigures(failure error) {
	r.WithholdLatencies(failure)
	for _, f := range r.flows() {
		f.RecordsPerSecond, f.BytesPerSecond, f.Series = 0, 0, nil
	}
	if r.Transactions != nil {
		r.Transactions.PerSecond = 0
	}
	r.Rebalances, r.Compaction, r.Backlog, r.Broker, r.Client, r.OtherCores, r.OfLimits = nil, nil, nil, nil, Cost{}, nil, nil
	r.OffsetCommits, r.WholeMachine, r.Lateness = nil, nil, nil
}

func (r *Result) flows() (flows []*Flow) {
	for _, f := range []*Flow{r.Produce, r.Consume} {
		if f != nil {
			flows = append(flows, f)
		}
	}
	return flows
}

// NamedLatency is one latency of a result.
type NamedLatency struct {
	Name string
	*latency.Summary
}

// Latencies returns the latencies of the result that have samples.
func (r *Result) Latencies() (all []NamedLatency) {
	add := func(name string, s *latency.Summary) {
		if s != nil && s.Count > 0 {
			all = append(all, NamedLatency{name, s})
		}
	}
	if r.Produce != nil {
		add("produce, scheduled to ack", &r.Produce.Latency)
		add("produce, sent to ack", r.Produce.Service)
	}
	if t := r.Transactions; t != nil {
		add("transaction, scheduled to committed", &t.Latency)
		add("commit", &t.Commit)
	}
	if r.OffsetCommits != nil {
		add("offset commit", &r.OffsetCommits.Latency)
	}
	if r.Rebalances != nil {
		add("rebalance", &r.Rebalances.Latency)
		add("member's wait for its assignment", &r.Rebalances.Waits)
	}
	if r.Consume != nil {
		add("fetch request", &r.Consume.Latency)
	}
	add("end to end", r.EndToEnd)
	return all
}
