package cli

import (
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"kserver/client/command"
)

// printPlan writes a plan for people.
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
		for _, note := range part.Notes {
			if _, err := fmt.Fprintln(w, "  "+visible(note)); err != nil {
				return err
			}
		}
	}
	return nil
}

// dryRunFlag adds --dry-run to a command that changes something. Each of them has it.
func dryRunFlag(cmd *cobra.Command) *bool {
	return cmd.Flags().Bool("dry-run", false, "show what would change, and change nothing")
}

// showPlan prints a plan. Programs get v, which is the plan itself unless the command's result has another form that
// the plan adds to.
func (s *session) showPlan(p command.Plan, v any) error {
	if s.embedded != nil {
		s.embedded.plan = p
		return nil
	}
	return s.show(v, func(w io.Writer) error { return printPlan(w, p) })
}
