package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"kserver/client/cli"
	"kserver/engine"
	"kserver/engine/inspect"
	"kserver/engine/vfs"
)

const inspectHelp = `Inspect shows what a log directory of kserver or of Apache Kafka (KRaft) contains: its
partitions with their offsets, segments, leader epochs and producer snapshots. It reports which files
are damaged, and how the next startup would handle them. It never writes and takes no lock, so data
that a running broker is writing may look incomplete.

By default it prints one line for each partition. Name a TOPIC or a TOPIC-PARTITION, or give
a partition's directory, to see segments. --verify reads every batch, checks its checksum, and
compares all index entries with the batches.

The exit code is 0 if nothing is damaged. Damage that startup repairs does not count, such as a bad
index, or an incomplete write after the recovery point. The exit code is 1 if acknowledged records
are damaged or missing, or if DIR is not a log directory or cannot be read.`

type inspectOptions struct {
	verify bool
	output string
}

func newInspectCommand(stdout io.Writer) *cobra.Command {
	var o inspectOptions
	cmd := &cobra.Command{
		Use:     "inspect DIR [TOPIC[-PARTITION]...]",
		Short:   "Show and verify a log directory, without changing it",
		Long:    inspectHelp,
		Example: "  kserver inspect kserver-data\n  kserver inspect kserver-data orders-3\n  kserver inspect /var/lib/kafka --verify --output json",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usageError{fmt.Errorf("inspect: give the log directory; see kserver inspect --help")}
			}
			return nil
		},
		RunE: func(_ *cobra.Command, args []string) error { return inspectLogDir(stdout, args[0], args[1:], o) },
	}
	cmd.Flags().BoolVar(&o.verify, "verify", false, "read all batches, and check their checksums and indexes")
	cmd.Flags().StringVarP(&o.output, "output", "o", "table", "output format: table or json")
	return cmd
}

func inspectLogDir(w io.Writer, dir string, names []string, o inspectOptions) error {
	if o.output != "table" && o.output != "json" {
		return usageError{fmt.Errorf("--output %s: give table or json", o.output)}
	}
	if path, err := filepath.Abs(dir); err == nil && len(names) == 0 && isPartitionDir(path) {
		dir, names = filepath.Dir(path), []string{filepath.Base(path)}
	}
	d, err := inspect.LogDir(vfs.OS, dir, inspect.Options{
		Verify:  o.verify,
		Threads: runtime.GOMAXPROCS(0),
		Wants: func(tp engine.TopicPartition) bool {
			return len(names) == 0 || slices.Contains(names, tp.Topic) || slices.Contains(names, tp.String())
		},
	})
	if err != nil {
		return fmt.Errorf("inspect: %w", err)
	}
	if !isLogDir(d) {
		return fmt.Errorf("inspect: %s is not a log directory: it has no meta.properties and no partition%s", dir, nearbyLogDir(dir))
	}
	if len(names) > 0 && len(d.Partitions) == 0 {
		return fmt.Errorf("inspect: %s holds no partition %s", dir, strings.Join(names, ", "))
	}
	slices.SortFunc(d.Partitions, func(a, b inspect.Partition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	if o.output == "json" {
		e := json.NewEncoder(w)
		e.SetIndent("", "  ")
		err = e.Encode(d)
	} else {
		err = printInspection(w, d, len(names) > 0)
	}
	if err == nil && d.Damaged() {
		err = exitError(exitFailed)
	}
	return err
}

// isLogDir reports whether a broker has used the directory.
func isLogDir(d *inspect.Dir) bool {
	return hasMetaProperties(d.Path) || len(d.Missing) > 0 ||
		slices.ContainsFunc(d.Partitions, func(p inspect.Partition) bool { return len(p.Segments) > 0 })
}

func isPartitionDir(path string) bool {
	_, err := os.Stat(path)
	return err == nil && !hasMetaProperties(path) && hasMetaProperties(filepath.Dir(path))
}

func hasMetaProperties(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, engine.MetaPropertiesFile))
	return err == nil
}

// nearbyLogDir suggests a log directory one level below dir, "" if there is none.
func nearbyLogDir(dir string) string {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if child := filepath.Join(dir, e.Name()); hasMetaProperties(child) {
			return "; try kserver inspect " + child
		}
	}
	return ""
}

// printInspection prints the directory and one line per partition. With details, it prints the
// segments of each partition.
func printInspection(w io.Writer, d *inspect.Dir, details bool) error {
	state := "shut down cleanly"
	if !d.Clean {
		state = "in use, or not shut down cleanly: the next start recovers it"
	}
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(out, "directory\t%s\nstate\t%s\nnode\t%d\ncluster\t%s\nid\t%s\n", d.Path, state, d.NodeID, d.ClusterID, d.DirectoryID)
	for _, name := range d.Missing {
		fmt.Fprintf(out, "missing\t%s had records here; the partition is offline until its directory is back, in this or another log directory\n", name)
	}
	for _, name := range d.SetAside {
		fmt.Fprintf(out, "set aside\t%s\n", name)
	}
	if err := out.Flush(); err != nil {
		return err
	}
	if details {
		for i := range d.Partitions {
			if err := printPartition(w, &d.Partitions[i]); err != nil {
				return err
			}
		}
	} else if err := printPartitions(w, d.Partitions); err != nil {
		return err
	}
	return printProblems(w, d)
}

func printPartitions(w io.Writer, partitions []inspect.Partition) error {
	rows := make([][]string, len(partitions))
	for i := range partitions {
		p := &partitions[i]
		rows[i] = []string{p.Topic, fmt.Sprint(p.Partition), fmt.Sprint(len(p.Segments)), size(p.Size), fmt.Sprint(p.LogStartOffset),
			fmt.Sprint(p.LogEndOffset), fmt.Sprint(p.RecoveryPoint), fmt.Sprint(p.HighWatermark), describeRecovery(p.Recovery), health(p.Problems)}
	}
	fmt.Fprintln(w)
	return cli.Table(w, "TOPIC PARTITION SEGMENTS SIZE START END RECOVERY-POINT HIGH-WATERMARK RECOVERY HEALTH", rows)
}

func printPartition(w io.Writer, p *inspect.Partition) error {
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(out, "\npartition\t%s-%d\ntopic id\t%s\noffsets\t%d to %d\nrecovery point\t%d\nhigh watermark\t%d\nrecovery\t%s\nhealth\t%s\n",
		p.Topic, p.Partition, p.TopicID, p.LogStartOffset, p.LogEndOffset, p.RecoveryPoint, p.HighWatermark, describeRecovery(p.Recovery), health(p.Problems))
	if p.LocalLogStartOffset > p.LogStartOffset {
		fmt.Fprintf(out, "only in tiered storage\t%d to %d\n", p.LogStartOffset, p.LocalLogStartOffset)
	}
	for _, e := range p.Epochs {
		fmt.Fprintf(out, "leader epoch\t%d from offset %d\n", e.Epoch, e.StartOffset)
	}
	for _, s := range p.Snapshots {
		fmt.Fprintf(out, "producer snapshot\tat offset %d: %d producers, %d open transactions\n", s.Offset, s.Producers, s.OpenTransactions)
	}
	if err := out.Flush(); err != nil {
		return err
	}
	rows := make([][]string, len(p.Segments))
	for i, s := range p.Segments {
		rows[i] = []string{fmt.Sprint(s.BaseOffset), size(s.Size), unlessNone(int64(s.Batches), 0), unlessNone(s.Records, 0), unlessNone(s.LastOffset, -1),
			unlessNone(s.MaxTimestamp, -1), fmt.Sprint(s.OffsetIndexEntries), fmt.Sprint(s.TimeIndexEntries), unlessNone(int64(s.AbortedTransactions), 0)}
	}
	fmt.Fprintln(w)
	return cli.Table(w, "SEGMENT SIZE BATCHES-READ RECORDS LAST-OFFSET MAX-TIMESTAMP INDEX TIMEINDEX ABORTED", rows)
}

func printProblems(w io.Writer, d *inspect.Dir) error {
	var rows [][]string
	add := func(where string, problems []inspect.Problem) {
		for _, p := range problems {
			rows = append(rows, []string{string(p.Severity), where, p.File, unlessNone(p.Position, -1), p.Text})
		}
	}
	add("", d.Problems)
	for i := range d.Partitions {
		p := &d.Partitions[i]
		add(fmt.Sprintf("%s-%d", p.Topic, p.Partition), p.Problems)
	}
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return cli.Table(w, "SEVERITY PARTITION FILE POSITION PROBLEM", rows)
}

func size(n int64) string { return humanize.IBytes(uint64(n)) }

// unlessNone formats v, or returns "" if v equals none.
func unlessNone(v, none int64) string {
	if v == none {
		return ""
	}
	return fmt.Sprint(v)
}

func describeRecovery(r *inspect.RecoveryPlan) string {
	if r == nil {
		return "none"
	}
	text := "check " + size(r.ScanBytes)
	if r.CutBytes > 0 {
		text += ", truncate " + size(r.CutBytes)
	}
	if r.DropSegments > 0 {
		text += fmt.Sprintf(", drop %d segments", r.DropSegments)
	}
	return text
}

func health(problems []inspect.Problem) string {
	worst := "ok"
	for _, p := range problems {
		if p.Severity == inspect.Damage {
			return "damaged"
		}
		worst = "repairable"
	}
	return worst
}
