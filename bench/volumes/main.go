// Volumes measures brokers on emulated cloud volumes, which have a latency and a budget of IOPS and
// bandwidth. It needs root, /dev/fuse, xfsprogs and e2fsprogs, and fio for the row "local".
//
//	go -C bench/volumes run . --kserver "$PWD/kserver" --kafka      all rows
//	go -C bench/volumes run . --kserver /tmp/new,/tmp/old b c-ext4  these rows, for two builds
//
// Every measurement has new volumes and new brokers. rows.go has the workloads, measure.go runs kbench
// and reads the counters, and cluster.go starts the brokers. volume.go mounts a file system on the
// emulated device of device.go. This is a module of its own, so that the server does not depend on FUSE.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kserver/bench/internal/program"
)

type options struct {
	root, work, kbench     string
	kservers               []string
	kafka                  bool
	profile                profile
	gib, rounds            int
	warmUp, duration, long time.Duration
}

// size is the size of a volume in bytes.
func (o *options) size() int64 { return int64(o.gib) << 30 }

func main() { program.Main(newCommand()) }

func newCommand() *cobra.Command {
	o := new(options)
	cmd := &cobra.Command{
		Use: "volumes [ROW...]", Short: "Measure brokers on emulated cloud volumes", Args: cobra.ArbitraryArgs,
		Long: "Measure brokers on emulated cloud volumes. Records have 1 KiB. The rows are:\n",
		RunE: func(cmd *cobra.Command, names []string) error { return o.run(cmd.Context(), names, cmd.OutOrStdout()) },
	}
	for _, r := range rows {
		cmd.Long += fmt.Sprintf("\n  %-11s %s", r.name, r.about)
	}
	cmd.AddCommand(&cobra.Command{
		Use: serveCommand, Hidden: true, RunE: func(*cobra.Command, []string) error { return serveVolume(os.Stdin, os.Stdout) },
	})
	cmd.AddCommand(&cobra.Command{
		Use: "mount DIR", Short: "Mount a volume with XFS at a new directory, until the standard input ends", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, dirs []string) error {
			return o.mount(cmd.Context(), dirs[0], cmd.OutOrStdout())
		},
	})
	f := cmd.PersistentFlags()
	f.DurationVar(&o.profile.Latency, "latency", 700*time.Microsecond, "latency of a volume; the emulation adds about 0.2 ms")
	f.Float64Var(&o.profile.IOPS, "iops", 3000, "operations per second of a volume")
	f.Float64Var(&o.profile.MiB, "mib", 125, "MiB per second of a volume")
	f.IntVar(&o.gib, "gib", 12, "size of a volume in GiB, of which XFS may preallocate half; what is written to it stays in memory")
	f = cmd.Flags()
	f.StringSliceVar(&o.kservers, "kserver", nil, "executables to measure, separated by commas")
	f.BoolVar(&o.kafka, "kafka", false, "also measure Apache Kafka, which does not sync")
	f.StringVar(&o.kbench, "kbench", "", "executable of kbench (default: built)")
	f.StringVar(&o.root, "root", "../..", "root directory of the repository")
	f.StringVar(&o.work, "work", os.TempDir(), "directory for mount points, and for the data of the row local")
	f.IntVar(&o.rounds, "rounds", 1, "number of rounds; every second one reverses the order of the systems")
	f.DurationVar(&o.warmUp, "warm-up", 10*time.Second, "duration of unmeasured load before a measurement")
	f.DurationVar(&o.duration, "duration", 30*time.Second, "duration of a measurement")
	f.DurationVar(&o.long, "long", 10*time.Minute, "duration of the row mixed with its consumer; it runs a fifth of that without")
	return cmd
}

func (o *options) run(ctx context.Context, names []string, out io.Writer) (err error) {
	selected, err := selectRows(names)
	if err != nil {
		return err
	}
	var systems []system
	for _, binary := range o.kservers {
		systems = append(systems, system{name: filepath.Base(binary), binary: binary})
	}
	if o.kafka {
		systems = append(systems, system{name: "kafka", binary: filepath.Join(o.root, "bench", "peers", "kafka.sh"), kafka: true})
	}
	if len(systems) == 0 {
		return errors.New("give --kserver or --kafka")
	}
	if min(o.profile.IOPS, o.profile.MiB) <= 0 || min(o.gib, o.rounds) <= 0 || min(o.duration, o.long) <= 0 {
		return errors.New("--iops, --mib, --gib, --rounds, --duration and --long must be positive")
	}
	if o.work, err = filepath.Abs(o.work); err != nil {
		return err
	}
	if o.work, err = os.MkdirTemp(o.work, "volumes-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(o.work)) }()
	if o.kbench == "" {
		o.kbench = filepath.Join(o.work, "kbench")
		if _, err := output("go", "-C", o.root, "build", "-o", o.kbench, "./cmd/kbench"); err != nil {
			return err
		}
	}
	return o.printTable(ctx, selected, systems, out)
}

// mount provides one volume for other programs. It prints a line when the volume is ready.
func (o *options) mount(ctx context.Context, dir string, out io.Writer) error {
	v, err := mountVolume(volumeSpec{dir, "xfs", o.size()}, o.profile)
	if err != nil {
		return err
	}
	fmt.Fprintln(out, "mounted", dir)
	ctx, stop := context.WithCancel(ctx)
	go func() {
		defer stop()
		_, _ = io.Copy(io.Discard, os.Stdin)
	}()
	<-ctx.Done()
	return v.unmount()
}

// selectRows returns the rows of those names, or all.
func selectRows(names []string) (selected []*row, _ error) {
	if len(names) == 0 {
		return rows, nil
	}
	for _, name := range names {
		i := slices.IndexFunc(rows, func(r *row) bool { return strings.EqualFold(r.name, name) })
		if i < 0 {
			return nil, fmt.Errorf("there is no row %s; --help lists the rows", name)
		}
		selected = append(selected, rows[i])
	}
	return selected, nil
}

const lineFormat = "%-22s %-16s %7s %9s %9s %12s %9s  %s\n"

// printTable prints each line as soon as it is measured. One failure does not end a long run.
func (o *options) printTable(ctx context.Context, selected []*row, systems []system, out io.Writer) (failed error) {
	fmt.Fprintf(out, "volumes: %v, %.0f IOPS, %.0f MiB/s\n", o.profile.Latency, o.profile.IOPS, o.profile.MiB)
	fmt.Fprintf(out, lineFormat, "row", "system", "MB/s", "p50 ms", "p99 ms", "written/byte", "writes/MB", "")
	for _, r := range selected {
		order := slices.DeleteFunc(slices.Clone(systems), func(s system) bool { return s.kafka && r.journal })
		for range o.rounds {
			for _, s := range order {
				results, err := o.measure(ctx, r, s)
				if ctx.Err() != nil {
					return errors.Join(failed, err)
				} else if err != nil {
					fmt.Fprintf(out, lineFormat, r.name, s.name, "-", "-", "-", "-", "-", "failed")
					failed = errors.Join(failed, fmt.Errorf("%s, %s: %w", r.name, s.name, err))
					continue
				}
				for _, result := range results {
					result.print(out, r.name, s.name)
				}
			}
			slices.Reverse(order)
		}
	}
	return failed
}

func (o *options) measure(ctx context.Context, r *row, s system) (_ []result, err error) {
	dir, err := os.MkdirTemp(o.work, r.name+"-")
	if err != nil {
		return nil, err
	}
	undo := cleanup{func() error { return os.RemoveAll(dir) }}
	defer undo.run(&err)
	c, err := o.start(ctx, r, s, dir, &undo)
	if err != nil {
		return nil, err
	}
	return r.run(ctx, c)
}

func (r *result) print(out io.Writer, row, system string) {
	notes := []string{r.note}
	if r.BytesPerSecond < 0.98*r.TargetRate*recordSize {
		notes = append(notes, fmt.Sprintf("misses %.1f MB/s", r.TargetRate*recordSize/1e6))
	}
	if r.Failed+r.Unsent > 0 {
		notes = append(notes, fmt.Sprintf("%d records failed, %d were not sent", r.Failed, r.Unsent))
	}
	number := func(v float64) string {
		if v == 0 { // such as a latency without any acknowledgement
			return "-"
		}
		return fmt.Sprintf("%.1f", v)
	}
	fmt.Fprintf(out, lineFormat, row+" "+r.phase, system, number(r.BytesPerSecond/1e6), number(r.Latency.P50.Seconds()*1e3),
		number(r.Latency.P99.Seconds()*1e3), fmt.Sprintf("%.2f", r.writtenPerByte), number(r.writesPerMB),
		strings.TrimPrefix(strings.Join(notes, "; "), "; "))
}
