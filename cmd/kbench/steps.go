package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/internal/report"
)

// quotaWindow is how long a broker remembers the bytes that count against a quota, by Kafka's defaults.
const quotaWindow = 11 * time.Second

// steps runs and judges the steps of a search.
type steps struct {
	*capacityOptions
	cmd       *cobra.Command
	runner    runner
	results   map[*report.Step]*report.Result
	restUntil int64 // the next step waits until then
}

func (o *capacityOptions) burst() time.Duration { return min(quotaWindow, o.common.Duration) }

// workloadOf returns the workload at the rate of a step.
func (r *steps) workloadOf(step *report.Step) Workload {
	w := r.common.Workload
	if w.Traffic != nil {
		w.Scale, w.ScaleProducers = step.Rate/w.Traffic.Totals().Rate, float64(step.Producers)/float64(r.producers())
	} else {
		w.Produce.Rate, w.Produce.Producers = step.Rate, step.Producers
	}
	if !step.Long {
		w.Duration = min(r.step, w.Duration)
	}
	if step.PastBurst {
		w.WarmUp = max(w.WarmUp, r.burst())
	}
	return w
}

// producers counts those with which the search begins: of each topic, or all of recorded traffic. Each host has at least one.
func (o *capacityOptions) producers() int {
	if o.common.Traffic != nil {
		return o.common.Traffic.Totals().Producers
	}
	return max(o.produce.Producers, len(o.common.remote.hosts))
}

// recordSize returns the mean bytes of a value.
func (w *Workload) recordSize() float64 {
	if sum := w.Traffic.Totals(); sum.Rate > 0 {
		return sum.Bytes / sum.Rate
	}
	return float64(w.Produce.RecordSize)
}

// try runs the workload at the step's rate, and fills in the rest of the step.
func (r *steps) try(step *report.Step) error {
	if step.PastBurst {
		r.restUntil = 0
	}
	if err := pace.SleepUntil(r.cmd.Context(), r.restUntil); err != nil {
		return err
	}
	w := r.workloadOf(step)
	step.BytesPerSecond, step.Seconds = step.Rate*w.recordSize(), w.Duration.Seconds()
	out := r.runner.run(w)
	result := out.Result
	if interruption := r.cmd.Context().Err(); interruption != nil {
		return fmt.Errorf("the search has no result yet: %w", interruption)
	} else if out.err != nil && !errors.Is(out.err, errBehind) && !errors.Is(out.err, errStalled) {
		return out.err
	}
	step.ClientCores, step.BusyPercent = out.CPUShare*float64(out.Cores), out.BusyPercent
	step.Lateness, step.CPUQuota = out.Lateness, out.CPUQuota
	step.Achieved = float64(result.Produce.Records) / step.Seconds
	step.Behind = out.err != nil || !r.held(result.Produce.Records, result.Produce.Latency)
	if e2e := result.EndToEnd; e2e != nil && result.Consume.TargetRate > 0 {
		copies := result.Consume.TargetRate / step.Rate
		step.Achieved = min(step.Achieved, float64(result.Consume.Records)/copies/step.Seconds)
		step.Behind = step.Behind || !r.held(result.Consume.Records, *e2e)
		step.OnlyConsumers = step.Behind && !out.ProducersBehind
	}
	if err := checkTraffic(step, result); err != nil {
		return err
	}
	r.results[step] = result
	step.P50, step.P99, step.Throttled = result.Produce.Latency.P50, result.Produce.Latency.P99, result.Throttled != nil
	if e2e := result.EndToEnd; e2e != nil {
		step.P50, step.P99 = max(step.P50, e2e.P50), max(step.P99, e2e.P99)
	}
	step.Sustained = !step.Behind && step.P99 <= r.p99
	if step.Throttled { // or the excess of this step would count against the next
		r.restUntil = pace.Now() + int64(r.burst())
	}
	fmt.Fprintln(r.cmd.ErrOrStderr(), step.Progress())
	return nil
}

// checkTraffic fails if a step has not sent the traffic that it was to test. Short steps decide nothing, so they only need some record.
func checkTraffic(step *report.Step, result *report.Result) error {
	if nothingDue(result) {
		return fmt.Errorf("%w of a step, %g s: raise --step and --duration", errNothingDue, step.Seconds)
	}
	if !step.Long || len(result.Replay) == 0 {
		return nil
	}
	percent := result.DuePercent()
	gaveUp := step.Behind && percent < 100 // an overloaded producer generates no more records
	if report.Far(percent) && !gaveUp {
		return fmt.Errorf("%.0f %% of the file's traffic was due in a step of %g s, because of bursts or rare batches: raise --duration",
			percent, step.Seconds)
	}
	if p, ok := report.Closeness(result.Replay, result.MeasuredSeconds); ok && !step.Behind && (report.Far(p.Batch) || report.Far(p.Commits)) {
		return fmt.Errorf("a step had %.0f %% of the file's records per batch, and %.0f %% of its commits", p.Batch, p.Commits)
	}
	return nil
}
