package metrics

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"kserver/internal/health"
	"kserver/protocol/operations"
)

// ClusterPath succeeds while the cluster is healthy, and SafeToStopPath while this node may be stopped.
// Everyone gets the result. The reasons may name users and settings, so they are for those who may read the metrics.
const (
	ClusterPath    = "/healthz/cluster"
	SafeToStopPath = "/healthz/safe-to-stop"
)

const (
	// checkTimeout limits a check of the cluster, which waits for a heartbeat from every node.
	checkTimeout = 10 * time.Second
	// maxChecks limits the concurrent checks of the cluster, so that connections remain for other probes.
	maxChecks = 4
)

// verdict is the result of a check. It has passed if there are no failures.
type verdict struct{ failures, remarks []string }

func (v verdict) withoutReasons() verdict {
	if len(v.failures) == 0 {
		return verdict{}
	}
	return verdict{failures: []string{"the reasons need the same login as " + Path + "; kserver cluster health shows them too"}}
}

func clusterVerdict(s *operations.Status) verdict {
	return verdict{s.Health.Problems, prefixed("not checked: ", s.Health.Unchecked)}
}

func stopVerdict(node int32) func(*operations.Status) verdict {
	return func(s *operations.Status) verdict {
		if n := s.Node(node); n != nil {
			return verdict{n.StopRisks, append(prefixed("warning: ", n.StopWarnings), clusterVerdict(s).remarks...)}
		}
		if s.Controller == operations.NoController {
			return verdict{failures: []string{"the state of this node is unknown: the active controller did not report it"}}
		}
		return verdict{remarks: []string{"this node is not part of the cluster"}}
	}
}

func prefixed(prefix string, sentences []string) (out []string) {
	for _, s := range sentences {
		out = append(out, prefix+s)
	}
	return out
}

// check responds with 200 if judge passes the cluster's status, and otherwise with 503 and the reasons.
func (e *Endpoint) check(checks *Checks, judge func(*operations.Status) verdict) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		defer e.checking.Add(-1)
		if e.checking.Add(1) > maxChecks {
			http.Error(w, "too many checks are in progress", http.StatusServiceUnavailable)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), checkTimeout)
		defer cancel()
		s, err := health.Confirm(ctx, checks.Status, func(s *operations.Status) bool { return len(judge(s).failures) == 0 })
		if err != nil {
			http.Error(w, "[-]"+err.Error(), http.StatusServiceUnavailable)
			return
		}
		v := judge(s)
		if len(v.failures)+len(v.remarks) > 0 {
			if _, refusal := e.admit(r); refusal != nil {
				v = v.withoutReasons()
			}
		}
		if len(v.failures) > 0 {
			http.Error(w, strings.Join(append(prefixed("[-]", v.failures), v.remarks...), "\n"), http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		fmt.Fprintln(w, strings.Join(append([]string{"ok"}, v.remarks...), "\n"))
	}
}

// health registers the metrics that the active controller derives from the cluster's status.
func (c *catalogue) health(src *Sources) {
	const onlyActive = " Only the active controller reports this metric."
	healthy := c.gauge("controller_healthy", "1 if `kserver cluster health` finds no problem, otherwise 0."+onlyActive)
	voters := c.gauge("controller_voters", "Voters of the metadata quorum, by status: up, lagging, down."+onlyActive, "status")
	nodes := c.gauge("controller_nodes", "Nodes of the cluster, by state: in-service, maintenance, draining."+onlyActive, "state")
	unsafe := c.gauge("controller_unsafe_to_stop_nodes",
		"Nodes that must not be stopped now, because a partition or the quorum depends on them while other nodes "+
			"are down or lagging."+onlyActive)
	differs := c.gauge("controller_differing_setting",
		"1 for each setting that all brokers should share, and on which a broker disagrees with the others."+onlyActive,
		"broker", "key", "value", "others")
	c.section(func(s *sink) {
		if !src.ActiveController() {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), countTimeout)
		defer cancel()
		status, err := src.Status(ctx)
		if err != nil || status.Reduced {
			return
		}
		count := func(f *family, is func(*operations.Node) bool, labels ...string) {
			n := int64(0)
			for i := range status.Nodes {
				if is(&status.Nodes[i]) {
					n++
				}
			}
			s.count(f, n, labels...)
		}
		s.flag(healthy, status.Health.Healthy)
		for _, d := range status.Health.Differences {
			if d.Key != operations.ClockKey { // broker_time_seconds has the clocks
				s.count(differs, 1, strconv.Itoa(int(d.Node)), d.Key, d.Value, d.OtherValue)
			}
		}
		count(unsafe, func(n *operations.Node) bool { return !n.SafeToStop })
		for _, role := range []operations.RoleStatus{operations.RoleUp, operations.RoleLagging, operations.RoleDown} {
			count(voters, func(n *operations.Node) bool { return n.Voter && n.AsController == role }, string(role))
		}
		for _, state := range []operations.NodeState{operations.InService, operations.InMaintenance, operations.Draining} {
			count(nodes, func(n *operations.Node) bool { return n.State == state }, string(state))
		}
	})
}
