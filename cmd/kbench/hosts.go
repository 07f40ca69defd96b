package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/pflag"

	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/traffic"
)

// crew is the runner for the hosts of --hosts. Each worker has topics of its own, with its share of the partitions, the clients and the
// rate. So no consumer reads another host's records, whose times it could not compare with its own clock.
type crew struct {
	ctx     context.Context
	o       *commonOptions
	cluster *connection // to delete the topics and groups of a lost worker
	workers hosts
	brokers hosts
	blank   outcome
}

// startCrew starts the workers. The caller closes the crew, unless there is an error.
func startCrew(ctx context.Context, o *commonOptions) (*crew, error) {
	if err := o.checkBrokerPID(); err != nil {
		return nil, err
	}
	cluster, err := connect(ctx, o)
	if err != nil {
		return nil, err
	}
	o.GroupPrefix = fmt.Sprintf("%s-%016x", o.ClientID, newRun())
	c, j := &crew{ctx: ctx, o: o, cluster: cluster}, job{Environ: map[string]string{}}
	for _, name := range connectionVariables {
		j.Environ[name] = os.Getenv(name)
	}
	connectionFlags().VisitAll(func(flag *pflag.Flag) {
		if o.flags.Changed(flag.Name) {
			j.Connection = append(j.Connection, flagArgs(o.flags.Lookup(flag.Name))...)
		}
	})
	md, err := cluster.admin.BrokerMetadata(ctx)
	if err == nil {
		c.brokers, err = o.remote.watchBrokers(ctx)
	}
	for i := 0; err == nil && i < len(o.remote.hosts); i++ {
		j.Workload, j.Cluster = o.share(i, len(o.remote.hosts)), md.Cluster
		err = o.remote.start(&c.workers, o.remote.hosts[i], j)
	}
	if err == nil {
		c.blank = c.collect()
		err = c.blank.err
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// share returns the part of the ith of n hosts.
func (w Workload) share(i, n int) Workload {
	w.Topic = fmt.Sprint(w.Topic, "-h", i)
	if w.Traffic != nil {
		w.Traffic = w.Traffic.Divide(n)[i]
		return w
	}
	for _, whole := range []*int{&w.Partitions, &w.Produce.Producers, &w.Consume.Consumers} {
		*whole = min(*whole, max(1, traffic.Share(*whole, i, n)))
	}
	w.Produce.Rate, w.Backlog = w.Produce.Rate/float64(n), w.Backlog/largeBytesFlag(n)
	return w
}

// checkShares checks that each of n hosts gets a part.
func (w *Workload) checkShares(c *check, n int) {
	idle := func(part traffic.Traffic) bool { return part.Totals().Rate == 0 }
	if w.Traffic != nil && n > 0 {
		c.rule(!slices.ContainsFunc(w.Traffic.Divide(n), idle), "the recorded traffic has too few busy partitions for so many hosts")
	} else {
		c.rule(!w.ExactPartitions || w.Partitions == 0 || w.Partitions >= n, "each of the hosts needs one of the --partitions")
	}
}

func (c *crew) ready() outcome { return c.blank }

// close ends the workers, and deletes the temporary topics and the groups that they have left.
func (c *crew) close() {
	slices.Concat(c.workers, c.brokers).close()
	if c.o.Temporary {
		c.cluster.deleteFamily(c.o.Topic)
	}
	c.cluster.deleteGroupFamily(c.o.GroupPrefix)
	c.cluster.close()
}

// run starts the workers when all are ready.
func (c *crew) run(load Workload) outcome {
	for i, h := range c.workers {
		h.Send(message{Workload: new(load.share(i, len(c.workers)))})
	}
	ready, err := c.workers.receive(c.ctx, func(m message) bool { return m.Window != nil })
	if err == nil {
		err = c.o.awaitOthers(c.ctx, *ready[0].Window)
	}
	if err != nil {
		return outcome{err: err}
	}
	c.workers.send(ready[0])
	w, spent := ready[0].Window.fromNow(), new(report.Result)
	costs, remoteCosts := startCosts(c.o.brokerPID, false, w), c.brokers.measure(w)
	out := c.collect()
	if err := cmp.Or(costs.stop(spent), remoteCosts(c.ctx, spent)); err != nil && out.Result != nil {
		return outcome{err: err}
	}
	if sum := out.Result; sum != nil && (sum.Error == "" || sum.Overloaded) {
		sum.Broker = spent.Broker
		sum.DivideCosts()
		sum.WarnOfOtherTraffic()
	}
	return out
}

// collect returns the sum of the workers' next outcomes. The busiest host and the worst failure stand for all.
func (c *crew) collect() outcome {
	answers, err := c.workers.receive(c.ctx, hasResult)
	if err != nil {
		return outcome{err: err}
	}
	var results []*report.Result
	var worst *failure
	sum, partitions := answers[0].outcome, 0
	for i, m := range answers {
		if m.Result.Interrupted {
			return outcome{err: fmt.Errorf("the worker on %s was interrupted", c.workers[i].name)}
		}
		m.Result.Machine.Host, results, partitions = c.workers[i].name, append(results, m.Result), partitions+m.Result.Endpoint.Partitions
		sum.Cores, sum.CPUShare, sum.BusyPercent = min(sum.Cores, m.Cores), max(sum.CPUShare, m.CPUShare), max(sum.BusyPercent, m.BusyPercent)
		sum.ProducersBehind = sum.ProducersBehind || m.ProducersBehind
		if m.Lateness != nil && (sum.Lateness == nil || m.Lateness.P99 > sum.Lateness.P99) {
			sum.Lateness = m.Lateness
		}
		if m.CPUQuota != nil && (sum.CPUQuota == nil || m.CPUQuota.Share() > sum.CPUQuota.Share()) {
			sum.CPUQuota = m.CPUQuota
		}
		if m.Failure != nil && (worst == nil || m.Failure.Kind > worst.Kind) {
			worst = &failure{c.workers[i].name + ": " + m.Failure.Text, m.Failure.Kind}
		}
	}
	sum.Result, sum.err = report.Merge(results)
	if sum.err != nil {
		return sum
	}
	e := &sum.Result.Endpoint
	e.Topic, e.Partitions = c.o.Topic+"-h*", partitions
	if c.o.Traffic != nil {
		e.Topics, e.Partitions = c.o.Traffic.Totals().Topics, c.o.Traffic[0].Partitions
	}
	if worst != nil {
		sum.err = worst
	}
	return sum
}
