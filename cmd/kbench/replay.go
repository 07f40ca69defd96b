package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/dustin/go-humanize"
	"github.com/spf13/pflag"

	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/scenario"
	"kserver/cmd/kbench/traffic"
)

// replayOptions holds the options of a workload that is recorded traffic.
type replayOptions struct {
	lines   []string
	scale   float64
	file    string          // from which the lines are, or ""
	traffic traffic.Traffic // of the lines; nil for any other workload
	// producers multiplies those of the file. A search raises it.
	producers float64
}

const scaleUsage = "multiply the rates of recorded traffic by this factor"

func (o *replayOptions) register(f *pflag.FlagSet) {
	f.Float64Var(&o.scale, "scale", 1, scaleUsage)
	f.Float64Var(&o.producers, "scale-producers", 1, "multiply the producers of recorded traffic by this factor, at the same total rate")
	f.StringArrayVar(&o.lines, scenario.TrafficFlag, nil, "a line of recorded traffic")
	f.Lookup(scenario.TrafficFlag).Hidden = true // users give a scenario file
}

// decidedByTraffic are the flags of a workload whose values recorded traffic has for each topic.
var decidedByTraffic = []string{
	"topics", "partitions", "events", "payload-file", "record-size", "random", "batch-size", "batch-records", "acks", "codec", "idempotence",
	"producers", "connections", "rate", "keys", "key-distribution", "in-flight", "linger", "round-robin", "consumers", "groups", "backlog",
	"verify", "manifest",
}

// useScenario makes the recorded traffic of a scenario file the workload.
func (o *workload) useScenario(file string) error {
	s, err := scenario.Read(file)
	if err == nil && len(s.Traffic) == 0 {
		err = fmt.Errorf("%s has no recorded traffic; kbench compare runs other scenarios", file)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	if commands := s.Commands(); len(commands) > 1 || len(commands[0]) > 1 {
		o.common.warnings = append(o.common.warnings, "not honoured: only kbench compare runs the commands of "+file+" with their flags")
	}
	o.replay.file = file
	for _, line := range s.Traffic.Args() {
		err = cmp.Or(err, o.common.flags.Set(scenario.TrafficFlag, line))
	}
	return err
}

// validateTraffic reads the recorded traffic, if there is any, and lets it decide the topics.
func (o *workload) validateTraffic(c *check) {
	r, f := &o.replay, o.common.flags
	if len(r.lines) == 0 {
		c.refuse(f, "it needs a scenario with recorded traffic", "scale", "scale-producers")
		return
	}
	c.refuse(f, "the recorded traffic decides that; edit its file", decidedByTraffic...)
	c.rule(!o.common.raw(), "recorded traffic needs --driver real")
	var err error
	r.traffic, err = traffic.ParseArgs(r.lines)
	c.rule(err == nil, "%v", err)
	rate := r.scale * r.traffic.Totals().Rate
	c.rule(r.scale > 0 && rate <= maxRate, "--scale must be positive, and give at most %g records a second", maxRate)
	c.rule(r.producers > 0, "--scale-producers must be positive")
	for i, t := range r.traffic {
		set := topicSet{scenario.TopicNames(fmt.Sprint(o.common.topic, "-", i), t.Count), t.Partitions, cmp.Or(t.Replicas, -1), t.Config, true}
		set.config["max.message.bytes"] = strconv.Itoa(t.MaxMessageBytes())
		maps.Copy(set.config, o.common.topicConfig)
		if f.Changed("replication-factor") {
			set.replicas, set.atMost = o.common.replication, false
		}
		o.common.sets = append(o.common.sets, set)
	}
}

// load returns the traffic to generate, with no more clients than one process runs.
func (o *replayOptions) load(r *report.Result) traffic.Traffic {
	sum := o.traffic.Totals()
	producers, members := min(o.producers, maxWorkers/float64(sum.Producers)), min(1, maxConsumers/float64(sum.Members))
	if producers < o.producers || members < 1 {
		r.Warn("fewer clients: one process runs about %d producers and %d consumers; --hosts adds more", maxWorkers, maxConsumers)
	}
	scaled := o.traffic.Scaled(o.scale, producers, members)
	var cut []string
	for _, t := range scaled {
		if slices.ContainsFunc(t.Producers, load.CutsTransactions) {
			cut = append(cut, t.Name)
		}
	}
	if len(cut) > 0 {
		r.Warn("shorter transactions: those of %s end after %v, so they have fewer records than in the file, and there are more commits",
			strings.Join(cut, ", "), load.MaxTransactionTime)
	}
	return scaled
}

// replayedSet is a set of topics with its clients.
type replayedSet struct {
	*traffic.Topics
	first   int // the index of its first topic in the target
	replays []*load.Replay
}

// measureTraffic is measure for recorded traffic.
func (o *workload) measureTraffic(s *session, po *load.ProduceOptions, co *load.ConsumeOptions, run uint64) error {
	all, first := o.replay.load(s.result), 0
	var sets []*replayedSet
	for _, t := range all {
		sets, first = append(sets, &replayedSet{Topics: t, first: first}), first+t.Count
	}
	sum := all.Totals()
	s.result.Workload = fmt.Sprintf("recorded traffic: %d producer(s) send %s records (%s) a second to %d topic(s), which %d group(s) read",
		sum.Producers, humanize.Commaf(math.Round(sum.Rate*100)/100), humanize.BytesN(uint64(sum.Bytes), 3), sum.Topics, sum.Groups)
	producers, err := s.prepareReplay(sets, po)
	if err != nil {
		return err
	}
	var arrived atomic.Int64
	co.Visit = func(worker int, _ int32, _ int64, value []byte, now int64) error {
		if due := load.ReplayTime(value); due >= s.window.Start && due <= now {
			s.consumed.Done(worker, due, due, now, 1, int64(len(value)))
		} else {
			s.consumed.Count(now, 1, int64(len(value)))
		}
		arrived.Add(1)
		return nil
	}
	consumers, err := s.prepareReplayGroups(sets, co, run)
	defer consumers.close()
	if err != nil {
		return err
	}
	w, err := s.newWindow(o.common.warmUp, o.common.duration)
	if err != nil {
		return err
	}
	s.produced = load.NewMeter(w, producers.workers)
	if sum.Groups > 0 {
		s.consumed = load.NewMeter(w, consumers.workers)
	}
	err = o.produceAndConsume(s, w, &producers, &consumers, sum.Rate, sum.Consumed, func() (lag int64) {
		for _, set := range sets {
			for _, r := range set.replays {
				lag += r.Acknowledged.Load() * int64(len(set.Groups))
			}
		}
		return lag - arrived.Load()
	})
	for _, set := range sets {
		s.result.Replay = append(s.result.Replay, set.replayed()...)
	}
	return err
}

// prepareReplay sets up the producers. They connect when they run.
func (s *session) prepareReplay(sets []*replayedSet, template *load.ProduceOptions) (f fleet, _ error) {
	for i, set := range sets {
		for j, p := range set.Producers {
			o := *template
			o.Incidents, o.TransactionalID = s.incidents, fmt.Sprint(template.TransactionalID, "-", i, "-", j)
			r, err := load.NewReplay(&o, set.Topics, p, s.target.topics[set.first:][:set.Count])
			if err != nil {
				return f, err
			}
			set.replays, f.workers = append(set.replays, r), max(f.workers, p.Count)
			f.topics = append(f.topics, clients{run: func(ctx context.Context, m *load.Meter) error { return r.Run(ctx, &o, m) }})
		}
	}
	return f, nil
}

// prepareReplayGroups forms the groups at the ends of their topics. The caller closes the result, also after an error.
func (s *session) prepareReplayGroups(sets []*replayedSet, template *load.ConsumeOptions, run uint64) (f fleet, _ error) {
	t := s.target
	ends, err := t.ends(s.cmd.Context())
	if err != nil {
		return f, err
	}
	var groups []*load.ConsumeOptions
	first := len(t.groups)
	for _, set := range sets {
		for _, members := range set.Groups {
			o := *template
			o.Topic, o.Leaders, o.From, o.Others = t.topics[set.first], t.leaders[set.first], ends[set.first], map[string]map[int32]int64{}
			for i := set.first + 1; i < set.first+set.Count; i++ {
				o.Others[t.topics[i]] = ends[i]
			}
			o.Consumers, o.ReadCommitted = min(members, set.AllPartitions()), set.Transactional()
			o.AtEnd, o.VisitorCounts, o.Incidents = load.AtEndWait, true, s.incidents
			groups, t.groups = append(groups, &o), append(t.groups, s.groupName(run, len(groups)))
		}
	}
	join := func(ctx context.Context, i int) (clients, error) {
		return joinGroups(ctx, groups[i], t.groups[first+i:][:1])
	}
	err = t.watchForOutage(s.cmd.Context(), nil, func(ctx context.Context) error { return f.prepare(ctx, len(groups), join) })
	return f, err
}

func (set *replayedSet) replayed() (lines []report.Replayed) {
	for i, r := range set.replays {
		p, name := set.Producers[i], set.Name
		if len(set.replays) > 1 {
			name = fmt.Sprint(name, ", producers ", i+1)
		}
		lines = append(lines, report.Replayed{
			Name: name, File: report.Shape{Rate: p.Rate, Size: p.Size.Mean(), Batch: p.Batch.Mean(), Ratio: p.Ratio},
			Records: r.Records.Load(), Batches: r.Batches.Load(), Plain: r.Plain.Load(), Packed: r.Packed.Load(),
			Generated: r.GeneratedRecords.Load(), ValueBytes: r.GeneratedBytes.Load(),
		})
	}
	return lines
}
