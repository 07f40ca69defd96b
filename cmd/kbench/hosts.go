package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/process"
	"kserver/cmd/kbench/scenario"
	"kserver/cmd/kbench/traffic"
)

// crew runs a command on the hosts of --hosts. Each worker has topics of its own, with its share of the partitions, the clients and the
// rate. So no consumer reads another host's records, whose times it could not compare with its own clock.
type crew struct {
	cmd      *cobra.Command
	o        *commonOptions
	recorded traffic.Traffic // nil for any other workload
	cluster  *connection     // to delete the topics and groups of a lost worker
	workers  hosts
	brokers  remoteBrokers

	groupPrefix string // of all workers; it has a random part
}

// ownFlags are the flags that a crew obeys itself, and does not pass on.
var ownFlags = append([]string{"json", "report", "broker-pid", "remote-broker", "start-together"}, hostFlags...)

// startCrew starts the workers. recorded may be nil. The caller closes the crew, unless there is an error.
func startCrew(cmd *cobra.Command, o *commonOptions, recorded traffic.Traffic, search bool) (_ *crew, err error) {
	var shares [][]string
	for i := range o.remote.hosts {
		args, err := shareOf(cmd, o, recorded, i)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errUsage, err)
		}
		shares = append(shares, args)
	}
	if o.brokerPID > 0 {
		if _, err := process.Read(o.brokerPID); err != nil {
			return nil, fmt.Errorf("--broker-pid: %w", err)
		}
	}
	c := &crew{cmd: cmd, o: o, recorded: recorded, groupPrefix: fmt.Sprintf("%s-%016x", o.clientID, newRun())}
	c.cluster, err = connect(cmd.Context(), o)
	if err != nil {
		return nil, err
	}
	md, err := c.cluster.admin.BrokerMetadata(cmd.Context())
	if err == nil {
		c.brokers, err = o.remote.watchBrokers(cmd.Context())
	}
	environ := map[string]string{}
	for _, name := range connectionVariables {
		environ[name] = os.Getenv(name)
	}
	for i := 0; err == nil && i < len(shares); i++ {
		j := job{Args: shares[i], Search: search, Environ: environ, Cluster: md.Cluster, GroupPrefix: c.groupPrefix}
		err = o.remote.start(&c.workers, o.remote.hosts[i], j)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// shareOf returns the command line of the ith worker.
func shareOf(cmd *cobra.Command, o *commonOptions, recorded traffic.Traffic, i int) ([]string, error) {
	f, n := cmd.Flags(), len(o.remote.hosts)
	own := map[string][]string{"topic": {fmt.Sprint(o.topic, "-h", i)}, "temporary-topic": {strconv.FormatBool(o.temporary)}}
	number := func(name string) int {
		value, _ := f.GetInt(name) // 0 if the command has no such flag
		return value
	}
	if recorded != nil {
		part := recorded.Divide(n)[i]
		own[scenario.TrafficFlag] = part.Args()
		if part.Totals().Rate == 0 {
			return nil, errors.New("the recorded traffic has too few busy partitions for so many hosts")
		}
	} else {
		if o.partitions > 0 && o.partitions < n && f.Changed("partitions") {
			return nil, errors.New("each of the hosts needs one of the --partitions")
		}
		for _, name := range []string{"partitions", "producers", "consumers"} {
			if whole := number(name); whole > 1 {
				own[name] = []string{strconv.Itoa(max(1, traffic.Share(whole, i, n)))}
			}
		}
		if !f.Changed("consumers") && own["consumers"] != nil && own["partitions"] != nil {
			own["consumers"] = []string{strconv.Itoa(max(1, traffic.Share(min(number("consumers"), o.partitions), i, n)))}
		}
	}
	args := append([]string{cmd.Name()}, f.Args()...)
	f.VisitAll(func(flag *pflag.Flag) {
		switch value := flag.Value; {
		case own[flag.Name] != nil:
			for _, text := range own[flag.Name] {
				args = append(args, "--"+flag.Name+"="+text)
			}
		case !flag.Changed || slices.Contains(ownFlags, flag.Name):
		case flag.Name == "rate":
			rate := *value.(*rateFlag)
			rate.perSecond /= float64(n)
			args = append(args, "--rate="+rate.String())
		case flag.Name == "backlog":
			args = append(args, fmt.Sprint("--backlog=", uint64(*value.(*largeBytesFlag))/uint64(n)))
		default:
			args = append(args, flagArgs(flag)...)
		}
	})
	return args, nil
}

// close ends the workers, and deletes the temporary topics and the groups that they have left.
func (c *crew) close() {
	slices.Concat(c.workers, c.brokers.hosts).close()
	if c.o.temporary {
		c.cluster.deleteFamily(c.o.topic)
	}
	c.cluster.deleteGroupFamily(c.groupPrefix)
	c.cluster.close()
}

// measure starts the workers when all are ready. It returns their last messages, and the sum of their results, which it has changed.
func (c *crew) measure() ([]message, *report.Result, error) {
	ctx := c.cmd.Context()
	ready, err := c.workers.receive(ctx, func(m message) bool { return m.Window != nil })
	if err == nil {
		err = c.o.together.await(ctx)
	}
	if err != nil {
		return nil, nil, err
	}
	c.workers.send(ready[0])
	w, spent := ready[0].Window.fromNow(), new(report.Result)
	costs, remoteCosts := startCosts(c.o.brokerPID, false, w), c.brokers.start(w)
	answers, err := c.workers.receive(ctx, hasResult)
	if err = cmp.Or(err, costs.stop(spent), remoteCosts(ctx, spent)); err != nil {
		return nil, nil, err
	}
	var results []*report.Result
	for i, m := range answers {
		if m.Result.Interrupted {
			return nil, nil, fmt.Errorf("the worker on %s was interrupted", c.workers[i].name)
		}
		m.Result.Machine.Host, results = c.workers[i].name, append(results, m.Result)
	}
	sum, err := c.merge(results)
	if err == nil && (sum.Error == "" || sum.Overloaded) {
		sum.Broker = spent.Broker
		sum.DivideCosts()
		sum.WarnOfOtherTraffic()
	}
	return answers, sum, err
}

// merge returns the sum of the workers' results, as that of this command.
func (c *crew) merge(results []*report.Result) (*report.Result, error) {
	partitions := 0
	for _, r := range results {
		partitions += r.Endpoint.Partitions
	}
	sum, err := report.Merge(results)
	if err != nil {
		return nil, err
	}
	sum.Args, sum.Settings, sum.Endpoint.Topic, sum.Endpoint.Partitions = os.Args[1:], settings(c.cmd), c.o.topic+"-h*", partitions
	if c.recorded != nil {
		sum.Endpoint.Topics, sum.Endpoint.Partitions = c.recorded.Totals().Topics, c.recorded[0].Partitions
	}
	sum.Warnings = append(slices.DeleteFunc(slices.Clone(c.o.warnings), func(w string) bool { return slices.Contains(sum.Warnings, w) }),
		sum.Warnings...)
	return sum, nil
}

// runOnHosts is a single run with --hosts.
func runOnHosts(cmd *cobra.Command, o *commonOptions, recorded traffic.Traffic) error {
	c, err := startCrew(cmd, o, recorded, false)
	if err != nil {
		return err
	}
	defer c.close()
	_, sum, err := c.measure()
	switch {
	case err != nil && cmd.Context().Err() != nil:
		return fmt.Errorf("interrupted, and a run with --hosts has no partial result: %w", cmd.Context().Err())
	case err != nil:
		return err
	case strings.HasSuffix(sum.Error, errIntegrity.Error()):
		err = fmt.Errorf("%s%w", strings.TrimSuffix(sum.Error, errIntegrity.Error()), errIntegrity)
	case sum.Error != "":
		err = errors.New(sum.Error)
	default:
		err = failIfNothingDue(sum)
	}
	return errors.Join(err, o.write(cmd.OutOrStdout(), sum))
}

// crewSteps is the stepRunner of a crew.
type crewSteps struct {
	*crew
	parts []searchLoad // of each worker
	load  searchLoad
}

func (o *capacityOptions) stepsOnHosts(cmd *cobra.Command) (stepRunner, error) {
	c, err := startCrew(cmd, &o.common, o.replay.traffic, true)
	if err != nil {
		return nil, err
	}
	r := &crewSteps{crew: c}
	answers, err := c.workers.receive(cmd.Context(), func(m message) bool { return m.Load != nil && m.Load.Result != nil })
	if err == nil {
		err = r.sum(answers)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return r, nil
}

// sum adds up the loads of the workers. Cores are those of the smallest, because run reports the worker that is the busiest.
func (r *crewSteps) sum(answers []message) (err error) {
	var results []*report.Result
	l := *answers[0].Load
	l.Start, l.Producers, l.MaxProducers = 0, 0, 0
	for _, m := range answers {
		r.parts, results = append(r.parts, *m.Load), append(results, m.Load.Result)
		l.Start, l.Producers, l.MaxProducers = l.Start+m.Load.Start, l.Producers+m.Load.Producers, l.MaxProducers+m.Load.MaxProducers
		l.Cores = min(l.Cores, m.Load.Cores)
	}
	if l.Start > 0 {
		l.RecordSize = 0
		for _, part := range r.parts {
			l.RecordSize += part.RecordSize * part.Start / l.Start
		}
	}
	l.Result, err = r.merge(results)
	r.load = l
	return err
}

func (r *crewSteps) describe() searchLoad { return r.load }

func (r *crewSteps) run(step *report.Step) (*report.Result, error) {
	for i, part := range r.parts {
		own, share := *step, 1/float64(len(r.parts))
		if r.load.Start > 0 {
			share = part.Start / r.load.Start
		}
		own.Rate, own.Producers = step.Rate*share, max(1, min(part.MaxProducers, step.Producers*part.Producers/r.load.Producers))
		r.workers[i].Send(message{Step: &own})
	}
	answers, sum, err := r.measure()
	if err != nil {
		return nil, err
	}
	step.OnlyConsumers = true
	for i, m := range answers {
		own := cmp.Or(m.Step, &report.Step{Behind: true})
		step.Achieved, step.Behind = step.Achieved+own.Achieved, step.Behind || own.Behind
		step.OnlyConsumers = step.OnlyConsumers && own.Behind == own.OnlyConsumers
		step.ClientCores = max(step.ClientCores, own.ClientCores*float64(r.load.Cores)/float64(r.parts[i].Cores))
		step.BusyPercent = max(step.BusyPercent, own.BusyPercent)
		if latest(own.Lateness) >= latest(step.Lateness) {
			step.Lateness = own.Lateness
		}
		if own.CPUQuota != nil && (step.CPUQuota == nil || own.CPUQuota.Share() > step.CPUQuota.Share()) {
			step.CPUQuota = own.CPUQuota
		}
	}
	step.OnlyConsumers = step.OnlyConsumers && step.Behind
	return sum, nil
}

func latest(l *report.Lateness) time.Duration { return cmp.Or(l, new(report.Lateness)).P99 }
