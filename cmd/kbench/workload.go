package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kserver/cmd/kbench/integrity"
	"kserver/cmd/kbench/internal/latency"
	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/internal/report"
)

const (
	// arrivalPoll is the interval between checks that records have arrived.
	arrivalPoll = 2 * time.Millisecond
	// caughtUp is the lag, in time of the producers, at which a backlog counts as drained.
	caughtUp = 100 * time.Millisecond
)

// workload holds the options of producers and consumers that run together: those of e2e, capacity and run.
type workload struct {
	common  commonOptions
	produce produceOptions
	consume consumeOptions
	groups  int
	backlog largeBytesFlag
	replay  replayOptions
}

func (o *workload) register(f *pflag.FlagSet, linger time.Duration, batch int) {
	o.common.register(f)
	o.produce.register(f, &o.common, linger, batch)
	o.consume.register(f)
	o.replay.register(f)
	f.IntVar(&o.groups, "groups", 0, "real driver: number of consumer groups of each topic; 0 assigns partitions without a group")
	f.Var(&o.backlog, "backlog", "pause the consumers until they lag by this much, and measure while they catch up; needs --rate")
}

// build validates the options that follow the common ones. co is nil without consumers.
func (o *workload) build(c *check, run uint64) (po *load.ProduceOptions, co *load.ConsumeOptions) {
	consumers := o.consume.consumers
	if po = o.produce.build(c, &o.common, consumers > 0, run); consumers != 0 {
		co = o.consume.build(c, &o.common)
	}
	c.rule(o.groups >= 0 && o.groups <= maxConsumers && max(1, o.groups)*consumers*o.common.topics <= maxConsumers,
		"--groups may have 0 to %d members in all, and there may be as many consumers", maxConsumers)
	c.rule(o.groups == 0 || !o.common.raw(), "--groups needs --driver real")
	c.rule(consumers != 0 || o.groups == 0 && o.backlog == 0 && !o.common.verify && o.common.manifest == "",
		"--groups, --backlog, --verify and --manifest need consumers")
	c.rule(o.backlog == 0 || o.produce.rate.perSecond > 0, "--backlog needs --rate")
	c.rule(po == nil || po.Rate == 0 || o.pause(po) < unlimited, "--backlog would take more than a day to grow at this --rate")
	return po, co
}

// copies is how often each record is consumed.
func (o *workload) copies() int64 { return int64(max(1, o.groups)) }

// pause returns how long the backlog takes to grow. It is the sum of the lags of all groups.
func (o *workload) pause(po *load.ProduceOptions) time.Duration {
	if o.backlog == 0 {
		return 0
	}
	growth := po.Rate * float64(po.RecordSize) * float64(o.copies())
	return time.Duration(min(float64(o.backlog)/growth, unlimited.Seconds()) * float64(time.Second))
}

// validate checks all options.
func (o *workload) validate(c *check) (*load.ProduceOptions, error) {
	o.common.validate(c)
	o.validateTraffic(c)
	po, _ := o.build(c, newRun())
	if err := c.err(); err != nil {
		return nil, err
	}
	o.produce.warnOfIgnoredFlags(&o.common, po)
	return po, nil
}

// once runs the workload as a whole command.
func (o *workload) once(cmd *cobra.Command, c *check) error {
	if _, err := o.validate(c); err != nil {
		return err
	}
	if len(o.common.remote.hosts) > 0 {
		return runOnHosts(cmd, &o.common, o.replay.traffic)
	}
	s, err := begin(cmd, &o.common)
	if err != nil {
		return err
	}
	defer s.target.close()
	return s.finish(o.measure(s))
}

// measure runs the workload once, and fills in the session's result.
func (o *workload) measure(s *session) error {
	var c check
	run := newRun()
	po, co := o.build(&c, run)
	if err := c.err(); err != nil {
		return err
	}
	if o.replay.traffic != nil {
		return o.measureTraffic(s, po, co, run)
	}
	var checker *integrity.Checker
	if o.common.verify || o.common.manifest != "" {
		po.Ledger, checker = integrity.NewLedger(), integrity.NewChecker(run)
	}
	consumers, err := o.prepareConsumers(s, co, run)
	defer consumers.close()
	if err != nil {
		return err
	}
	s.result.Workload = o.produce.describe(po)
	if co != nil {
		s.result.Workload += "; " + describeConsumers(consumers.options[0], o.groups)
	}
	producers, err := s.prepareProducers(po)
	defer producers.close()
	if err != nil {
		return err
	}
	// The backlog grows at the end of a longer warm-up, so that the figures show the time of its draining.
	w, err := s.newWindow(o.common.warmUp+o.pause(po), o.common.duration)
	if err != nil {
		return err
	}
	s.produced = load.NewMeter(w, producers.workers)
	if co == nil {
		return o.produceAndConsume(s, w, &producers, nil, po.Rate, 0, nil)
	}
	s.consumed = load.NewMeter(w, consumers.workers)
	arrivals := load.NewArrivals(run, s.consumed, checker)
	for _, topic := range consumers.options {
		topic.Pause = load.Window{Start: w.From - int64(o.pause(po)), From: w.From}
		topic.Visit = func(worker int, partition int32, offset int64, value []byte, now int64) error {
			if o.groups > 0 && worker >= topic.Consumers { // not in the first group
				return arrivals.Measure(worker, value, now)
			}
			return arrivals.Visit(worker, partition, offset, value, now)
		}
	}
	lag := func() int64 { return s.produced.Counts().AllRecords*o.copies() - arrivals.Count() }
	var watching sync.WaitGroup
	backlogs, stopWatching := context.WithCancel(s.cmd.Context())
	watching.Go(func() { s.result.Backlog = o.watchBacklog(backlogs, s, w, po, lag) })
	err = o.produceAndConsume(s, w, &producers, &consumers.fleet, po.Rate, po.Rate*float64(o.copies()), lag)
	stopWatching()
	watching.Wait()
	if checker != nil {
		manifest, manifestErr := po.Ledger.Manifest(po.Topic, run)
		err = errors.Join(err, manifestErr, s.writeManifest(manifest))
		if err == nil && !s.result.Interrupted {
			r := arrivals.Report(manifest)
			s.result.Integrity = &r
		}
	}
	return err
}

// produceAndConsume runs the clients, and fills in the flows of the result. The rates are those asked for. Without s.consumed it runs
// only the producers. lag counts the acknowledged records that the consumers lack.
func (o *workload) produceAndConsume(
	s *session, w load.Window, producers, consumers *fleet, rate, consumed float64, lag func() int64,
) error {
	if s.consumed == nil {
		err := s.measure(w, liveState("produce", s.produced), func(ctx context.Context) error { return producers.run(ctx, s.produced) })
		s.result.Produce = s.flow(s.produced, rate)
		return err
	}
	err := s.measure(w, liveState("end to end", s.consumed), func(ctx context.Context) error {
		consuming, stopConsumers := context.WithCancel(ctx)
		defer stopConsumers()
		return load.RunAll(consuming, 2, func(ctx context.Context, part int) error {
			if part == 0 { // the consumers run until they are stopped; their own meter counts nothing
				return consumers.run(ctx, load.NewMeter(load.NewWindow(0, 2*unlimited+o.common.duration), consumers.workers))
			}
			if err := producers.run(ctx, s.produced); err != nil {
				return err
			}
			drain(ctx, o.produce.drain, rate == 0 && !s.o.flags.Changed("drain"), lag)
			s.missing = max(0, lag())
			stopConsumers()
			return nil
		})
	})
	s.result.Produce, s.result.Consume = s.flow(s.produced, rate), s.flow(s.consumed, consumed)
	if o.backlog > 0 {
		s.result.Consume.TargetRate = 0 // they read as fast as they can
	}
	e2e := s.result.Consume.Latency
	s.result.EndToEnd = &e2e
	s.result.Consume.Latency, s.result.Consume.Service = latency.Summary{}, nil // the latencies are per record, not per fetch
	return err
}

// watchBacklog measures how long the consumers take to catch up after their pause. It returns nil without --backlog.
func (o *workload) watchBacklog(ctx context.Context, s *session, w load.Window, po *load.ProduceOptions, lag func() int64) *report.Backlog {
	if o.backlog == 0 || pace.SleepUntil(ctx, w.From) != nil {
		return nil
	}
	b := &report.Backlog{Bytes: lag() * int64(po.RecordSize)}
	usual := int64(po.Rate * float64(o.copies()) * min(caughtUp, o.pause(po)/10).Seconds())
	if await(ctx, w.End, func() bool { return lag() <= usual }) {
		b.Drained, b.Seconds = true, seconds(pace.Now()-w.From)
		b.BytesPerSecond = float64(s.consumed.Counts().Bytes) / b.Seconds
	}
	return b
}

// drain waits until there is no lag. With extend, the timeout starts again while the lag shrinks: producers without a rate may be
// far ahead of the consumers.
func drain(ctx context.Context, timeout time.Duration, extend bool, lag func() int64) {
	for {
		before := lag()
		if await(ctx, pace.Now()+int64(timeout), func() bool { return lag() <= 0 }) || !extend || lag() >= before {
			return
		}
	}
}

// await polls until done returns true. It returns false if ctx ends first, or the time reaches end.
func await(ctx context.Context, end int64, done func() bool) bool {
	for !done() {
		if now := pace.Now(); now >= end || pace.SleepUntil(ctx, now+int64(arrivalPoll)) != nil {
			return false
		}
	}
	return true
}

// consumerFleet is the consumers of all topics.
type consumerFleet struct {
	fleet
	options []*load.ConsumeOptions // of each topic
}

// prepareConsumers positions the consumers at the ends of the topics, and forms the groups, if any.
// The caller closes the result, also after an error.
func (o *workload) prepareConsumers(s *session, template *load.ConsumeOptions, run uint64) (f consumerFleet, _ error) {
	if template == nil {
		return f, nil
	}
	t := s.target
	ends, err := t.ends(s.cmd.Context())
	if err != nil {
		return f, err
	}
	for i, name := range t.topics {
		co := *template
		co.Topic, co.Leaders, co.From, co.To = name, t.leaders[i], ends[i], ends[i]
		co.AtEnd, co.VisitorCounts, co.Incidents = load.AtEndWait, true, s.incidents
		if !s.o.flags.Changed("consumers") {
			co.Consumers = min(co.Consumers, len(co.Leaders))
		}
		if co.Consumers > len(co.Leaders) {
			return f, fmt.Errorf("%w: there are %d consumers, but the topic has only %d partitions", errUsage, co.Consumers, len(co.Leaders))
		}
		f.options = append(f.options, &co)
	}
	first := len(t.groups)
	for i := range len(t.topics) * o.groups {
		t.groups = append(t.groups, s.groupName(run, i))
	}
	prepare := func(ctx context.Context, i int) (clients, error) {
		if o.groups == 0 {
			return plainConsumers(&o.common, f.options[i]), nil
		}
		return joinGroups(ctx, f.options[i], t.groups[first+i*o.groups:][:o.groups])
	}
	err = t.watchForOutage(s.cmd.Context(), nil, func(ctx context.Context) error { return f.prepare(ctx, len(t.topics), prepare) })
	return f, err
}
