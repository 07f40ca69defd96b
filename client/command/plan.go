package command

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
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
	// Volatile says that the value changes by itself: the old one if it is lost, else the new one.
	Volatile bool `json:"-"`
}

// NewPart makes the part of a plan for one thing.
func NewPart(kind, name, done string) PlanPart {
	return PlanPart{Kind: kind, Name: name, Done: done, Changes: []Change{}, Notes: []string{}, Title: kind + " " + name + " " + done}
}

// Change adds a value that is different afterwards.
func (p *PlanPart) Change(what, before, after string) {
	p.Changes = append(p.Changes, Change{What: what, Old: &before, New: &after})
}

// Add records a new value.
func (p *PlanPart) Add(what, value string) {
	p.Changes = append(p.Changes, Change{What: what, New: &value})
}

// Remove records a value that is removed.
func (p *PlanPart) Remove(what, value string) {
	p.Changes = append(p.Changes, Change{What: what, Old: &value})
}

// MarkVolatile marks the value added last as one that changes by itself.
func (p *PlanPart) MarkVolatile() { p.Changes[len(p.Changes)-1].Volatile = true }

// Note adds a note.
func (p *PlanPart) Note(format string, args ...any) {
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
			if c.Volatile && c.New == nil {
				before = ""
			} else if c.Volatile {
				after = ""
			}
			fmt.Fprintf(h, "%q %q %q %q\n", c.What, before, after, c.Note)
		}
	}
	return hex.EncodeToString(h.Sum(nil))
}
