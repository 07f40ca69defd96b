package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kserver/cmd/kbench/internal/capacity"
	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/internal/report"
	"kserver/internal/machine"
)

// quotaWindow is how long a broker remembers the bytes that count against a quota, by Kafka's defaults.
const quotaWindow = 11 * time.Second

// capacityOptions holds the options of the search, and the workload whose rate it varies.
type capacityOptions struct {
	workload
	p99       time.Duration
	step      time.Duration
	maxRate   rateFlag
	precision float64
}

// searchFlags are the flags that only the search has.
var searchFlags = []string{"p99", "step", "max-rate", "precision"}

func (o *capacityOptions) register(f *pflag.FlagSet) {
	o.workload.register(f, produceLinger, produceBatch)
	f.DurationVar(&o.p99, "p99", 100*time.Millisecond, "bound of the p99 latency, to the acknowledgement and to the consumers")
	f.DurationVar(&o.step, "step", 4*time.Second, "measured duration of the short steps that find the range")
	f.Var(&o.maxRate, "max-rate", "highest rate to try, such as 50000 or 100MB/s; 0 is no limit")
	f.Float64Var(&o.precision, "precision", 5, "the search ends when a rate that fails is at most this many percent higher")
}

func newCapacityCommand() *cobra.Command {
	o := new(capacityOptions)
	cmd := &cobra.Command{
		Use:   "capacity",
		Short: "Find the highest rate that a cluster sustains within a latency bound",
		Long: `Find the highest rate that a cluster sustains within a latency bound, and without a growing backlog.

The rate doubles in short steps until the cluster fails to hold it, and is then narrowed down. Only a step of the whole
--duration can be the result, because quotas, caches and cloud volumes allow bursts. The command ends with a plot of
latency against rate, says what limited the rate (a quota, the cluster, or kbench itself), and prints a command that confirms it.

The producers are doubled for as long as that raises the rate, unless --producers fixes their number.

The search overloads the cluster for some seconds, and writes several minutes' worth of records; --max-rate limits both.
Its topic is deleted afterwards, unless --topic names one. With --consumers 0, it measures only the producers.`,
		Example: `  kbench capacity -b kafka-1:9092 --p99 20ms
  kbench capacity -b kafka-1:9093 --command-config client.properties --events --codec zstd --keys 10000 --report capacity.html`,
		Args: usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return o.search(cmd) },
	}
	f := cmd.Flags()
	o.register(f)
	setDefaults(f, map[string]string{"partitions": "12", "producers": "4", "consumers": "2", "duration": "30s"})
	f.Lookup("duration").Usage = "measured duration of the steps that confirm a rate"
	f.Lookup("producers").Usage = "number of producers; without this flag, the search adds more while they limit the rate"
	f.Lookup("rate").Usage = "rate of the first step, such as 5000 or 10MB/s; 0 is about 1 MB/s"
	for _, name := range notInSearch {
		f.Lookup(name).Hidden = true
	}
	return cmd
}

// notInSearch are the flags of a workload that make no sense for several runs at changing rates.
var notInSearch = []string{"backlog", "verify", "manifest", "start-at", "in-flight"}

func (o *capacityOptions) search(cmd *cobra.Command) error {
	var c check
	f := cmd.Flags()
	c.refuse(f, "the search runs several steps at rates of its own", notInSearch...)
	c.rule(o.p99 > 0 && o.step > 0, "--p99 and --step must be positive")
	c.rule(o.precision >= 1 && o.precision <= 100, "--precision must be 1 to 100")
	c.rule(o.maxRate.perSecond >= 0, "--max-rate must not be negative")
	c.rule(o.produce.acks != "0", "--acks 0 has no latency to bound")
	if !f.Changed("drain") { // a record that takes longer has missed the bound anyway
		o.produce.drain = time.Second + 2*o.p99
	}
	given := givenFlags(f)
	o.lowerLinger()
	o.common.temporaryByDefault()
	whole, po, err := o.open(cmd, &c)
	if err != nil {
		return err
	}
	defer whole.target.close()

	runs := &steps{capacityOptions: o, whole: whole, recordSize: po.RecordSize, results: make(map[*report.Step]*report.Result)}
	search := capacity.Search{
		Start: po.Rate, Max: o.maxRate.records(po.RecordSize), Precision: o.precision / 100, Try: runs.try,
		Bound: o.p99, OwnWait: o.ownWait(), Cores: machine.Cores(), Local: whole.result.Endpoint.Local(), Producers: o.produce.producers,
		FixedProducers: f.Changed("producers"), MaxProducers: min(maxWorkers, maxConnections/o.produce.connections) / o.common.topics,
	}
	if search.Start == 0 {
		search.Start = min(1000, max(1, 1e6/float64(max(po.RecordSize, 1))))
	}
	if !o.common.raw() {
		search.Buffered = o.produce.buffered * o.common.topics
	}
	if n := len(o.common.cpus); n > 0 {
		search.Cores = min(search.Cores, n)
	}
	found, best, err := search.Run()
	if err != nil {
		return err
	}
	found.P99Bound = o.p99
	if best != nil {
		whole.result = runs.results[best]
		found.Confirm = o.confirmation(given, best, whole.result.Endpoint.Partitions)
	} else {
		err = fmt.Errorf("no rate was sustained with a p99 within %v", o.p99)
		first := runs.results[found.Steps[0]]
		whole.result.Producer, whole.result.Workload = first.Producer, first.Workload
		whole.result.WithholdFigures(err)
		whole.result.Overloaded = true
	}
	whole.result.Capacity = found
	return errors.Join(err, whole.publish())
}

// lowerLinger keeps the default linger from using up the bound of the latency.
func (o *capacityOptions) lowerLinger() {
	if o.common.raw() || o.common.flags.Changed("linger") || o.produce.linger < o.p99/2 {
		return
	}
	usual := o.produce.linger
	o.produce.linger = (o.p99 / 5).Truncate(time.Microsecond)
	o.common.warnings = append(o.common.warnings,
		fmt.Sprintf("linger lowered: to %v, because the default of %v would take too much of --p99 %v", o.produce.linger, usual, o.p99))
}

// ownWait returns how long the settings of the clients may hold a record back.
func (o *capacityOptions) ownWait() (wait time.Duration) {
	if !o.common.raw() {
		wait = o.produce.linger
	}
	if o.consume.consumers > 0 && o.consume.minBytes > 1 {
		wait += o.consume.maxWait
	}
	return wait
}

// steps runs the steps of a search.
type steps struct {
	*capacityOptions
	whole      *session
	recordSize int
	results    map[*report.Step]*report.Result
	restUntil  int64 // the next step waits until then
}

// try runs the workload at the step's rate, and fills in the rest of the step.
func (r *steps) try(step *report.Step) error {
	o := r.workload
	o.produce.rate, o.produce.producers = rateFlag{perSecond: step.Rate}, step.Producers
	if !step.Long {
		o.common.duration = min(r.step, o.common.duration)
	}
	burst := min(quotaWindow, r.common.duration)
	if step.PastBurst {
		o.common.warmUp, r.restUntil = max(o.common.warmUp, burst), 0
	}
	s := r.whole.again(&o.common)
	if err := pace.SleepUntil(s.cmd.Context(), r.restUntil); err != nil {
		return err
	}
	err := o.measure(s)
	result := s.result
	// The search needs these also if the step has failed, and its result then loses its figures.
	step.ClientCores, step.BusyPercent = result.Client.Cores, result.BusyPercent
	step.Lateness, step.CPUQuota = result.Lateness, result.CPUQuota
	err = s.complete(err)
	if errors.Is(err, errInterrupted) {
		return fmt.Errorf("the search has no result yet: %w", s.cmd.Context().Err())
	} else if err != nil && !errors.Is(err, errBehind) && !errors.Is(err, errStalled) {
		return err
	}
	r.results[step] = result
	step.BytesPerSecond, step.Seconds = step.Rate*float64(r.recordSize), o.common.duration.Seconds()
	step.Achieved, step.Throttled = float64(result.Produce.Records)/step.Seconds, result.Throttled != nil
	step.P50, step.P99 = result.Produce.Latency.P50, result.Produce.Latency.P99
	step.Behind = err != nil || !held(result.Produce.Records, result.Produce.Latency)
	produced := s.produced.Counts()
	producersHeld := produced.Failed+produced.Unsent == 0 && held(produced.Records, s.produced.Latency.Total())
	if e2e := result.EndToEnd; e2e != nil {
		step.P50, step.P99 = max(step.P50, e2e.P50), max(step.P99, e2e.P99)
		step.Achieved = min(step.Achieved, float64(result.Consume.Records/o.copies())/step.Seconds)
		step.Behind = step.Behind || !held(result.Consume.Records, *e2e)
		step.OnlyConsumers = step.Behind && producersHeld
	}
	step.Sustained = !step.Behind && step.P99 <= r.p99
	if step.Throttled { // or the excess of this step would count against the next
		r.restUntil = pace.Now() + int64(burst)
	}
	fmt.Fprintln(s.cmd.ErrOrStderr(), step.Progress())
	return nil
}
