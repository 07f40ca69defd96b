package health

import (
	"fmt"
	"slices"
)

// judgeLogins adds what the nodes report about authentication.
func (e *evaluation) judgeLogins() {
	h := &e.health
	for _, n := range e.sorted {
		add := func(to *[]string, format string, sentences []string) {
			for _, s := range sentences {
				*to = append(*to, fmt.Sprintf(format, n.ID, s))
			}
		}
		if len(n.Logins.Lockouts) > 0 && len(e.sorted) > 1 {
			e.lockedOut = append(e.lockedOut, n.ID)
			add(&h.Problems, "node %d could not log in to other nodes again: %s", n.Logins.Lockouts)
		}
		add(&h.Problems, "node %d: %s", slices.Concat(n.Logins.Outages, n.Logins.Problems))
		add(&h.Warnings, "node %d: %s", n.Logins.Warnings)
	}
}
