package main

import (
	"context"
	"sync"

	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/report"
)

// clients are the producers or the consumers of one topic, after the setup that must not be measured.
type clients struct {
	workers int // that their meter needs
	run     func(context.Context, *load.Meter) error
	close   func() // may be nil
}

// fleet is the producers or the consumers of all topics. They share one meter.
type fleet struct {
	workers int
	topics  []clients
}

// prepare sets up the clients of n topics concurrently. The caller closes the fleet, also after an error.
func (f *fleet) prepare(ctx context.Context, n int, topic func(ctx context.Context, i int) (clients, error)) error {
	f.topics = make([]clients, n)
	err := load.RunAll(ctx, n, func(ctx context.Context, i int) (err error) {
		f.topics[i], err = topic(ctx, i)
		return err
	})
	for _, c := range f.topics {
		f.workers = max(f.workers, c.workers)
	}
	return err
}

func (f *fleet) run(ctx context.Context, m *load.Meter) error {
	return load.RunAll(ctx, len(f.topics), func(ctx context.Context, i int) error { return f.topics[i].run(ctx, m) })
}

func (f *fleet) close() {
	var wg sync.WaitGroup
	for _, c := range f.topics {
		if c.close != nil {
			wg.Go(c.close)
		}
	}
	wg.Wait()
}

// prepareProducers sets up producers with these options for each topic, and describes them in the result.
func (s *session) prepareProducers(template *load.ProduceOptions) (f fleet, _ error) {
	s.result.Producer = &report.Producer{
		Driver: s.o.Driver, Acks: template.Acks, Idempotent: template.Idempotent, BatchBytes: template.BatchBytes, Codec: template.Codec.String(),
	}
	if !s.o.raw() {
		s.result.Producer.Linger = template.Linger
	} else if template.BatchRecords > 0 {
		s.result.Producer.BatchBytes = template.BatchRecords * template.RecordSize
	}
	t := s.target
	if template.Acks == 0 {
		if err := s.expectStored(t.topics, func() int64 { return s.produced.Counts().AllRecords }); err != nil {
			return f, err
		}
	}
	err := f.prepare(s.ctx, len(t.topics), func(ctx context.Context, i int) (clients, error) {
		o := *template
		o.Topic, o.Leaders, o.TopicIndex, o.Topics = t.topics[i], t.leaders[i], i, len(t.topics)
		if !s.o.raw() {
			return clients{o.Producers, func(ctx context.Context, m *load.Meter) error {
				o.Transactions = template.Transactions // the meters are made after this setup
				return load.ProduceReal(ctx, &o, m)
			}, nil}, nil
		}
		ps, err := load.PrepareRaw(ctx, &o)
		return clients{len(ps), ps.Run, ps.Close}, err
	})
	return f, err
}

// consumersOf completes the options of consumers for the ith topic, between these offsets.
func (s *session) consumersOf(i int, o load.ConsumeOptions, from, to map[int32]int64) *load.ConsumeOptions {
	o.Via, o.Brokers, o.ClientID, o.Incidents = s.o.via, s.o.Bootstrap, s.o.ClientID, s.incidents
	o.Topic, o.Leaders, o.From, o.To = s.target.topics[i], s.target.leaders[i], from, to
	return &o
}

// plainConsumers returns consumers that are in no group.
func (s *session) plainConsumers(o *load.ConsumeOptions) clients {
	workers, consume := o.Consumers, load.ConsumeReal
	if s.o.raw() {
		workers, consume = load.RawConsumeLanes(o), load.ConsumeRaw
	}
	return clients{workers, func(ctx context.Context, m *load.Meter) error { return consume(ctx, o, m) }, nil}
}

// joinGroups returns consumers that form a group under each name.
func joinGroups(ctx context.Context, o *load.ConsumeOptions, names []string) (clients, error) {
	g, err := load.JoinGroups(ctx, o, names)
	if err != nil {
		return clients{}, err
	}
	return clients{len(names) * o.Consumers, g.Run, g.Close}, nil
}
