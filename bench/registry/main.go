// Registry loads the same Avro schemas into kserver and into Apicurio Registry, restarts each, and compares
// start time, memory and lookup rate.
//
//	go run ./bench/registry --binary ./kserver --apicurio apicurio-registry-app-3.0.9-runner.jar
//
// The servers run one after the other on the loopback address. Apicurio keeps its data in an H2 database in
// a file, so that it needs no second process and replays no log at its start. Without --apicurio, only
// kserver is measured. The exit code is 1 unless kserver is ahead in every figure.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"kserver/bench/internal/launch"
	"kserver/bench/internal/program"
)

const (
	name = "registry"
	// timeout bounds each request, and each wait for a server.
	timeout = 10 * time.Minute
)

type options struct {
	launch.Options
	apicurio, javaOptions string
	versions, clients     int
	starts                int
	duration              time.Duration

	progress io.Writer
}

func main() { program.Main(newCommand()) }

func newCommand() *cobra.Command {
	o := new(options)
	cmd := &cobra.Command{
		Use: name, Short: "Compare the schema registry with Apicurio Registry", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.progress = cmd.ErrOrStderr()
			return o.run(cmd.Context(), cmd.OutOrStdout())
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Binary, "binary", "./kserver", "the broker's executable")
	f.StringVar(&o.Backend, "backend", "auto", "its io.backend")
	f.IntVar(&o.Port, "port", 0, "the first of two ports for the servers, 0 for free ones")
	f.StringVar(&o.BaseDir, "dir", "", "parent of all data (default: the system's temporary directory)")
	f.StringVar(&o.apicurio, "apicurio", "", "Apicurio's runner jar")
	f.StringVar(&o.javaOptions, "java-options", "", "options for its JVM, such as -Xmx512m")
	f.IntVar(&o.versions, "versions", 100_000, fmt.Sprintf("the number of schema versions, %d in each subject", versionsPerSubject))
	f.IntVar(&o.clients, "clients", 16, "the number of concurrent requests")
	f.IntVar(&o.starts, "starts", 3, "how often each server is restarted; the median counts")
	f.DurationVar(&o.duration, "duration", 20*time.Second, "how long the lookup rate is measured")
	return cmd
}

func (o *options) run(ctx context.Context, out io.Writer) error {
	if min(o.versions, o.clients, o.starts) < 1 || o.versions%versionsPerSubject != 0 || o.duration <= 0 {
		return fmt.Errorf("the numbers must be positive, and --versions a multiple of %d", versionsPerSubject)
	}
	ours, err := o.measureKserver(ctx)
	if err != nil {
		return fmt.Errorf("measuring kserver: %w", err)
	}
	var theirs *result
	if o.apicurio != "" {
		if theirs, err = o.measureApicurio(ctx); err != nil {
			err = fmt.Errorf("measuring Apicurio: %w", err)
		}
	}
	return errors.Join(err, o.report(out, ours, theirs))
}

// report prints the figures side by side. theirs may be nil.
func (o *options) report(out io.Writer, ours, theirs *result) (behind error) {
	table := fmt.Sprintf("%d schema versions\tkserver\tApicurio\n", o.versions)
	for _, row := range []struct {
		title  string
		of     func(*result) float64
		higher bool // is better
	}{
		{"start until the last version is served, ms", func(r *result) float64 { return r.start.MedianMs }, false},
		{"resident memory after the start, MiB", func(r *result) float64 { return float64(r.started.RSSBytes >> 20) }, false},
		{"largest resident memory, with lookups, MiB", func(r *result) float64 { return float64(r.used.PeakRSSBytes >> 20) }, false},
		{"lookups by id per second", func(r *result) float64 { return r.lookupsPerSecond }, true},
		{"server CPU per lookup, µs", func(r *result) float64 { return float64(r.cpuPerLookup.Microseconds()) }, false},
	} {
		other := "-"
		if theirs != nil {
			other = fmt.Sprintf("%.0f", row.of(theirs))
			if a, b := row.of(ours), row.of(theirs); a == b || (a > b) != row.higher {
				behind = errors.Join(behind, fmt.Errorf("kserver is not ahead in: %s", row.title))
			}
		}
		table += fmt.Sprintf("%s\t%.0f\t%s\n", row.title, row.of(ours), other)
	}
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	_, err := io.WriteString(w, table)
	return errors.Join(err, w.Flush(), behind)
}

func (o *options) log(format string, args ...any) {
	_, _ = fmt.Fprintf(o.progress, format+"\n", args...) // only progress
}
