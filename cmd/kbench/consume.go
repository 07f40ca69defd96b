package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"kserver/cmd/kbench/integrity"
	"kserver/cmd/kbench/internal/load"
)

func newConsumeCommand() *cobra.Command {
	common, consume := new(commonOptions), new(consumeOptions)
	var atEnd string
	var fanOut bool
	var pipeline int
	cmd := &cobra.Command{
		Use:   "consume",
		Short: "Consume a topic from its beginning",
		Long: `Consume a topic from its beginning, and report throughput, fetch latency and resource usage.

--at-end selects what happens after the records that existed at the start have been read: rewind starts over until the
time is up (so later passes read from the page cache), stop ends the run, and wait waits for new records. With stop, the
defaults are no time limit and no warm-up.
With --verify, every record is read once and verified. Missing records at the end of a partition are detected only with
--manifest.
With --share, the consumers form a share group (KIP-932) and accept every record. They stop at the end of the topic, or after
--duration. The measurement begins when all have their partitions, which takes up to two of the broker's heartbeat intervals.`,
		Example: `  kbench consume -t load --driver raw --consumers 2 -d 10s --limits
  kbench consume -t check --verify --manifest acked.json
  kbench consume -t load --share --consumers 4`,
		Args: usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var c check
			common.validate(&c)
			common.Consume = consume.build(&c)
			o := &common.Consume
			o.AtEnd, o.FanOut, o.Pipeline = load.AtEnd(atEnd), fanOut, pipeline
			c.rule(o.AtEnd == load.AtEndStop || o.AtEnd == load.AtEndWait || o.AtEnd == load.AtEndRewind, "--at-end must be stop, wait or rewind")
			c.rule(pipeline >= 1 && pipeline <= maxPipeline, "--pipeline must be 1 to %d", maxPipeline)
			c.rule(!common.Verify || !cmd.Flags().Changed("at-end") || o.AtEnd == load.AtEndStop, "--verify needs --at-end stop")
			c.rule(!common.Verify || !fanOut, "--verify cannot be combined with --fan-out")
			c.rule(common.Verify || common.Manifest == "", "--manifest needs --verify")
			if common.Share {
				c.rule(!common.raw(), "--share needs --driver real")
				c.refuse(cmd.Flags(), "a share group reads each record once, in any order", "at-end", "fan-out", "verify")
				o.AtEnd = load.AtEndStop
			}
			if !common.raw() {
				common.ignore("the real driver has one fetch in flight to each broker", "pipeline")
			}
			if common.Verify {
				o.AtEnd = load.AtEndStop
			}
			if o.AtEnd != load.AtEndWait && !cmd.Flags().Changed("partitions") {
				common.Partitions = 0 // a new topic would have nothing to read
			}
			if o.AtEnd == load.AtEndStop && !common.Share && (!cmd.Flags().Changed("duration") || common.Verify) {
				common.Duration = unlimited
			}
			if o.AtEnd == load.AtEndStop && !cmd.Flags().Changed("warm-up") {
				common.WarmUp = 0
			}
			return common.once(cmd, c)
		},
	}
	common.register(cmd.Flags())
	consume.register(cmd.Flags())
	cmd.Flags().StringVar(&atEnd, "at-end", string(load.AtEndRewind), "action at the end of the topic: rewind, stop or wait")
	cmd.Flags().BoolVar(&fanOut, "fan-out", false, "every consumer reads all partitions")
	cmd.Flags().BoolVar(&common.Share, "share", false, "real driver: the consumers form a share group")
	cmd.Flags().IntVar(&pipeline, "pipeline", 1, "raw driver: fetches in flight per connection, over separate partitions")
	return cmd
}

// consume runs a workload without producers.
func (s *session) consume() error {
	manifest, err := s.o.readManifest()
	if err != nil {
		return err
	}
	starts, err := s.target.offsets(s.ctx, s.target.admin.ListStartOffsets)
	if err != nil {
		return err
	}
	ends, err := s.target.ends(s.ctx)
	if err != nil {
		return err
	}
	o := s.consumersOf(0, s.o.Consume, starts[0], ends[0])
	s.result.Workload = fmt.Sprintf("%s; at its end they %s", describeConsumers(o, 0), o.AtEnd)
	var arrivals *load.Arrivals
	if s.o.Verify {
		if o.Consumers > len(o.Leaders) {
			return fmt.Errorf("%w: --verify with %d consumers needs as many partitions, but the topic has only %d",
				errUsage, o.Consumers, len(o.Leaders))
		}
		run := cmp.Or(manifest, new(integrity.Manifest)).Run
		arrivals = load.NewArrivals(run, nil, integrity.NewChecker(run))
		o.Visit = arrivals.Visit
	}
	consumers := s.plainConsumers(o)
	if s.o.Share {
		s.result.Workload = "a share group of " + s.result.Workload
		if consumers, err = s.joinShareGroup(o); err != nil {
			return err
		}
		defer consumers.close()
	}
	w, err := s.newWindow(s.o.WarmUp)
	if err != nil {
		return err
	}
	m := load.NewMeter(w, consumers.workers)
	s.consumed = m
	err = s.measure(w, liveState("consume", m), func(ctx context.Context) error { return consumers.run(ctx, m) })
	if last := m.Counts().Last; o.AtEnd == load.AtEndStop && last > 0 {
		s.end = min(s.end, last)
	}
	s.result.Consume = s.flow(m, 0)
	if arrivals != nil && !s.result.Interrupted && err == nil {
		r := arrivals.Report(manifest)
		s.result.Integrity = &r
		if r.Records == 0 && r.Acked == 0 {
			err = errors.Join(err, errors.New("--verify found no record with a stamp"))
		}
	}
	return err
}

// readManifest returns nil without a Manifest.
func (w *Workload) readManifest() (*integrity.Manifest, error) {
	if w.Manifest == "" {
		return nil, nil
	}
	f, err := os.Open(w.Manifest)
	if err != nil {
		return nil, fmt.Errorf("--manifest: %w", err)
	}
	defer f.Close()
	m, err := integrity.ReadManifest(f)
	if err != nil {
		return nil, fmt.Errorf("--manifest %s: %w", w.Manifest, err)
	}
	if m.Topic != w.Topic {
		return nil, fmt.Errorf("%w: --manifest is for topic %s, not %s", errUsage, m.Topic, w.Topic)
	}
	return m, nil
}
