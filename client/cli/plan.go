package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"kserver/client/command"
)

// printPlan writes a plan as text.
func printPlan(w io.Writer, p command.Plan) error {
	for _, part := range p {
		if _, err := fmt.Fprintln(w, visible(part.Title)); err != nil {
			return err
		}
		tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		for _, c := range part.Changes {
			before, after := c.Values()
			line := "  " + visible(c.What) + "\t" + visible(before) + " -> " + visible(after)
			if c.Note != "" {
				line += "\t(" + visible(c.Note) + ")"
			}
			fmt.Fprintln(tw, line)
		}
		if err := tw.Flush(); err != nil {
			return err
		}
		notes := slices.Clone(part.Notes)
		for _, loss := range part.Losses {
			notes = append(notes, "Warning: "+loss.String())
		}
		if part.Undo != "" {
			notes = append(notes, part.Undo)
		}
		for _, note := range notes {
			if _, err := fmt.Fprintln(w, "  "+visible(note)); err != nil {
				return err
			}
		}
	}
	return nil
}

// dryRunFlag adds --dry-run. A test of cmd/kserver lists the commands that may lack it.
func dryRunFlag(cmd *cobra.Command) *bool {
	return cmd.Flags().Bool("dry-run", false, "show what would change, and change nothing")
}

// showPlan prints a plan. The JSON output is v: the plan itself, or the command's usual result with
// the plan added.
func (out *output) showPlan(p command.Plan, v any) error {
	if out.plan != nil {
		*out.plan = p
		return nil
	}
	return out.show(v, func(w io.Writer) error { return printPlan(w, p) })
}

// showDryRun prints the result of a planning function, and returns its error. A plan that comes with an error covers the resources
// that have none.
func (out *output) showDryRun(p command.Plan, err error) error {
	if err != nil && p == nil {
		return err
	}
	return errors.Join(out.showPlan(p, p), err)
}

// mayChange reports whether a command line may change the cluster.
func mayChange(cmd *cobra.Command) bool {
	if execute, err := cmd.Flags().GetBool("execute"); err == nil && cmd.Name() == "reset-offsets" {
		return execute
	}
	if dryRun, err := cmd.Flags().GetBool("dry-run"); err == nil {
		return !dryRun
	}
	return cmd.Name() == "produce" || cmd.Name() == "consume" && cmd.Flags().Changed("group")
}
