package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"kserver/cmd/kbench/integrity"
	"kserver/cmd/kbench/internal/latency"
	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/scenario"
	"kserver/cmd/kbench/traffic"
)

const (
	// arrivalPoll is the interval between checks that records have arrived.
	arrivalPoll = 2 * time.Millisecond
	// caughtUp is the lag, in time of the producers, at which a backlog counts as drained.
	caughtUp = 100 * time.Millisecond
)

// Workload is what a run does. Flags, scenario files, OpenMessaging files and recordings all become one, which a runner takes.
// It is plain data, so that it can be sent to other hosts.
type Workload struct {
	ClientID, GroupPrefix, Driver string
	WarmUp, Duration              time.Duration

	Topic                           string
	Topics, Partitions, Replication int
	TopicConfig                     map[string]string
	Temporary                       bool
	// These are set if the user has given the number, so that it must not be adapted to the cluster.
	ExactPartitions, ExactReplicas, ExactConsumers bool

	// Produce and Consume describe the clients of each topic, of which there may be 0. A session adds the connection and the topics.
	Produce     load.ProduceOptions
	Values      Values
	Consume     load.ConsumeOptions
	Groups      int
	Share       bool // without producers: the consumers form a share group
	Backlog     largeBytesFlag
	ExtendDrain bool // see drain

	// Traffic, if there is any, decides the topics and clients instead. The factors multiply its rates and its producers.
	Traffic               traffic.Traffic
	Scale, ScaleProducers float64

	Verify, FinalSync bool
	Manifest          string
	CPUs              []int
}

func (w *Workload) raw() bool { return w.Driver == "raw" }

// loadOptions holds the flags of producers and consumers that run together: those of e2e, capacity and run.
type loadOptions struct {
	common  commonOptions
	produce produceOptions
	consume consumeOptions
	lines   []string // of recorded traffic
	file    string   // from which the lines are, or ""
}

func (o *loadOptions) register(f *pflag.FlagSet, linger time.Duration, batch int) {
	o.common.register(f)
	o.produce.register(f, &o.common, linger, batch)
	o.consume.register(f)
	f.Float64Var(&o.common.Scale, "scale", 1, scaleUsage)
	f.Float64Var(&o.common.ScaleProducers, "scale-producers", 1,
		"multiply the producers of recorded traffic by this factor, at the same total rate")
	f.StringArrayVar(&o.lines, scenario.TrafficFlag, nil, "a line of recorded traffic")
	f.Lookup(scenario.TrafficFlag).Hidden = true // users give a scenario file
	f.IntVar(&o.common.Groups, "groups", 0, "real driver: number of consumer groups of each topic; 0 assigns partitions without a group")
	f.Var(&o.common.Backlog, "backlog", "pause the consumers until they lag by this much, and measure while they catch up; needs --rate")
}

// validate checks all options, and completes the workload.
func (o *loadOptions) validate(c *check) {
	w, consumers := &o.common.Workload, o.consume.consumers
	o.common.validate(c)
	o.validateTraffic(c)
	o.produce.build(c, &o.common, consumers > 0)
	if consumers != 0 {
		w.Consume = o.consume.build(c)
		w.Consume.AtEnd, w.Consume.VisitorCounts = load.AtEndWait, true
	}
	c.rule(w.Groups >= 0 && w.Groups <= maxConsumers && max(1, w.Groups)*consumers*w.Topics <= maxConsumers,
		"--groups may have 0 to %d members in all, and there may be as many consumers", maxConsumers)
	c.rule(w.Groups == 0 || !w.raw(), "--groups needs --driver real")
	c.rule(consumers != 0 || w.Groups == 0 && w.Backlog == 0 && !w.Verify && w.Manifest == "",
		"--groups, --backlog, --verify and --manifest need consumers")
	c.rule(w.Backlog == 0 || o.produce.rate.PerSecond > 0, "--backlog needs --rate")
	c.rule(w.Produce.Rate == 0 || w.pause() < unlimited, "--backlog would take more than a day to grow at this --rate")
}

// copies is how often each record is consumed.
func (w *Workload) copies() int64 { return int64(max(1, w.Groups)) }

// pause returns how long the backlog takes to grow. It is the sum of the lags of all groups.
func (w *Workload) pause() time.Duration {
	if w.Backlog == 0 {
		return 0
	}
	growth := w.Produce.Rate * float64(w.Produce.RecordSize) * float64(w.copies())
	return time.Duration(min(float64(w.Backlog)/growth, unlimited.Seconds()) * float64(time.Second))
}

// generate runs the session's workload, and fills in the result.
func (s *session) generate() (err error) {
	o, run, po := s.o, newRun(), s.o.Produce
	po.Via, po.Brokers, po.ClientID, po.Incidents = o.via, o.Bootstrap, o.ClientID, s.incidents
	po.TransactionalID = fmt.Sprintf("%s-%x", o.ClientID, run)
	switch {
	case o.Traffic != nil:
		return s.replay(po, run)
	case po.Producers == 0:
		return s.consume()
	}
	var checker *integrity.Checker
	if o.Verify || o.Manifest != "" {
		po.Ledger, checker = integrity.NewLedger(), integrity.NewChecker(run)
	}
	po.Payload, err = o.Values.payload(run, checker != nil || o.Consume.Consumers > 0)
	if err != nil {
		return err
	}
	ends, err := s.target.ends(s.ctx)
	if err != nil {
		return err
	}
	s.result.Workload = o.describe()
	consumers, err := s.prepareConsumers(ends, run)
	defer consumers.close()
	if err != nil {
		return err
	}
	producers, err := s.prepareProducers(&po)
	defer producers.close()
	if err != nil {
		return err
	}
	// The backlog grows at the end of a longer warm-up, so that the figures show the time of its draining.
	w, err := s.newWindow(o.WarmUp + o.pause())
	if err != nil {
		return err
	}
	s.produced = load.NewMeter(w, producers.workers)
	if po.TransactionRecords > 0 {
		po.Transactions = load.NewMeter(w, producers.workers)
		defer func() { s.result.Transactions = s.transactions(po.Transactions) }()
	}
	var arrivals *load.Arrivals
	if o.Consume.Consumers == 0 {
		err = s.produceAndConsume(w, &producers, nil, po.Rate, 0, nil)
	} else {
		s.consumed = load.NewMeter(w, consumers.workers)
		arrivals = load.NewArrivals(run, s.consumed, checker)
		err = s.endToEnd(w, &producers, &consumers, arrivals)
	}
	if checker == nil {
		return err
	}
	manifest, manifestErr := po.Ledger.Manifest(o.Topic, run)
	manifestErr = errors.Join(manifestErr, s.writeManifest(manifest))
	switch {
	case manifestErr != nil:
	case arrivals == nil && o.Verify && !errors.Is(err, errOutage):
		manifestErr = s.readBack(manifest, ends[0])
	case arrivals != nil && err == nil && !s.result.Interrupted:
		s.result.Integrity = new(arrivals.Report(manifest))
	}
	return errors.Join(err, manifestErr)
}

// endToEnd is produceAndConsume for records with stamps.
func (s *session) endToEnd(w load.Window, producers *fleet, consumers *consumerFleet, arrivals *load.Arrivals) error {
	o := s.o
	for _, topic := range consumers.options {
		topic.Pause = load.Window{Start: w.From - int64(o.pause()), From: w.From}
		topic.Visit = func(worker int, partition int32, offset int64, value []byte, now int64) error {
			if o.Groups > 0 && worker >= topic.Consumers { // not in the first group
				return arrivals.Measure(worker, value, now)
			}
			return arrivals.Visit(worker, partition, offset, value, now)
		}
	}
	lag := func() int64 { return s.produced.Counts().AllRecords*o.copies() - arrivals.Count() }
	var watching sync.WaitGroup
	backlogs, stopWatching := context.WithCancel(s.ctx)
	watching.Go(func() { s.result.Backlog = s.watchBacklog(backlogs, w, lag) })
	defer watching.Wait()
	defer stopWatching()
	return s.produceAndConsume(w, producers, &consumers.fleet, o.Produce.Rate, o.Produce.Rate*float64(o.copies()), lag)
}

// produceAndConsume runs the clients, and fills in the flows of the result. The rates are those asked for. Without s.consumed it runs
// only the producers. lag counts the acknowledged records that the consumers lack.
func (s *session) produceAndConsume(w load.Window, producers, consumers *fleet, rate, consumed float64, lag func() int64) error {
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
				return consumers.run(ctx, load.NewMeter(load.NewWindow(0, 2*unlimited+s.o.Duration), consumers.workers))
			}
			if err := producers.run(ctx, s.produced); err != nil {
				return err
			}
			drain(ctx, s.o.Produce.Drain, s.o.ExtendDrain && rate == 0, lag)
			s.missing = max(0, lag())
			stopConsumers()
			return nil
		})
	})
	s.result.Produce, s.result.Consume = s.flow(s.produced, rate), s.flow(s.consumed, consumed)
	if s.o.Backlog > 0 {
		s.result.Consume.TargetRate = 0 // they read as fast as they can
	}
	e2e := s.result.Consume.Latency
	s.result.EndToEnd = &e2e
	s.result.Consume.Latency, s.result.Consume.Service = latency.Summary{}, nil // the latencies are per record, not per fetch
	return err
}

// watchBacklog measures how long the consumers take to catch up after their pause. It returns nil without --backlog.
func (s *session) watchBacklog(ctx context.Context, w load.Window, lag func() int64) *report.Backlog {
	o, po := s.o, &s.o.Produce
	if o.Backlog == 0 || pace.SleepUntil(ctx, w.From) != nil {
		return nil
	}
	b := &report.Backlog{Bytes: lag() * int64(po.RecordSize)}
	usual := int64(po.Rate * float64(o.copies()) * min(caughtUp, o.pause()/10).Seconds())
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
func (s *session) prepareConsumers(ends []map[int32]int64, run uint64) (f consumerFleet, _ error) {
	o, t := s.o, s.target
	if o.Consume.Consumers == 0 {
		return f, nil
	}
	for i := range t.topics {
		co := s.consumersOf(i, o.Consume, ends[i], ends[i])
		if !o.ExactConsumers {
			co.Consumers = min(co.Consumers, len(co.Leaders))
		}
		if co.Consumers > len(co.Leaders) {
			return f, fmt.Errorf("%w: there are %d consumers, but the topic has only %d partitions", errUsage, co.Consumers, len(co.Leaders))
		}
		f.options = append(f.options, co)
	}
	s.result.Workload += "; " + describeConsumers(f.options[0], o.Groups)
	names := s.newGroups(run, len(t.topics)*o.Groups)
	prepare := func(ctx context.Context, i int) (clients, error) {
		if o.Groups == 0 {
			return s.plainConsumers(f.options[i]), nil
		}
		return joinGroups(ctx, f.options[i], names[i*o.Groups:][:o.Groups])
	}
	err := t.watchForOutage(s.ctx, nil, func(ctx context.Context) error { return f.prepare(ctx, len(t.topics), prepare) })
	return f, err
}
