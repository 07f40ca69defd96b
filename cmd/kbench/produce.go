package main

import (
	"context"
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
		RunE: func(cmd *cobra.Command, _ []string) error {
			var c check
			common.validate(&c)
			produce.build(&c, common, common.Verify || common.Manifest != "")
			return common.once(cmd, c)
		},
	}
	common.register(cmd.Flags())
	produce.register(cmd.Flags(), common, produceLinger, produceBatch)
	cmd.Flags().IntVar(&produce.TransactionRecords, "transaction-records", 0, "real driver: records per transaction; 0 disables transactions")
	return cmd
}

// readBack verifies all records after the offsets in before. It also does so after an interruption, because acknowledged records must
// still be present.
func (s *session) readBack(manifest *integrity.Manifest, before map[int32]int64) error {
	// The first Ctrl-C ended the load, a second one ends the process.
	ctx := context.WithoutCancel(s.ctx)
	ends, err := s.target.ends(ctx)
	if err != nil {
		return err
	}
	lo, checker := s.consumersOf(0, defaultConsumer().build(new(check)), before, ends[0]), integrity.NewChecker(manifest.Run)
	checker.Transactions = s.o.Produce.TransactionRecords > 0
	arrivals := load.NewArrivals(manifest.Run, nil, checker)
	lo.ReadCommitted, lo.Visit = checker.Transactions, arrivals.Visit
	if err := load.ConsumeReal(ctx, lo, load.NewMeter(load.NewWindow(0, verifyTimeout), lo.Consumers)); err != nil {
		return fmt.Errorf("read back: %w", err)
	}
	s.result.Integrity = new(arrivals.Report(manifest))
	return nil
}

// verifyTimeout bounds the reading back.
const verifyTimeout = 10 * time.Minute
