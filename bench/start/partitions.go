package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"kserver/bench/internal/launch"
)

// partitionsOptions holds the options of the partitions command.
type partitionsOptions struct {
	launch.Options
	partitions, segments, segmentBatches, batchBytes int
	connections, hot                                 int
	load, settle, fill                               time.Duration
	dirty                                            int64
	data                                             string
	maxRestart                                       time.Duration
	maxBytes                                         int64
}

const partitionsHelp = `Measure the restart of a broker with many partitions, after a clean shutdown and after kill -9 under load.

Every partition is filled with segments of real records, so a startup that reads them is slower. Times count from exec to
the first Metadata response, and to the first acknowledged and the first fetched record. The last two are measured both
for a partition that was being written at the kill and for an idle one. Memory and file descriptors are read immediately,
and again when the broker has finished its background work. The load continues meanwhile, and its latency is reported.`

func newPartitionsCommand() *cobra.Command {
	o := new(partitionsOptions)
	cmd := &cobra.Command{
		Use: "partitions", Short: "Measure a restart with many partitions, after a clean shutdown and after kill -9",
		Long: partitionsHelp,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.partitions < 2 || o.segments < 1 || o.segmentBatches < 1 || o.batchBytes < 200 || o.hot < 1 || o.hot >= o.partitions {
				return errors.New("--partitions must be more than --hot, which is at least 1; sizes must be positive")
			}
			return o.InPlace("start", func(p *launch.Spec) error {
				if o.data != "" {
					p.Dir = o.data
				}
				return o.run(cmd.Context(), p, cmd.OutOrStdout())
			})
		},
	}
	o.AddFlags(cmd, launch.DefaultCommand)
	f := cmd.Flags()
	f.IntVar(&o.partitions, "partitions", 2000, "partitions of the topic")
	f.IntVar(&o.segments, "segments", 3, "segments per partition")
	f.IntVar(&o.segmentBatches, "segment-batches", 9, "batches per segment")
	f.IntVar(&o.batchBytes, "batch-bytes", 16<<10, "bytes per batch")
	f.IntVar(&o.connections, "connections", 8, "connections that fill the partitions, and then write to some of them")
	f.IntVar(&o.hot, "hot", 64, "partitions that are written to when the broker is killed")
	f.DurationVar(&o.fill, "fill", 0,
		"stop filling the partitions after this time; the next run with the same --data continues. 0 is no limit")
	f.DurationVar(&o.load, "load", 5*time.Second, "duration of the load before the kill and after the start")
	f.DurationVar(&o.settle, "settle", 30*time.Second, "longest wait for a started broker to become idle")
	f.Int64Var(&o.dirty, "dirty", 0, "bytes written to the same file system, and not synced, before the start after the kill")
	f.StringVar(&o.data, "data", "", "use and keep this data directory; an existing one must have been created with the same options")
	f.DurationVar(&o.maxRestart, "max-restart", 0, "fail when a start serves later; 0 is no limit")
	f.Int64Var(&o.maxBytes, "max-bytes", 0, "fail when a partition costs more resident bytes; 0 is no limit")
	return cmd
}

// table is the result, line by line.
type table struct {
	w      *tabwriter.Writer
	idle   int64 // resident bytes without a partition
	failed error
}

func (o *partitionsOptions) run(ctx context.Context, p *launch.Spec, out io.Writer) error {
	t := &table{w: tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)} // Flush returns any write error
	fmt.Fprintln(t.w, "start\tms: connected\tmetadata\tack, written\tack, other\tfetch, written\tfetch, other\tRSS then\tfiles then\tidle after s\tRSS when idle\teach\tfiles\tload ms: median\tp99\tmax\t")
	t.idle = idleMemory(ctx, o, p)
	if err := fill(ctx, o, p); err != nil {
		return fmt.Errorf("fill: %w", err)
	}
	if err := t.afterStop(ctx, o, p); err != nil {
		return fmt.Errorf("after a clean stop: %w", err)
	}
	if err := t.afterKill(ctx, o, p); err != nil {
		return fmt.Errorf("after kill -9: %w", err)
	}
	return errors.Join(t.w.Flush(), t.failed)
}

// row checks one start against the limits and prints it.
func (t *table) row(o *partitionsOptions, name string, s *start) {
	ms := func(d time.Duration) string { return fmt.Sprintf("%.0f", float64(d.Microseconds())/1e3) }
	each := (s.rested.rss - t.idle) / int64(o.partitions)
	fmt.Fprintf(t.w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%d\t%.1f\t%s\t%d\t%d\t%s\t%s\t%s\t\n", name, ms(s.connected), ms(s.metadata),
		ms(s.ackHot), ms(s.ackCold), ms(s.fetchHot), ms(s.fetchCold), humanize.IBytes(uint64(s.first.rss)), s.first.files,
		s.rest.Seconds(), humanize.IBytes(uint64(s.rested.rss)), each, s.rested.files,
		ms(s.latency.at(0.5)), ms(s.latency.at(0.99)), ms(s.latency.at(1)))
	for _, d := range []time.Duration{s.metadata, s.ackHot, s.ackCold, s.fetchHot, s.fetchCold} {
		if o.maxRestart > 0 && d > o.maxRestart {
			t.failed = errors.Join(t.failed, fmt.Errorf("%s: the broker took %v to serve (limit %v)", name, d, o.maxRestart))
		}
	}
	if o.maxBytes > 0 && each > o.maxBytes {
		t.failed = errors.Join(t.failed, fmt.Errorf("%s: %d bytes of memory each (limit %d)", name, each, o.maxBytes))
	}
}
