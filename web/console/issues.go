package console

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"kserver/internal/timespan"
	"kserver/protocol/operations"
)

// issue is a problem that the overview reports.
type issue struct {
	Critical bool // something is unavailable, or data is at risk
	Text     string
	Path     string // the page with details or the fix
	Link     string
}

// issues lists the problems in the cluster's status, and adds warnings that do not make a cluster
// unhealthy. Critical issues come first. disks is nil if it is unknown.
func (v *visit) issues(s status, disks *storage, groups []groupRow) (list []issue) {
	add := func(critical bool, path, link, format string, args ...any) {
		list = append(list, issue{critical, fmt.Sprintf(format, args...), path, link})
	}
	for _, problem := range s.Health.Problems {
		add(s.unavailable(), "/health", "Health", "%s", sentence(problem))
	}
	for _, warning := range s.Health.Warnings {
		add(false, "/health", "Health", "%s", sentence(warning))
	}
	if n := s.Repairs.Total; n > 0 {
		add(false, "/moves", "Repairs", "Damage was found in %s.", english.Plural(n, "replica", ""))
	}
	if n := s.Balancer.Stuck.Total; n > 0 {
		add(false, "/moves", "Moves", "The balancer cannot move %s.", english.Plural(n, "partition", ""))
	}
	for _, n := range s.Nodes {
		if n.State == operations.InMaintenance {
			add(false, "/brokers", "Brokers", "Node %d is in maintenance.", n.ID)
		}
	}
	if disks != nil {
		for _, d := range disks.Dirs {
			switch {
			case d.Failure != nil:
				add(true, "/brokers#disks", "Disks", "Log directory %s of broker %d has failed.", d.Path, d.Broker)
			case d.Full():
				add(true, "/brokers#disks", "Disks", "Log directory %s of broker %d is full: writes are rejected.", d.Path, d.Broker)
			case d.NearlyFull():
				add(false, "/brokers#disks", "Disks", "Log directory %s of broker %d has only %s free.", d.Path, d.Broker,
					byteSize(d.VolumeFree))
			}
		}
	}
	if node := v.handler.node; node != nil {
		f, id := node.Stats(), node.History().Broker
		for _, resource := range f.Saturated {
			inSlowness := resource == "cpu" && s.Limited == "" // which names every such broker
			if !inSlowness {
				add(false, "/node", "This broker", "Broker %d is saturated, which delays clients: %s.", id, saturated(resource))
			}
		}
		if left := time.Until(f.OverdueExpiry); !f.OverdueExpiry.IsZero() {
			if left < 0 {
				add(true, "/node", "This broker", "A certificate of broker %d has expired: clients reject it.", id)
			} else {
				add(false, "/node", "This broker", "A certificate of broker %d expires in %s.", id, timespan.Format(left.Milliseconds()))
			}
		}
	}
	lagging := 0
	for _, g := range groups {
		if g.Lag.High() {
			lagging++
		}
	}
	if lagging == 1 {
		add(false, "/groups?sort=-behind", "Groups", "A group has a lag of more than %s.", timespan.Format(highLag.Milliseconds()))
	} else if lagging > 1 {
		add(false, "/groups?sort=-behind", "Groups", "%d groups have a lag of more than %s.", lagging, timespan.Format(highLag.Milliseconds()))
	}
	slices.SortStableFunc(list, func(a, b issue) int {
		switch {
		case a.Critical == b.Critical:
			return 0
		case a.Critical:
			return -1
		}
		return 1
	})
	return list
}

// saturated describes a saturated resource, given the broker's name for it.
func saturated(resource string) string {
	switch resource {
	case "cpu":
		return "it is short of CPU"
	case "disk":
		return "disk writes are slow"
	case "request_memory":
		return "request memory is exhausted (queued.max.request.bytes)"
	case "workers":
		return "all workers are busy (num.io.threads)"
	case "event_loops":
		return "the event loops are always busy (num.network.threads)"
	}
	return strings.ReplaceAll(resource, "_", " ")
}
