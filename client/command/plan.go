package command

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
)

// Plan describes what a command would change. It has one part per resource.
type Plan []PlanPart

// PlanPart describes the changes to one resource, such as a topic.
type PlanPart struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Done is the expected outcome, such as "could be altered".
	Done    string   `json:"done"`
	Changes []Change `json:"changes"`
	// Notes describe side effects, such as the consumers that are affected.
	Notes []string `json:"notes"`
	// Warnings are those that the command prints to standard error. Only a Runner sets them, in the first part.
	Warnings []string `json:"-"`
	// Losses count the records that become eligible for deletion.
	Losses []Loss `json:"losses,omitempty"`
	// Undo says how a backup can undo a deletion, or is "".
	Undo string `json:"undo,omitempty"`
	// Title is the heading in the text output. It combines Kind, Name and Done.
	Title string `json:"-"`
	// TopicIDs has the topics that the part is about, by name. A Runner fills in their ids, which tell each from an earlier topic.
	TopicIDs map[string][16]byte `json:"-"`
	// Outcome is a sentence about the effect, to be shown before and after the change, or "". Digest ignores it.
	Outcome string `json:"-"`
	// Pinned holds what the command has chosen for this moment, such as the latest offsets, or is "". Only the first part has it.
	// With it in the Line, the command makes the same choices later, or fails if they are no longer possible.
	Pinned string `json:"-"`
}

// Change is a value before and after. A missing value is null.
type Change struct {
	What string  `json:"what"`
	Old  *string `json:"old"`
	New  *string `json:"new"`
	Note string  `json:"note,omitempty"`
	// Volatile marks a measurement that changes over time, which Digest ignores: Old if New is nil, else New. It is never for a value
	// that the command stores; see Pinned.
	Volatile bool `json:"-"`
}

// NewPart returns a part without changes.
func NewPart(kind, name, done string) PlanPart {
	p := PlanPart{Kind: kind, Name: name, Done: done, Changes: []Change{}, Notes: []string{}, Title: kind + " " + name + " " + done}
	if kind == "topic" {
		p.AddTopic(name)
	}
	return p
}

// AddTopic records that the part is about a topic.
func (p *PlanPart) AddTopic(name string) {
	if p.TopicIDs == nil {
		p.TopicIDs = make(map[string][16]byte)
	}
	p.TopicIDs[name] = [16]byte{}
}

// Change records a changed value.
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

// MarkVolatile marks the last change as Volatile.
func (p *PlanPart) MarkVolatile() { p.Changes[len(p.Changes)-1].Volatile = true }

// Note adds a note.
func (p *PlanPart) Note(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

// Values formats the old and the new value for display.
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

// Digest returns a hash that identifies the plan. It ignores volatile values, such as a record count, and the text of warnings,
// which may have such values.
func (p Plan) Digest() string {
	h := sha256.New()
	for _, part := range p {
		fmt.Fprintf(h, "%q %x %q %d\n", part.Title, part.TopicIDs, part.Notes, len(part.Warnings))
		for _, loss := range part.Losses {
			fmt.Fprintf(h, "%q\n", loss.Topic)
		}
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
