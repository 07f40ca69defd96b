package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"kserver/cmd/kbench/integrity"
	"kserver/cmd/kbench/internal/load"
)

// produceLinger and produceBatch are the defaults of Kafka's own producer.
const (
	produceLinger = 5 * time.Millisecond
	produceBatch  = 16 << 10
)

// unlimited is the duration of a run that ends only when all records are read.
const unlimited = 24 * time.Hour

func newProduceCommand() *cobra.Command {
	common, produce := new(commonOptions), new(produceOptions)
	cmd := &cobra.Command{
		Use:   "produce",
		Short: "Produce at a rate or as fast as possible",
		Long: `Produce at a fixed rate or as fast as possible, and report throughput, latency and resource usage.

With --rate, each record has a scheduled send time, and its latency counts from then (no coordinated omission).
Without --rate, latency includes the time in the client's buffer; --in-flight limits that time (closed loop).
With --events or --payload-file, records are JSON log events or the lines of a file. Sizes and rates count bytes before compression.
With --transaction-records, producers use transactions, and their rate and latency are also reported.
With --verify, all records are read back and verified. With --manifest, a later "kbench consume --verify" can do that.`,
		Example: `  kbench produce -b 127.0.0.1:9092 -t load -p 6 -s 1KiB -r 50MB/s -d 30s --broker-pid $(pgrep kserver)
  kbench produce -t load -p 6 --driver raw --batch-size 64KiB --producers 2 --limits --json result.json
  kbench produce -t load -p 6 --events --codec zstd --keys 10000 --key-distribution zipf --report load.html
  kbench produce -t load -p 6 --producers 8 --transaction-records 10
  kbench produce -t check -p 3 --verify`,
		Args: usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return runProduce(cmd, common, produce) },
	}
	common.register(cmd.Flags())
	produce.register(cmd.Flags(), common, produceLinger, produceBatch)
	cmd.Flags().IntVar(&produce.transaction, "transaction-records", 0, "real driver: records per transaction; 0 disables transactions")
	return cmd
}

func runProduce(cmd *cobra.Command, common *commonOptions, produce *produceOptions) error {
	var c check
	common.validate(&c)
	run := newRun()
	stamp := common.verify || common.manifest != ""
	o := produce.build(&c, common, stamp, run)
	if err := c.err(); err != nil {
		return err
	}
	if len(common.remote.hosts) > 0 {
		return runOnHosts(cmd, common, nil)
	}
	produce.warnOfIgnoredFlags(common, o)
	s, err := begin(cmd, common)
	if err != nil {
		return err
	}
	defer s.target.close()
	s.result.Workload = produce.describe(o)
	before, err := s.target.ends(cmd.Context())
	if err != nil {
		return err
	}
	if stamp {
		o.Ledger = integrity.NewLedger()
	}
	producers, err := s.prepareProducers(o)
	defer producers.close()
	if err != nil {
		return err
	}
	w, err := s.newWindow(common.warmUp, common.duration)
	if err != nil {
		return err
	}
	s.produced = load.NewMeter(w, producers.workers)
	if o.TransactionRecords > 0 {
		o.Transactions = load.NewMeter(w, producers.workers)
	}
	err = s.measure(w, liveState("produce", s.produced), func(ctx context.Context) error { return producers.run(ctx, s.produced) })
	s.result.Produce = s.flow(s.produced, o.Rate)
	if o.Transactions != nil {
		s.result.Transactions = s.transactions(o.Transactions)
	}
	if stamp {
		err = errors.Join(err, s.checkProduced(o, run, before[0], common.verify && !errors.Is(err, errOutage)))
	}
	return s.finish(err)
}

// checkProduced writes the manifest and, with verify, reads and verifies all records after the
// offsets in before. It also does so after an interruption, because acknowledged records must still
// be present.
func (s *session) checkProduced(o *load.ProduceOptions, run uint64, before map[int32]int64, verify bool) error {
	manifest, err := o.Ledger.Manifest(o.Topic, run)
	if err != nil {
		return err
	}
	if err := s.writeManifest(manifest); err != nil || !verify {
		return err
	}
	// The first Ctrl-C ended the load, a second one ends the process.
	ctx := context.WithoutCancel(s.cmd.Context())
	ends, err := s.target.ends(ctx)
	if err != nil {
		return err
	}
	var c check
	lo := defaultConsumer().build(&c, s.o)
	if err := c.err(); err != nil {
		return err
	}
	checker := integrity.NewChecker(run)
	lo.ReadCommitted, checker.Transactions = o.TransactionRecords > 0, o.TransactionRecords > 0
	arrivals := load.NewArrivals(run, nil, checker)
	lo.Leaders, lo.From, lo.To, lo.Visit = s.target.leaders[0], before, ends[0], arrivals.Visit
	if err := load.ConsumeReal(ctx, lo, load.NewMeter(load.NewWindow(0, verifyTimeout), lo.Consumers)); err != nil {
		return fmt.Errorf("read back: %w", err)
	}
	r := arrivals.Report(manifest)
	s.result.Integrity = &r
	return nil
}

// verifyTimeout bounds the reading back.
const verifyTimeout = 10 * time.Minute
