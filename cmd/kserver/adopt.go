package main

import (
	"encoding/json"
	"fmt"
	"io"
	"runtime"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"kserver/client/cli"
	"kserver/cluster/adopt"
)

const adoptHelp = `Adopt takes over the log directories of a stopped single-node Apache Kafka cluster (KRaft, 4.x).
Topics keep their ids, settings, quotas, records, offsets, leader epochs and producer states, and
groups keep their offsets. No partition is copied or changed. Only the cluster metadata is written:
kserver stores its own copy next to Kafka's, which is kept.

With --back it returns the directories to Kafka, after a clean shutdown of kserver. Kafka then sees
everything that was created, changed and deleted in the meantime.

Without --yes the command only shows the plan and any problems that block it. Give all directories
of log.dirs, and metadata.log.dir if it is separate. Then start kserver with the same directories
and node.id.

The exit code is 0 if nothing blocks the plan (with --yes: if the plan was executed), 1 if the plan
was refused or failed, and 2 if the command line is wrong.`

type adoptOptions struct {
	back, yes, verify bool
	output            string
}

func newAdoptCommand(stdout io.Writer) *cobra.Command {
	var o adoptOptions
	cmd := &cobra.Command{
		Use:     "adopt DIR...",
		Short:   "Take over the log directories of Apache Kafka, or give them back",
		Long:    adoptHelp,
		Example: "  kserver adopt /var/lib/kafka\n  kserver adopt /var/lib/kafka --yes\n  kserver adopt /var/lib/kafka --back --yes",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usageError{fmt.Errorf("adopt: give the log directories; see kserver adopt --help")}
			}
			return nil
		},
		RunE: func(_ *cobra.Command, args []string) error { return runAdopt(stdout, args, o) },
	}
	flags := cmd.Flags()
	cli.YesFlag(cmd, &o.yes, "execute the plan")
	flags.BoolVar(&o.back, "back", false, "give the directories back to Kafka")
	flags.BoolVar(&o.verify, "verify", false, "first read all batches, and check their checksums and indexes")
	flags.Bool("without-security", false, "has no effect: ACLs, passwords and tokens are always migrated")
	flags.StringVarP(&o.output, "output", "o", "table", "output format: table or json")
	return cmd
}

func runAdopt(w io.Writer, dirs []string, o adoptOptions) error {
	if o.output != "table" && o.output != "json" {
		return usageError{fmt.Errorf("--output %s: give table or json", o.output)}
	}
	options := adopt.Options{Dirs: dirs, Verify: o.verify, Threads: runtime.GOMAXPROCS(0)}
	var p *adopt.Plan
	var err error
	switch {
	case o.back && o.yes:
		p, err = adopt.GiveBack(options)
	case o.back:
		p, err = adopt.PlanReturn(options)
	case o.yes:
		p, err = adopt.Adopt(options)
	default:
		p, err = adopt.PlanAdoption(options)
	}
	if err != nil {
		return fmt.Errorf("adopt: %w", err)
	}
	if o.output == "json" {
		e := json.NewEncoder(w)
		e.SetIndent("", "  ")
		err = e.Encode(p)
	} else {
		err = printPlan(w, p, o)
	}
	if err == nil && p.Refused() {
		err = exitError(exitFailed)
	}
	return err
}

func printPlan(w io.Writer, p *adopt.Plan, o adoptOptions) error {
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(out, "plan\t%s\nnode\t%d\ncluster\t%s\n", p.Action, p.NodeID, p.ClusterID)
	for _, d := range p.Dirs {
		fmt.Fprintf(out, "directory\t%s: %d partitions, %s\n", d.Path, d.Partitions, size(d.Bytes))
	}
	if err := out.Flush(); err != nil {
		return err
	}
	if len(p.Topics) > 0 {
		rows := make([][]string, len(p.Topics))
		for i, t := range p.Topics {
			rows[i] = []string{t.Name, t.ID, fmt.Sprint(t.Partitions), size(t.Bytes), t.Change}
		}
		fmt.Fprintln(w)
		if err := cli.Table(w, "TOPIC ID PARTITIONS SIZE CHANGE", rows); err != nil {
			return err
		}
	}
	if len(p.Findings) > 0 {
		fmt.Fprintln(w)
		for _, f := range p.Findings {
			fmt.Fprintf(w, "%s: %s: %s\n", f.Severity, f.Subject, f.Text)
		}
	}
	fmt.Fprintln(w)
	for i, step := range p.Steps {
		fmt.Fprintf(w, "%d. %s\n", i+1, step)
	}
	_, err := fmt.Fprintln(w, verdict(p, o))
	return err
}

// verdict returns the closing line: the outcome and the next step.
func verdict(p *adopt.Plan, o adoptOptions) string {
	var dirs []string
	metadata := ""
	for _, d := range p.Dirs {
		if d.MetadataOnly {
			metadata = ", metadata.log.dir=" + d.Path
		} else {
			dirs = append(dirs, d.Path)
		}
	}
	keys := fmt.Sprintf("log.dirs=%s%s and node.id=%d", strings.Join(dirs, ","), metadata, p.NodeID)
	switch {
	case p.Refused():
		return "Refused; nothing was changed."
	case !p.Done:
		return "Nothing was changed; add --yes to execute the plan."
	case o.back:
		return "Done. Kafka can start again, with " + keys + "."
	}
	return "Done. Start kserver with " + keys + ", and the settings of Kafka's server.properties."
}
