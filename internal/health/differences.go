package health

import (
	"fmt"

	"kserver/protocol/operations"
)

// judgeDifferences adds the settings and clocks on which the nodes disagree.
func (e *evaluation) judgeDifferences() {
	h := &e.health
	up := func(id int32) bool { return e.nodes[id] != nil && e.nodes[id].Up }
	for _, d := range e.Differences {
		switch {
		case d.Key == operations.ClockKey && !(up(d.Node) && e.nodes[d.OtherNode] != nil): // it may have been corrected or removed
			continue
		case d.Serious:
			h.Problems = append(h.Problems, d.String())
		default:
			h.Warnings = append(h.Warnings, d.String())
		}
		h.Differences = append(h.Differences, d)
	}
	if len(e.Uncompared) > 0 {
		h.Unchecked = append(h.Unchecked,
			fmt.Sprintf("the clocks and some settings of the brokers %v: they run Kafka", e.Uncompared))
	}
}
