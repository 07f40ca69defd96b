package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
)

// waiters counts the partitions that wait for the same reason, and collects the brokers that they wait for.
type waiters struct {
	partitions int
	brokers    map[int32]bool
}

// addWaiting counts an offline partition if an unclean election could give it a leader.
func (e *evaluation) addWaiting(p *Partition) {
	reason, awaited := "", slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return e.broker(id).serves() })
	if p.Leader >= 0 || len(p.Replicas) == 1 || len(awaited) == len(p.Replicas) {
		return
	}
	if e.Why != nil {
		if reason, awaited = e.Why(p.Partition); reason == "" { // it is about to get a leader
			return
		}
	}
	if e.waiting[reason] == nil {
		e.waiting[reason] = &waiters{brokers: map[int32]bool{}}
	}
	e.waiting[reason].partitions++
	for _, id := range awaited {
		e.waiting[reason].brokers[id] = true
	}
}

// judgeWaits says why partitions wait and how the operator can end that, and warns of the settings that make waits likely.
func (e *evaluation) judgeWaits() {
	h := &e.health
	for _, reason := range slices.Sorted(maps.Keys(e.waiting)) {
		w := e.waiting[reason]
		if reason != "" {
			reason = " (" + reason + ")"
		}
		h.Problems = append(h.Problems, fmt.Sprintf("%s no running replica that is known to be complete%s: %s accept a possible loss of "+
			"records with `kserver partition elect --all --unclean`",
			english.Plural(w.partitions, "partition has", "partitions have"), reason, e.remedy(w)))
	}
	if e.commitAlone > 0 {
		h.Warnings = append(h.Warnings, fmt.Sprintf("%s three or more replicas, but min.insync.replicas=1. If their brokers fail one after "+
			"another, they stay offline until the last one is back: set it to 2", english.Plural(e.commitAlone, "partition has", "partitions have")))
	}
	if step := e.moreReplicas(); e.singleReplica > 0 && step != "" {
		h.Warnings = append(h.Warnings, fmt.Sprintf("%s a single replica, which is offline while its broker is down, and lost with its disk: "+
			"%s", english.Plural(e.singleReplica, "partition has", "partitions have"), step))
	}
}

// remedy says what to try before an unclean election.
func (e *evaluation) remedy(w *waiters) string {
	var start, check []string
	for _, id := range slices.Sorted(maps.Keys(w.brokers)) {
		if running(e.broker(id).AsBroker) {
			check = append(check, fmt.Sprint("broker ", id))
		} else {
			start = append(start, fmt.Sprint("broker ", id))
		}
	}
	switch {
	case len(start) > 0:
		return "start " + strings.Join(start, " and ") + ", or"
	case len(check) > 0:
		return "if that lasts, check " + strings.Join(check, " and ") + ", or"
	}
	return "if that lasts,"
}
