package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cmd/kbench/integrity"
	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/internal/report"
)

const (
	// The records to compact fill one segment. The broker replaces it in one step, which a client
	// can see. A final record that is newer by more than compactSegmentAge rolls that segment.
	compactSegmentBytes = 1 << 30
	compactSegmentAge   = time.Hour
	// compactRecordOverhead is an upper bound of a record's size without its value.
	compactRecordOverhead = 32
	compactBatchBytes     = 64 << 10
	// compactPoll is the interval between checks of the partition's size, and so the resolution of the result.
	compactPoll = 20 * time.Millisecond
)

// compactOptions holds the options of kbench compact.
type compactOptions struct {
	records, keys int
	recordSize    bytesFlag
}

func newCompactCommand() *cobra.Command {
	common, o := new(commonOptions), &compactOptions{recordSize: 100}
	cmd := &cobra.Command{
		Use:   "compact",
		Short: "Measure how fast a broker compacts a log",
		Long: `Measure how fast a broker compacts a log.

The command fills one segment of a temporary topic with uncompressed records that have random keys, and pauses for --warm-up.
It then sets cleanup.policy=compact, and measures the time until the partition shrinks, waiting at most --duration. Finally
it checks that one record per key is left. The time includes the wait for the broker's cleaner to wake up, so run the
broker with a small log.cleaner.backoff.ms.`,
		Example: `  kbench compact --records 6000000 --keys 500000 -d 1m --broker-pid $(pgrep kserver)`,
		Args:    usageArgs(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return runCompact(cmd, common, o) },
	}
	f := cmd.Flags()
	common.register(f)
	for _, name := range []string{"driver", "verify", "manifest", "partitions", "temporary-topic", "start-at"} {
		f.Lookup(name).Hidden = true
	}
	f.IntVar(&o.records, "records", 1_000_000, "number of records")
	f.IntVar(&o.keys, "keys", 100_000, "number of keys to choose from")
	f.VarP(&o.recordSize, "record-size", "s", "size of a record value")
	return cmd
}

func runCompact(cmd *cobra.Command, common *commonOptions, o *compactOptions) error {
	var c check
	common.Temporary = true
	common.validate(&c)
	c.refuse(cmd.Flags(), "this command runs on one host", "hosts")
	c.rule(o.keys >= 1 && o.keys <= o.records/2, "--keys must be at least 1, and at most half of --records")
	c.rule(o.recordSize >= 1 && o.recordSize <= compactBatchBytes/2, "--record-size must be 1 to %d", compactBatchBytes/2)
	c.rule(o.records <= compactSegmentBytes/(int(o.recordSize)+compactRecordOverhead), "--records of this size must fit into 1 GiB")
	c.rule(common.Partitions == 1, "--partitions must be 1")
	c.rule(!common.Verify && common.Manifest == "", "--verify and --manifest do not apply: compact always counts the remaining records")
	c.refuse(common.flags, "only produce, consume and e2e can be merged", "start-at")
	if err := c.err(); err != nil {
		return err
	}
	config := map[string]string{
		"cleanup.policy": "delete", "segment.bytes": strconv.Itoa(compactSegmentBytes), "segment.ms": fmt.Sprint(compactSegmentAge.Milliseconds()),
	}
	maps.Copy(config, common.TopicConfig)
	common.TopicConfig = config
	s, err := begin(cmd.Context(), common)
	if err != nil {
		return err
	}
	defer s.target.close()
	r, err := o.fill(cmd.Context(), common)
	if err != nil {
		return fmt.Errorf("fill topic %s: %w", common.Topic, err)
	}
	if pace.Sleep(cmd.Context(), common.WarmUp) != nil {
		return errInterrupted
	}
	if err := s.compact(r); err != nil {
		return err
	}
	s.result.Compaction = r
	return common.conclude(cmd, s.finish(s.checkCompacted(r)))
}

// fill produces the records and rolls their segment. The result has no times yet.
func (o *compactOptions) fill(ctx context.Context, common *commonOptions) (*report.Compaction, error) {
	client, err := common.via.NewClient(common.Bootstrap, common.ClientID,
		kgo.DefaultProduceTopic(common.Topic), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(compactBatchBytes))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	answered := func(_ *kgo.Record, err error) {
		if err != nil {
			fail(err)
		}
	}
	r := &report.Compaction{Records: int64(o.records)}
	rng, used := rand.New(rand.NewPCG(defaultSeed, 0)), make([]bool, o.keys)
	value := load.NewPayload(int(o.recordSize), 0, false, 1).Value(nil, integrity.Stamp{})
	old := time.Now().Add(-2 * compactSegmentAge)
	for i := 0; i < o.records && ctx.Err() == nil; i++ {
		n := rng.IntN(o.keys)
		if !used[n] {
			used[n] = true
			r.Keys++
		}
		key := strconv.AppendInt(append(make([]byte, 0, 16), "key-"...), int64(n), 10)
		r.Bytes += int64(len(key) + len(value))
		client.Produce(ctx, &kgo.Record{Key: key, Value: value, Timestamp: old}, answered)
	}
	if err := client.Flush(ctx); err != nil || ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return r, client.ProduceSync(ctx, &kgo.Record{Key: []byte("end"), Value: value}).FirstErr()
}

// compact turns compaction on, waits until the partition has shrunk, and stores the time in r.
func (s *session) compact(r *report.Compaction) error {
	t := s.target
	before, err := t.partitionBytes(s.ctx)
	if err != nil {
		return err
	}
	w := load.NewWindow(0, s.o.Duration)
	err = s.measure(w, func(time.Duration) string { return clock(w) + "  compacting" }, func(ctx context.Context) error {
		altered, err := t.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}, t.topics[0])
		for _, a := range altered {
			err = errors.Join(err, a.Err)
		}
		if err != nil {
			return fmt.Errorf("set cleanup.policy of topic %s: %w", t.topics[0], err)
		}
		for pace.Now() < w.End {
			time.Sleep(compactPoll)
			if size, err := t.partitionBytes(ctx); err != nil || size < before {
				return err
			}
		}
		return fmt.Errorf("the log was not compacted within --duration %v", s.o.Duration)
	})
	if s.result.Interrupted {
		return errInterrupted
	}
	r.Seconds = seconds(s.end - w.From)
	r.BytesPerSecond = float64(r.Bytes) / r.Seconds
	return err
}

// checkCompacted reads the compacted segment, and returns an error unless it has as many records as there are keys.
func (s *session) checkCompacted(r *report.Compaction) error {
	o := s.consumersOf(0, defaultConsumer().build(new(check)), map[int32]int64{0: 0}, map[int32]int64{0: r.Records})
	m := load.NewMeter(load.NewWindow(0, verifyTimeout), o.Consumers)
	if err := load.ConsumeReal(s.ctx, o, m); err != nil {
		return fmt.Errorf("read back: %w", err)
	}
	if left := m.Counts().Records; left != r.Keys {
		return fmt.Errorf("the first pass of compaction left %d records for %d keys", left, r.Keys)
	}
	return nil
}

// partitionBytes returns the size of the largest replica of the topic's first partition.
func (t *target) partitionBytes(ctx context.Context) (int64, error) {
	var set kadm.TopicsSet
	set.Add(t.topics[0], 0)
	brokers, err := t.admin.DescribeAllLogDirs(ctx, set)
	if err != nil {
		return 0, fmt.Errorf("size of topic %s: %w", t.topics[0], err)
	}
	var size int64
	for _, dirs := range brokers {
		dirs.EachPartition(func(p kadm.DescribedLogDirPartition) { size = max(size, p.Size) })
	}
	if size == 0 {
		return 0, fmt.Errorf("no broker reports the size of topic %s", t.topics[0])
	}
	return size, nil
}
