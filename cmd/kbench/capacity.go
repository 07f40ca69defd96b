package main

import (
	"cmp"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kserver/cmd/kbench/internal/capacity"
	"kserver/cmd/kbench/internal/latency"
	"kserver/cmd/kbench/internal/report"
)

// capacityOptions holds the options of the search, and the workload whose rate it varies.
type capacityOptions struct {
	loadOptions
	p99       time.Duration
	step      time.Duration
	maxRate   rateFlag
	precision float64
	held      func(completed int64, due latency.Summary) bool // judges the pace of a step
}

// searchFlags are the flags that only the search has.
var searchFlags = []string{"p99", "step", "max-rate", "precision"}

func (o *capacityOptions) register(f *pflag.FlagSet) {
	o.loadOptions.register(f, produceLinger, produceBatch)
	f.DurationVar(&o.p99, "p99", 100*time.Millisecond, "bound of the p99 latency, to the acknowledgement and to the consumers")
	f.DurationVar(&o.step, "step", 4*time.Second, "measured duration of the short steps that find the range")
	f.Var(&o.maxRate, "max-rate", "highest rate to try, such as 50000 or 100MB/s; 0 is no limit")
	f.Float64Var(&o.precision, "precision", 5, "the search ends when a rate that fails is at most this many percent higher")
}

func newCapacityCommand() *cobra.Command { return (&capacityOptions{held: held}).command() }

func (o *capacityOptions) command() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "capacity [RECORDED.scenario]",
		Short: "Find the highest rate that a cluster sustains within a latency bound",
		Long: `Find the highest rate that a cluster sustains within a latency bound, and without a growing backlog.

The rate doubles in short steps until the cluster fails to hold it, and is then narrowed down. Only a step of the whole
--duration can be the result, because quotas, caches and cloud volumes allow bursts. The command ends with a plot of
latency against rate, says what limited the rate (a quota, the cluster, or kbench itself), and prints a command that confirms it.

The producers are doubled for as long as that raises the rate, unless --producers fixes their number.

The search overloads the cluster for some seconds, and writes several minutes' worth of records; --max-rate limits both.
Its topic is deleted afterwards, unless --topic names one. With --consumers 0, it measures only the producers.

With a file of kbench record, the search multiplies all its rates, beginning at --scale, and names the highest factor.
With --hosts, the load comes from other machines.`,
		Example: `  kbench capacity -b kafka-1:9092 --p99 20ms
  kbench capacity -b kafka-1:9092 shop.scenario --hosts load-1,load-2
  kbench capacity -b kafka-1:9093 --command-config client.properties --events --codec zstd --keys 10000 --report capacity.html`,
		Args: usageArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				if err := o.useScenario(args[0]); err != nil {
					return err
				}
			}
			return o.search(cmd)
		},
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
var notInSearch = []string{"backlog", "verify", "manifest", "start-at", "in-flight", "scale-producers"}

func (o *capacityOptions) search(cmd *cobra.Command) error {
	var c check
	f := cmd.Flags()
	c.refuse(f, "the search runs several steps at rates of its own", notInSearch...)
	c.rule(o.p99 > 0 && o.step > 0, "--p99 and --step must be positive")
	c.rule(o.precision >= 1 && o.precision <= 100, "--precision must be 1 to 100")
	c.rule(o.maxRate.PerSecond >= 0, "--max-rate must not be negative")
	c.rule(o.produce.acks != "0", "--acks 0 has no latency to bound")
	if !f.Changed("drain") { // a record that takes longer has missed the bound anyway
		o.produce.Drain = time.Second + 2*o.p99
	}
	given := givenFlags(f)
	o.lowerLinger()
	o.common.temporaryByDefault()
	o.validate(&c)
	runner, err := o.common.open(cmd.Context(), c)
	if err != nil {
		return err
	}
	defer runner.close()
	result, err := o.find(cmd, runner, given)
	return o.common.conclude(cmd, outcome{Result: result, err: err})
}

// find runs the search. The result is nil if that has failed before it had one.
func (o *capacityOptions) find(cmd *cobra.Command, runner runner, given map[string]string) (*report.Result, error) {
	w, blank, hosts := &o.common.Workload, runner.ready(), max(1, len(o.common.remote.hosts))
	runs := &steps{capacityOptions: o, cmd: cmd, runner: runner, results: make(map[*report.Step]*report.Result)}
	search := capacity.Search{
		Start: cmp.Or(w.Scale*w.Traffic.Totals().Rate, w.Produce.Rate, min(1000, max(1, 1e6/max(w.recordSize(), 1)))),
		Max:   o.maxRate.Records(w.recordSize()), Precision: o.precision / 100, Try: runs.try,
		Bound: o.p99, OwnWait: o.ownWait(), Cores: blank.Cores, Local: blank.Result.Endpoint.Local(), Producers: o.producers(),
		FixedProducers: cmd.Flags().Changed("producers"),
		MaxProducers:   max(o.producers(), hosts*(min(maxWorkers, maxConnections/w.Produce.Connections)/w.Topics)),
	}
	if !w.raw() && w.Traffic == nil { // a replay waits only when its connections are full
		search.Buffered = w.Produce.Buffered * w.Topics
	}
	found, best, err := search.Run()
	if err != nil {
		return nil, err
	}
	found.P99Bound = o.p99
	result := runs.results[best]
	switch {
	case best == nil:
		err = fmt.Errorf("no rate was sustained with a p99 within %v", o.p99)
		first := runs.results[found.Steps[0]]
		result = blank.Result
		result.Producer, result.Workload = first.Producer, first.Workload
		result.WithholdFigures(err)
		result.Overloaded = true
	case o.common.Traffic != nil:
		recorded := o.common.Traffic.Totals().Rate
		if share := result.DuePercent() / 100; share < heldShare {
			found.Asked, found.RecordsPerSecond, found.BytesPerSecond = best.Rate, share*best.Rate, share*best.BytesPerSecond
		}
		found.Times = found.RecordsPerSecond / recorded
		found.Confirm = o.trafficConfirmation(given, best.Rate/recorded, float64(best.Producers)/float64(o.producers()))
	default:
		found.Confirm = o.confirmation(given, best, result.Endpoint.Partitions)
	}
	result.Capacity = found
	return result, err
}

// lowerLinger keeps the default linger from using up the bound of the latency.
func (o *capacityOptions) lowerLinger() {
	if o.common.raw() || len(o.lines) > 0 || o.common.flags.Changed("linger") || o.produce.Linger < o.p99/2 {
		return
	}
	usual := o.produce.Linger
	o.produce.Linger = (o.p99 / 5).Truncate(time.Microsecond)
	o.common.warnings = append(o.common.warnings,
		fmt.Sprintf("linger lowered: to %v, because the default of %v would take too much of --p99 %v", o.produce.Linger, usual, o.p99))
}

// ownWait returns how long the settings of the clients may hold a record back.
func (o *capacityOptions) ownWait() (wait time.Duration) {
	if !o.common.raw() && o.common.Traffic == nil {
		wait = o.produce.Linger
	}
	if o.consume.consumers > 0 && o.consume.minBytes > 1 {
		wait += o.consume.maxWait
	}
	return wait
}
