package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"kserver/client"
	"kserver/protocol/operations"
)

// stopReport is the result of kserver cluster health for several nodes. Its verdict has the field names of a single node's.
type stopReport struct {
	Nodes        []operations.Node `json:"nodes"`
	SafeToStop   bool              `json:"safe_to_stop"`
	StopRisks    []string          `json:"stop_risks"`
	StopWarnings []string          `json:"stop_warnings"`
	Unchecked    []string          `json:"unchecked"`
}

// checkTogether checks whether several nodes may be stopped at the same time.
func checkTogether(s *session, nodes []int32, wait bool) error {
	once := func(ctx context.Context) (*stopReport, error) { return newStopReport(ctx, s, nodes) }
	r, err := ask(s, wait, once, func(r *stopReport) []string { return r.StopRisks })
	if err != nil {
		return err
	}
	err = s.out.show(r, func(w io.Writer) error {
		var text strings.Builder
		if r.SafeToStop {
			fmt.Fprintf(&text, "nodes %s are safe to stop together\n", ids(nodes))
		}
		labelled(&text, "risk", r.StopRisks)
		labelled(&text, "warning", r.StopWarnings)
		labelled(&text, "not checked", r.Unchecked)
		_, err := io.WriteString(w, text.String())
		return err
	})
	if err == nil && !r.SafeToStop {
		return client.Failf(client.ExitFailed, "nodes %s are not safe to stop together", ids(nodes))
	}
	return err
}

func newStopReport(ctx context.Context, s *session, nodes []int32) (*stopReport, error) {
	status, err := healthCheck{session: s, node: nodes[0]}.once(ctx)
	if err != nil {
		return nil, err
	}
	r := &stopReport{StopRisks: []string{}, StopWarnings: []string{}, Unchecked: orEmpty(status.Health.Unchecked)}
	for _, id := range nodes {
		n := status.Node(id)
		if n == nil {
			return nil, missingNode(status, id)
		}
		r.Nodes = append(r.Nodes, withEmptyLists(*n))
		for _, risk := range n.StopRisks {
			r.StopRisks = append(r.StopRisks, fmt.Sprintf("node %d: %s", id, risk))
		}
		for _, warning := range n.StopWarnings {
			r.StopWarnings = append(r.StopWarnings, fmt.Sprintf("node %d: %s", id, warning))
		}
	}
	if len(r.StopRisks) > 0 { // the cluster may be unable to say more
		return r, nil
	}
	risks, unchecked, err := client.RisksTogether(ctx, s.cluster.cl, status, nodes)
	r.SafeToStop, r.StopRisks, r.Unchecked = len(risks) == 0, orEmpty(risks), slices.Compact(append(r.Unchecked, unchecked...))
	return r, err
}
