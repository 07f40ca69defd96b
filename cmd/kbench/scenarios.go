package main

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"kserver/cmd/kbench/internal/comparison"
	"kserver/cmd/kbench/internal/openmessaging"
	"kserver/cmd/kbench/scenario"
	"kserver/cmd/kbench/traffic"
)

func newScenariosCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "scenarios [NAME]",
		Short: "List the built-in scenarios of kbench compare, or print one",
		Long: `List the built-in scenarios of kbench compare, or print one as a starting point for your own.

` + scenario.Syntax + "\n\n" + traffic.Syntax + "\n\nFIGURE is one of:" + comparison.FigureNames(),
		Example: `  kbench scenarios
  kbench scenarios latency > mine.scenario`,
		Args: usageArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				s, err := scenario.BuiltIn(args[0])
				if err != nil {
					return fmt.Errorf("%w: %w", errUsage, err)
				}
				_, err = io.WriteString(cmd.OutOrStdout(), s.Text)
				return err
			}
			w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 0, 2, ' ', 0)
			fmt.Fprintln(w, "NAME\tRUNS\tTITLE")
			for _, name := range slices.Concat(scenario.Usual, scenario.Further) {
				s, err := scenario.BuiltIn(name)
				if err != nil {
					return err
				}
				runs := "if named"
				if slices.Contains(scenario.Usual, name) {
					runs = "by default"
				}
				fmt.Fprintf(w, "%s\t%s\t%s\n", name, runs, s.Title)
			}
			return w.Flush()
		},
	}
}

// isScenarioFile reports whether an argument of kbench compare names a file.
func isScenarioFile(arg string) bool { return scenario.IsFile(arg) || isWorkload(arg) }

func isWorkload(arg string) bool {
	return strings.EqualFold(filepath.Ext(arg), ".yaml") || strings.EqualFold(filepath.Ext(arg), ".yml")
}

// readScenario returns the scenario of a file, of an OpenMessaging workload, or the built-in one of that name.
func readScenario(arg string) (*scenario.Scenario, error) {
	switch {
	case isWorkload(arg):
		w, err := openmessaging.Read(arg)
		if err != nil {
			return nil, err
		}
		if err := w.CheckLimits(maxWorkers, maxConsumers); err != nil {
			return nil, fmt.Errorf("%s: %w", arg, err)
		}
		return scenario.Parse(strings.TrimSuffix(filepath.Base(arg), filepath.Ext(arg)), w.Scenario())
	case isScenarioFile(arg) || strings.ContainsAny(arg, "./"):
		return scenario.Read(arg)
	}
	return scenario.BuiltIn(arg)
}
