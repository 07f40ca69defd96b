package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kserver/cmd/kbench/internal/comparison"
	"kserver/cmd/kbench/internal/report"
)

// outputs holds the flags that say where a result goes.
type outputs struct{ jsonFile, pageFile string }

// toStdout is the name of the standard output for --json.
const toStdout = "-"

func (o *outputs) register(f *pflag.FlagSet) {
	f.StringVar(&o.jsonFile, "json", "", "also write the result to this `file`; - prints it instead of the table")
	f.StringVar(&o.pageFile, "report", "", "also write the result to this `file` as a web page with plots")
}

// validate refuses now what would fail after a long run.
func (o *outputs) validate(c *check) {
	for _, file := range []string{o.jsonFile, o.pageFile} {
		info, err := os.Stat(filepath.Dir(file))
		c.rule(err == nil && info.IsDir(), "the directory of %s does not exist", file)
	}
}

func (o *outputs) write(stdout io.Writer, r *report.Result) (err error) {
	if o.jsonFile == toStdout {
		err = json.NewEncoder(stdout).Encode(r)
	} else if err = r.WriteTable(stdout); o.jsonFile != "" {
		err = errors.Join(err, report.WriteJSON(o.jsonFile, r))
	}
	if o.pageFile != "" {
		err = errors.Join(err, r.WritePage(o.pageFile))
	}
	return err
}

func newReportCommand() *cobra.Command {
	o := new(outputs)
	cmd := &cobra.Command{
		Use:   "report RESULT.json... | DIR",
		Short: "Show a stored result, merge those of several processes, or regenerate the reports of a comparison",
		Long: `Show a result that --json has stored, or merge the results of several processes into one.

Processes that run at the same time share --start-at, --warm-up and --duration. Their rates are added, and their latency
histograms are merged. A file may hold several results, such as the output of "--json -" from several pods.

With the --out directory of a comparison, the command regenerates its reports from results.json.`,
		Example: `  kbench report result.json --report result.html
  kbench report host-1.json host-2.json host-3.json
  kbench report results`,
		Args: usageArgs(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var c check
			o.validate(&c)
			info, err := os.Stat(args[0])
			comparing := err == nil && info.IsDir()
			if comparing {
				c.rule(len(args) == 1, "give one directory, or files")
				c.refuse(cmd.Flags(), "the reports of a comparison are written to its directory", "json", "report")
			}
			if err := c.err(); err != nil {
				return err
			}
			if comparing {
				return regenerate(args[0])
			}
			r, err := report.ReadMerged(args)
			if err != nil {
				return err
			}
			if err = o.write(cmd.OutOrStdout(), r); err == nil && r.Error != "" {
				err = fmt.Errorf("the run has failed: %s", r.Error)
			}
			return err
		},
	}
	o.register(cmd.Flags())
	return cmd
}

func regenerate(dir string) error {
	results, err := comparison.ReadResults(filepath.Join(dir, comparison.ResultsFile))
	if err != nil {
		return err
	}
	if len(results.Outcomes) == 0 {
		return fmt.Errorf("%s holds no results of a comparison", dir)
	}
	return results.WriteReports(dir)
}
