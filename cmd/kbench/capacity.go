package main

import (
	"errors"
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
	workload
	p99       time.Duration
	step      time.Duration
	maxRate   rateFlag
	precision float64
	held      func(completed int64, due latency.Summary) bool // judges the pace of a local step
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
			if len(args) == 1 && workerOf(cmd.Context()) == nil { // a worker has got the file as flags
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
	c.rule(o.maxRate.perSecond >= 0, "--max-rate must not be negative")
	c.rule(o.produce.acks != "0", "--acks 0 has no latency to bound")
	if !f.Changed("drain") { // a record that takes longer has missed the bound anyway
		o.produce.drain = time.Second + 2*o.p99
	}
	given := givenFlags(f)
	o.lowerLinger()
	o.common.temporaryByDefault()
	po, err := o.validate(&c)
	if err != nil {
		return err
	}
	var runner stepRunner
	if len(o.common.remote.hosts) > 0 {
		runner, err = o.stepsOnHosts(cmd)
	} else {
		runner, err = o.stepsHere(cmd, po)
	}
	if err != nil {
		return err
	}
	defer runner.close()
	if w := workerOf(cmd.Context()); w != nil {
		return w.serveSteps(cmd.Context(), runner)
	}
	result, err := o.find(cmd, runner, given)
	if result == nil {
		return err
	}
	return errors.Join(err, o.common.write(cmd.OutOrStdout(), result))
}

// find runs the search. The result is nil if that has failed before it had one.
func (o *capacityOptions) find(cmd *cobra.Command, runner stepRunner, given map[string]string) (*report.Result, error) {
	l := runner.describe()
	runs := &steps{capacityOptions: o, cmd: cmd, runner: runner, results: make(map[*report.Step]*report.Result)}
	search := capacity.Search{
		Start: l.Start, Max: o.maxRate.records(int(l.RecordSize)), Precision: o.precision / 100, Try: runs.try,
		Bound: o.p99, OwnWait: o.ownWait(), Cores: l.Cores, Local: l.Result.Endpoint.Local(), Producers: l.Producers,
		FixedProducers: cmd.Flags().Changed("producers"), MaxProducers: l.MaxProducers, Buffered: l.Buffered,
	}
	if search.Start == 0 {
		search.Start = min(1000, max(1, 1e6/max(l.RecordSize, 1)))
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
		result = l.Result
		result.Producer, result.Workload = first.Producer, first.Workload
		result.WithholdFigures(err)
		result.Overloaded = true
	case o.replay.traffic != nil:
		recorded := o.replay.traffic.Totals().Rate
		if share := result.DuePercent() / 100; share < heldShare {
			found.Asked, found.RecordsPerSecond, found.BytesPerSecond = best.Rate, share*best.Rate, share*best.BytesPerSecond
		}
		found.Times = found.RecordsPerSecond / recorded
		found.Confirm = o.trafficConfirmation(given, best.Rate/recorded, float64(best.Producers)/float64(l.Producers))
	default:
		found.Confirm = o.confirmation(given, best, result.Endpoint.Partitions)
	}
	result.Capacity = found
	return result, err
}

// lowerLinger keeps the default linger from using up the bound of the latency.
func (o *capacityOptions) lowerLinger() {
	if o.common.raw() || len(o.replay.lines) > 0 || o.common.flags.Changed("linger") || o.produce.linger < o.p99/2 {
		return
	}
	usual := o.produce.linger
	o.produce.linger = (o.p99 / 5).Truncate(time.Microsecond)
	o.common.warnings = append(o.common.warnings,
		fmt.Sprintf("linger lowered: to %v, because the default of %v would take too much of --p99 %v", o.produce.linger, usual, o.p99))
}

// ownWait returns how long the settings of the clients may hold a record back.
func (o *capacityOptions) ownWait() (wait time.Duration) {
	if !o.common.raw() && o.replay.traffic == nil {
		wait = o.produce.linger
	}
	if o.consume.consumers > 0 && o.consume.minBytes > 1 {
		wait += o.consume.maxWait
	}
	return wait
}
