package cli

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/spf13/cobra"
)

// Plan is what a command would change, one part for each thing that it is about.
type Plan []PlanPart

// PlanPart is what would become of one thing, such as a topic.
type PlanPart struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Done says what would become of it, such as "could be altered".
	Done    string   `json:"done"`
	Changes []Change `json:"changes"`
	// Notes tell what else follows, such as who is cut off.
	Notes []string `json:"notes"`
	// Title says the same as Kind, Name and Done in a sentence for people.
	Title string `json:"-"`
}

// Change is a value before and after; a value that is not there is null.
type Change struct {
	What string  `json:"what"`
	Old  *string `json:"old"`
	New  *string `json:"new"`
	Note string  `json:"note,omitempty"`
	// varies says that the value changes by itself: the old one if it is lost, else the new one.
	varies bool
}

// newPart makes the part of a plan for one thing.
func newPart(kind, name, done string) PlanPart {
	return PlanPart{Kind: kind, Name: name, Done: done, Changes: []Change{}, Notes: []string{}, Title: kind + " " + name + " " + done}
}

// change adds a value that is different afterwards.
func (p *PlanPart) change(what, before, after string) {
	p.Changes = append(p.Changes, Change{What: what, Old: &before, New: &after})
}

// gain adds a value that is new, lose one that is gone afterwards.
func (p *PlanPart) gain(what, value string) {
	p.Changes = append(p.Changes, Change{What: what, New: &value})
}
func (p *PlanPart) lose(what, value string) {
	p.Changes = append(p.Changes, Change{What: what, Old: &value})
}

// varies marks the value added last as one that changes by itself.
func (p *PlanPart) varies() { p.Changes[len(p.Changes)-1].varies = true }

func (p *PlanPart) note(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

// Values are the values before and after, as people read them.
func (c Change) Values() (before, after string) {
	text := func(value *string) string {
		switch {
		case value == nil:
			return "none"
		case *value == "":
			return `""`
		}
		return *value
	}
	return text(c.Old), text(c.New)
}

// Digest tells plans apart. Two are the same when only values differ that change by themselves, such as a count of records.
func (p Plan) Digest() string {
	h := sha256.New()
	for _, part := range p {
		fmt.Fprintf(h, "%q %q\n", part.Title, part.Notes)
		for _, c := range part.Changes {
			before, after := c.Values()
			if c.varies && c.New == nil {
				before = ""
			} else if c.varies {
				after = ""
			}
			fmt.Fprintf(h, "%q %q %q %q\n", c.What, before, after, c.Note)
		}
	}
	return hex.EncodeToString(h.Sum(nil))
}

// print writes a plan for people.
func (p Plan) print(w io.Writer) error {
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
func (s *session) showPlan(p Plan, v any) error {
	if s.inside != nil {
		s.inside.plan = p
		return nil
	}
	return s.show(v, p.print)
}
