package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/dustin/go-humanize"

	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/scenario"
	"kserver/cmd/kbench/traffic"
)

// minSegmentBytes applies to all clusters, so that they get the same topics.
const minSegmentBytes = 1 << 20

const scaleUsage = "multiply the rates of recorded traffic by this factor"

// decidedByTraffic are the flags of a workload whose values recorded traffic has for each topic.
var decidedByTraffic = []string{
	"topics", "partitions", "events", "payload-file", "record-size", "random", "batch-size", "batch-records", "acks", "codec", "idempotence",
	"producers", "connections", "rate", "keys", "key-distribution", "in-flight", "linger", "round-robin", "consumers", "groups", "backlog",
	"verify", "manifest",
}

// useScenario makes the recorded traffic of a scenario file the workload.
func (o *loadOptions) useScenario(file string) error {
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
	o.file, o.common.warnings = file, append(o.common.warnings, s.Gaps()...)
	if !o.common.flags.Changed("duration") {
		o.common.Duration = s.Traffic.WholePeriods(o.common.Duration)
	}
	for _, line := range s.Traffic.Args() {
		err = cmp.Or(err, o.common.flags.Set(scenario.TrafficFlag, line))
	}
	return err
}

// validateTraffic reads the recorded traffic, if there is any, and lets it decide the topics.
func (o *loadOptions) validateTraffic(c *check) {
	w, f := &o.common.Workload, o.common.flags
	if len(o.lines) == 0 {
		c.refuse(f, "it needs a scenario with recorded traffic", "scale", "scale-producers")
		return
	}
	c.refuse(f, "the recorded traffic decides that; edit its file", decidedByTraffic...)
	c.rule(!w.raw(), "recorded traffic needs --driver real")
	var err error
	w.Traffic, err = traffic.ParseArgs(o.lines)
	c.rule(err == nil, "%v", err)
	rate := w.Scale * w.Traffic.Totals().Rate
	c.rule(w.Scale > 0 && rate <= traffic.MaxRate, "--scale must be positive, and give at most %g records a second", traffic.MaxRate)
	c.rule(w.ScaleProducers > 0 && w.ScaleProducers <= traffic.MaxClients,
		"--scale-producers must be positive, and at most %d", traffic.MaxClients)
	w.ExactPartitions, w.ExactReplicas = true, f.Changed("replication-factor")
	for _, t := range w.Traffic {
		t.Config["max.message.bytes"] = strconv.Itoa(t.MaxMessageBytes())
		if bytes, err := strconv.Atoi(t.Config["segment.bytes"]); err == nil && bytes < minSegmentBytes {
			t.Config["segment.bytes"] = strconv.Itoa(minSegmentBytes)
			o.common.warnings = append(o.common.warnings, "larger segments: those of "+t.Name+" have 1 MiB, the least that Kafka 4 accepts")
		}
		maps.Copy(t.Config, w.TopicConfig)
		if w.ExactReplicas {
			t.Replicas = w.Replication
		}
	}
}

// replay runs recorded traffic, with no more clients than one process runs.
func (s *session) replay(po load.ProduceOptions, run uint64) error {
	sum := s.o.Traffic.Totals()
	clients, members := min(s.o.ScaleProducers, maxWorkers/float64(sum.Producers)), min(1, maxConsumers/float64(sum.Members))
	if clients < s.o.ScaleProducers || members < 1 {
		s.result.Warn("fewer clients: one process runs about %d producers and %d consumers; --hosts adds more", maxWorkers, maxConsumers)
	}
	all := s.o.Traffic.Scaled(s.o.Scale, clients, members)
	sum = all.Totals()
	s.result.Workload = fmt.Sprintf("recorded traffic: %d producer(s) send %s records (%s) a second to %d topic(s), which %d group(s) read",
		sum.Producers, humanize.Commaf(math.Round(sum.Rate*100)/100), humanize.BytesN(uint64(sum.Bytes), 3), sum.Topics, sum.Groups)
	lines, producers, err := s.prepareReplay(all, po)
	defer producers.close()
	if err != nil {
		return err
	}
	var arrived atomic.Int64
	consumers, err := s.prepareReplayGroups(all, run, &arrived)
	defer consumers.close()
	if err != nil {
		return err
	}
	w, err := s.newWindow(s.o.WarmUp)
	if err != nil {
		return err
	}
	s.produced = load.NewMeter(w, producers.workers)
	if sum.Groups > 0 {
		s.consumed = load.NewMeter(w, consumers.workers)
	}
	err = s.produceAndConsume(w, &producers, &consumers, sum.Rate, sum.Consumed, func() (lag int64) {
		for _, l := range lines {
			for _, g := range l.Set.Groups {
				if g.Percent == 100 {
					lag += l.Acknowledged.Load()
				}
			}
		}
		return lag - arrived.Load()
	})
	for _, l := range lines {
		s.result.Replay = append(s.result.Replay, l.Sent)
	}
	return err
}

// prepareReplay connects the producers. The caller closes the fleet, also after an error.
func (s *session) prepareReplay(all traffic.Traffic, template load.ProduceOptions) (lines []*load.ReplayLine, f fleet, _ error) {
	var shared [][]*load.ReplayLine // the lines of the same producers
	var unanswered []string         // the topics that have producers with acks=0
	t, first := s.target, 0
	for _, set := range all {
		if slices.ContainsFunc(set.Producers, func(p *traffic.Producers) bool { return p.Acks == "0" }) {
			unanswered = append(unanswered, t.topics[first:][:set.Count]...)
		}
		for i, p := range set.Producers {
			l := &load.ReplayLine{Set: set, Producers: p, Topics: t.topics[first:][:set.Count], Leaders: t.leaders[first:][:set.Count]}
			l.Sent = report.Replayed{Name: set.Name, File: report.Shape{Rate: p.Rate, Size: p.Size.Mean(), Batch: p.Batch.Mean(), Ratio: p.Ratio}}
			if len(set.Producers) > 1 {
				l.Sent.Name = fmt.Sprint(set.Name, ", producers ", i+1)
			}
			if p.Transaction > 0 {
				l.Sent.File.Commits = p.Rate / p.Transaction
			}
			at := slices.IndexFunc(shared, func(other []*load.ReplayLine) bool { return p.Name != "" && other[0].Producers.Name == p.Name })
			if at < 0 {
				at, shared = len(shared), append(shared, nil)
			}
			lines, shared[at] = append(lines, l), append(shared[at], l)
		}
		first += set.Count
	}
	err := f.prepare(s.ctx, len(shared), func(ctx context.Context, i int) (clients, error) {
		o := template
		o.TransactionalID, o.FindLeaders = fmt.Sprint(template.TransactionalID, "-", i), t.findLeaders
		r, err := load.PrepareReplay(ctx, o, shared[i], i, t.endpoint.Features["transaction.version"] >= 2)
		return clients{len(r), r.Run, r.Close}, err
	})
	if err != nil || unanswered == nil {
		return lines, f, err
	}
	return lines, f, s.expectStored(unanswered, func() (sent int64) {
		for _, l := range lines {
			if slices.Contains(unanswered, l.Topics[0]) {
				sent += l.Acknowledged.Load()
			}
		}
		return sent
	})
}

// replayedGroup is a consumer group with all its topics.
type replayedGroup struct {
	traffic.Group
	topics        []int // indexes in the target
	partitions    int
	transactional bool
	rate          float64 // at which it reads
	read          atomic.Int64
}

// prepareReplayGroups forms the groups at the ends of their topics. arrived counts the records of those that are to keep up.
// The caller closes the result, also after an error.
func (s *session) prepareReplayGroups(all traffic.Traffic, run uint64, arrived *atomic.Int64) (f fleet, _ error) {
	var groups []*replayedGroup
	t, first := s.target, 0
	ends, err := t.ends(s.ctx)
	if err != nil {
		return f, err
	}
	for _, set := range all {
		for _, g := range set.Groups {
			at := slices.IndexFunc(groups, func(other *replayedGroup) bool { return g.Name != "" && other.Name == g.Name })
			if at < 0 {
				at, groups = len(groups), append(groups, &replayedGroup{Group: g})
			}
			own := groups[at]
			own.rate += traffic.Traffic{set}.Totals().Rate * g.Percent / 100
			own.partitions, own.transactional = own.partitions+set.AllPartitions(), own.transactional || set.Transactional()
			for i := range set.Count {
				own.topics = append(own.topics, first+i)
			}
		}
		first += set.Count
	}
	names := s.newGroups(run, len(groups))
	join := func(ctx context.Context, i int) (clients, error) {
		g := groups[i]
		widest := slices.MaxFunc(g.topics, func(a, b int) int { return len(ends[a]) - len(ends[b]) })
		o := s.consumersOf(widest, s.o.Consume, ends[widest], nil)
		o.Consumers, o.ReadCommitted, o.Others = min(g.Members, g.partitions), g.transactional, map[string]map[int32]int64{}
		for _, topic := range g.topics {
			o.Others[t.topics[topic]] = ends[topic]
		}
		delete(o.Others, o.Topic)
		o.Visit = func(worker int, _ int32, _ int64, value []byte, now int64) error {
			due := load.ReplayTime(value)
			if g.Percent < 100 { // its latency would say nothing about the cluster
				turn := min(float64(g.read.Add(1))/g.rate*1e9, float64(s.window.End-s.window.Start))
				_ = pace.SleepUntil(s.ctx, s.window.Start+int64(turn)) // the consumer notices an interruption
				due, now = 0, pace.Now()
			} else {
				arrived.Add(1)
			}
			if due >= s.window.Start && due <= now {
				s.consumed.Done(worker, due, due, now, 1, int64(len(value)))
			} else {
				s.consumed.Count(now, 1, int64(len(value)))
			}
			return nil
		}
		return joinGroups(ctx, o, names[i:][:1])
	}
	err = t.watchForOutage(s.ctx, nil, func(ctx context.Context) error { return f.prepare(ctx, len(groups), join) })
	return f, err
}
