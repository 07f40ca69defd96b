package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/internal/report"
	"kserver/internal/machine"
)

// quotaWindow is how long a broker remembers the bytes that count against a quota, by Kafka's defaults.
const quotaWindow = 11 * time.Second

// stepRunner runs the load of a search, in this process or on other hosts.
type stepRunner interface {
	describe() searchLoad
	// run runs a step, and fills in what its result does not say: Achieved, Behind, OnlyConsumers, and the state of the load machine.
	run(*report.Step) (*report.Result, error)
	close()
}

// searchLoad is what a search must know of its load.
type searchLoad struct {
	Result     *report.Result // without figures
	Start      float64        // the rate of the first step, or 0
	RecordSize float64
	// These are as in capacity.Search.
	Cores, Producers, MaxProducers, Buffered int
}

// steps runs and judges the steps of a search.
type steps struct {
	*capacityOptions
	cmd       *cobra.Command
	runner    stepRunner
	results   map[*report.Step]*report.Result
	restUntil int64 // the next step waits until then
}

func (o *capacityOptions) burst() time.Duration { return min(quotaWindow, o.common.duration) }

// durationOf returns the measured time of a step.
func (o *capacityOptions) durationOf(step *report.Step) time.Duration {
	if step.Long {
		return o.common.duration
	}
	return min(o.step, o.common.duration)
}

// try runs the workload at the step's rate, and fills in the rest of the step.
func (r *steps) try(step *report.Step) error {
	if step.PastBurst {
		r.restUntil = 0
	}
	if err := pace.SleepUntil(r.cmd.Context(), r.restUntil); err != nil {
		return err
	}
	step.BytesPerSecond, step.Seconds = step.Rate*r.runner.describe().RecordSize, r.durationOf(step).Seconds()
	result, err := r.runner.run(step)
	if interruption := r.cmd.Context().Err(); interruption != nil {
		return fmt.Errorf("the search has no result yet: %w", interruption)
	} else if err != nil {
		return err
	}
	if err := r.checkLength(step, result); err != nil {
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

// checkLength fails if a step was too short to test its rate, because batches are rare. Short steps decide nothing, so they only
// need some record.
func (r *steps) checkLength(step *report.Step, result *report.Result) error {
	if nothingDue(result) {
		return fmt.Errorf("%w of a step, %v: raise --step and --duration", errNothingDue, r.durationOf(step))
	}
	if !step.Long || len(result.Replay) == 0 {
		return nil
	}
	percent := result.DuePercent()
	gaveUp := step.Behind && percent < 100 // an overloaded producer generates no more records
	if report.Far(percent) && !gaveUp {
		return fmt.Errorf("%.0f %% of the file's traffic was due in a step of %v, because its batches are rare: raise --duration",
			percent, r.durationOf(step))
	}
	return nil
}

// localSteps is the stepRunner of this process.
type localSteps struct {
	*capacityOptions
	whole *session
	load  searchLoad
}

func (o *capacityOptions) stepsHere(cmd *cobra.Command, po *load.ProduceOptions) (stepRunner, error) {
	whole, err := begin(cmd, &o.common)
	if err != nil {
		return nil, err
	}
	l := searchLoad{
		Result: whole.result, Start: po.Rate, RecordSize: float64(po.RecordSize), Cores: machine.Cores(), Producers: o.produce.producers,
		MaxProducers: min(maxWorkers, maxConnections/o.produce.connections) / o.common.topics,
	}
	if o.replay.traffic != nil {
		sum := o.replay.traffic.Totals()
		l.Start, l.RecordSize = sum.Rate*o.replay.scale, sum.Bytes/sum.Rate
		l.Producers, l.MaxProducers = sum.Producers, max(sum.Producers, maxWorkers)
	}
	if !o.common.raw() {
		l.Buffered = o.produce.buffered * o.common.topics
	}
	if n := len(o.common.cpus); n > 0 {
		l.Cores = min(l.Cores, n)
	}
	return &localSteps{o, whole, l}, nil
}

func (r *localSteps) describe() searchLoad { return r.load }

func (r *localSteps) close() { r.whole.target.close() }

func (r *localSteps) run(step *report.Step) (*report.Result, error) {
	o := r.workload
	if o.replay.traffic != nil {
		o.replay.scale, o.replay.producers = step.Rate/o.replay.traffic.Totals().Rate, float64(step.Producers)/float64(r.load.Producers)
	} else {
		o.produce.rate, o.produce.producers = rateFlag{perSecond: step.Rate}, step.Producers
	}
	o.common.duration = r.durationOf(step)
	if step.PastBurst {
		o.common.warmUp = max(o.common.warmUp, r.burst())
	}
	s := r.whole.again(&o.common)
	err := o.measure(s)
	result := s.result
	// The search needs these also if the step has failed, and its result then loses its figures.
	step.ClientCores, step.BusyPercent = result.Client.Cores, result.BusyPercent
	step.Lateness, step.CPUQuota = result.Lateness, result.CPUQuota
	err = s.complete(err)
	if err != nil && !errors.Is(err, errBehind) && !errors.Is(err, errStalled) {
		return nil, err
	}
	seconds := o.common.duration.Seconds()
	produced := s.produced.Counts()
	step.Achieved = float64(result.Produce.Records) / seconds
	step.Behind = err != nil || !r.held(result.Produce.Records, result.Produce.Latency)
	producersHeld := produced.Failed+produced.Unsent == 0 && r.held(produced.Records, s.produced.Latency.Total())
	if e2e := result.EndToEnd; e2e != nil && result.Consume.TargetRate > 0 {
		copies := result.Consume.TargetRate / step.Rate
		step.Achieved = min(step.Achieved, float64(result.Consume.Records)/copies/seconds)
		step.Behind = step.Behind || !r.held(result.Consume.Records, *e2e)
		step.OnlyConsumers = step.Behind && producersHeld
	}
	return result, nil
}
