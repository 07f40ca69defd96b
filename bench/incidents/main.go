// Incidents runs ordinary incidents on clusters of kserver and of Apache Kafka, with Java, librdkafka and franz-go clients, all at
// their default settings. It prints a table of the acknowledged records that were lost and of the seconds that the clients stopped.
// bench/README.md explains the table, and incidents.go defines the incidents.
//
// For each incident, the program starts a copy of itself in new namespaces, which builds the cluster and saves the result.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"kserver/bench/internal/launch"
	"kserver/bench/internal/network"
	"kserver/bench/internal/program"
)

const (
	kserver = "kserver"
	kafka   = "kafka"
)

var systems = []string{kserver, kafka}

// runTimeout limits one run, including the wait for its turn to start.
const runTimeout = 20 * time.Minute

type options struct {
	launch.Options
	systems  []string
	results  string
	parallel int
	tuned    bool
	inside   bool
}

func main() { program.Main(command()) }

func command() *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:  "incidents [INCIDENT...]",
		Long: "Compares kserver with Kafka in incidents. Run it as root, in the root of the repository. The incidents are:\n",
		Args: cobra.OnlyValidArgs,
		RunE: func(cmd *cobra.Command, names []string) error {
			chosen := slices.DeleteFunc(slices.Clone(incidents), func(in incident) bool {
				return len(names) > 0 && !slices.Contains(names, in.name)
			})
			if o.inside {
				return runInside(cmd.Context(), &o, chosen[0])
			}
			return runAll(cmd.Context(), &o, runsOf(chosen, o.systems, o.tuned), cmd.OutOrStdout())
		},
	}
	for _, in := range incidents {
		cmd.ValidArgs = append(cmd.ValidArgs, in.name)
		cmd.Long += fmt.Sprintf("\n  %-16s %s", in.name, in.title)
	}
	f := cmd.Flags()
	f.StringVar(&o.Binary, "binary", "./kserver", "kserver's executable")
	f.StringSliceVar(&o.systems, "systems", systems, "the systems to run; if empty, only print the saved results")
	f.StringVar(&o.results, "results", "", "directory for the results; the table includes those of earlier runs")
	f.IntVar(&o.parallel, "parallel", 2, "number of incidents that run at the same time")
	f.BoolVar(&o.tuned, "tuned", false, "give the clients the settings that shorten the wait for a vanished host")
	f.StringVar(&o.BaseDir, "dir", "", "parent of the nodes' directories (default: the system's temporary directory)")
	f.BoolVar(&o.Keep, "keep", false, "keep the data and logs; after a failure they are kept anyway")
	f.BoolVar(&o.inside, "inside", false, "run one incident in the namespaces of this process")
	f.Lookup("inside").Hidden = true
	return cmd
}

// runAll performs the runs and prints the table. It fails if a run failed, or if a result of kserver fails its check.
func runAll(ctx context.Context, o *options, ids []runID, out io.Writer) (err error) {
	if len(ids) > 0 {
		if err := prepare(ctx, o); err != nil {
			return err
		}
	}
	if o.results == "" {
		if o.results, err = os.MkdirTemp(o.BaseDir, "incidents-results-*"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(o.results)) }()
	} else if err := os.MkdirAll(o.results, 0o755); err != nil {
		return err
	}
	var running sync.WaitGroup
	slots, errs := make(chan struct{}, max(o.parallel, 1)), make([]error, len(ids))
	for i, id := range ids {
		if slots <- struct{}{}; ctx.Err() != nil {
			break
		}
		running.Go(func() {
			errs[i] = runIsolated(ctx, o, id)
			<-slots
		})
	}
	running.Wait()
	results, err := loadResults(o.results)
	if err != nil {
		return err
	}
	_, err = io.WriteString(out, table(results))
	return errors.Join(append(errs, err, ctx.Err())...)
}

// prepare checks the options and the machine, and installs the clients and Kafka.
func prepare(ctx context.Context, o *options) error {
	for _, system := range o.systems {
		if !slices.Contains(systems, system) {
			return fmt.Errorf("unknown system %q: choose from %v", system, systems)
		}
	}
	if _, err := exec.LookPath(o.Binary); err != nil && slices.Contains(o.systems, kserver) {
		return err
	}
	if err := network.Check(ctx); err != nil {
		return err
	}
	return program.Run(ctx, clientScript, "setup")
}

// runIsolated performs one run in a copy of this program, in new namespaces.
func runIsolated(ctx context.Context, o *options, id runID) error {
	// If the copy dies, an earlier result must not pass for its result.
	if err := (&result{Error: "the run did not finish"}).save(o.results, id); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	err := network.Isolated(ctx,
		"--inside", id.Incident, "--systems", id.System, "--binary", o.Binary, "--results", o.results, "--dir", o.BaseDir,
		fmt.Sprint("--tuned=", id.Tuned), fmt.Sprint("--keep=", o.Keep))
	if err != nil {
		return fmt.Errorf("%s: %w", id.name(), err)
	}
	return nil
}
