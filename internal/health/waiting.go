package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// addWaiting counts an offline partition if an unclean election could give it a leader.
func (e *evaluation) addWaiting(p *Partition) {
	down := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return e.broker(id).serves() })
	if p.Leader >= 0 || len(p.Replicas) == 1 || len(down) == len(p.Replicas) {
		return
	}
	e.waiting++
	for _, id := range down {
		e.awaited[id] = true
	}
}

// waitingProblem says how the operator can end the wait.
func (e *evaluation) waitingProblem() string {
	var brokers []string
	for _, id := range slices.Sorted(maps.Keys(e.awaited)) {
		brokers = append(brokers, fmt.Sprint("broker ", id))
	}
	first := "if that lasts,"
	if len(brokers) > 0 {
		first = "start " + strings.Join(brokers, " and ") + ", or"
	}
	return fmt.Sprintf("%s no running replica that is known to be complete: %s accept a possible loss of records with "+
		"`kserver partition elect --all --unclean`", count(e.waiting, "partition has", "partitions have"), first)
}
