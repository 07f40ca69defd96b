// Tiered measures tiered storage, and compares each result with its target.
//
//	go run ./bench/tiered                   all three measurements
//	go run ./bench/tiered catch-up memory   only these
//
//	catch-up   a consumer of remote records gets 80 % of a plain download from the same MinIO      (remote.go)
//	replica    a new replica is in sync 10 times sooner than without tiering                       (remote.go)
//	memory     the broker's memory does not grow with the number of remote segments                (memory.go)
//
// MinIO and the brokers listen on the loopback address. The directory needs room for twice --partition-mib.
// The exit code is 1 if a target is missed.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"kserver/bench/internal/launch"
	"kserver/bench/internal/program"
)

const (
	name = "tiered"
	// timeout bounds each request, and each wait for a broker.
	timeout = 20 * time.Minute
	mib     = 1 << 20
)

var measurements = []string{"catch-up", "replica", "memory"}

type options struct {
	launch.Options
	minio                              string
	partitionMiB, segmentMiB, localMiB int64
	segments                           int

	out    io.Writer
	missed int // targets
}

func main() { program.Main(newCommand()) }

func newCommand() *cobra.Command {
	o := new(options)
	cmd := &cobra.Command{
		Use: name + " [MEASUREMENT...]", Short: "Measure tiered storage", ValidArgs: measurements, Args: cobra.OnlyValidArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.out = cmd.OutOrStdout(); len(args) == 0 {
				args = measurements
			}
			return o.run(cmd.Context(), args)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Binary, "binary", "./kserver", "the broker's executable")
	f.StringVar(&o.Backend, "backend", "auto", "its io.backend")
	f.IntVar(&o.Port, "port", 0, "the first of five ports for the brokers and MinIO, 0 for free ones")
	f.StringVar(&o.BaseDir, "dir", "", "parent of all data (default: the system's temporary directory)")
	f.StringVar(&o.minio, "minio", "minio", "MinIO's executable")
	f.Int64Var(&o.partitionMiB, "partition-mib", 10_000, "catch-up, replica: the size of the partition")
	f.Int64Var(&o.segmentMiB, "segment-mib", 128, "catch-up, replica: its segment.bytes")
	f.Int64Var(&o.localMiB, "local-mib", 256, "catch-up, replica: its local.retention.bytes")
	f.IntVar(&o.segments, "segments", 100_000, "memory: the number of remote segments")
	return cmd
}

func (o *options) run(ctx context.Context, chosen []string) (err error) {
	switch {
	case min(o.segmentMiB, o.localMiB) < 1 || o.partitionMiB < 2*(o.localMiB+o.segmentMiB):
		return errors.New("--partition-mib must be at least twice the sum of --local-mib and --segment-mib, which must be positive")
	case o.segments < 10:
		return errors.New("--segments must be at least 10")
	}
	if catchUp, replica := slices.Contains(chosen, "catch-up"), slices.Contains(chosen, "replica"); catchUp || replica {
		err = o.measureRemote(ctx, catchUp, replica)
	}
	if err == nil && slices.Contains(chosen, "memory") {
		err = o.measureMemory(ctx)
	}
	if err == nil && o.missed > 0 {
		err = fmt.Errorf("%d targets are missed", o.missed)
	}
	return err
}

// report prints a result, and whether it meets its target.
func (o *options) report(measurement string, met bool, format string, args ...any) {
	verdict := "met"
	if !met {
		verdict = "MISSED"
		o.missed++
	}
	_, _ = fmt.Fprintf(o.out, "%-9s %-7s %s\n", measurement, verdict, fmt.Sprintf(format, args...)) // the exit code has the verdict too
}

// megabytesPerSecond returns a throughput in MB/s.
func megabytesPerSecond(bytes int64, d time.Duration) float64 {
	return float64(bytes) / 1e6 / d.Seconds()
}
