package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kserver/client"
	"kserver/internal/health"
	"kserver/protocol/operations"
)

// shownPartitions limits the partitions that the text output names for each problem.
const shownPartitions = 10

func newHealthCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check whether the cluster is healthy, or whether a node may be stopped",
		Long: `Check whether the cluster is healthy: it has an active controller, all brokers and voters are up, no log
directory is offline, full or stalled, no disk or link is far slower than the others, and all replicas are in
sync and undamaged. The exit code is 0 if it is healthy, and 1 if not. With an object store, the command also shows
the topics that are not backed up, and the age of the oldest change that each kind of backup lacks. Throttled
clients, a lack of CPU, a somewhat slow broker and uneven load are warnings, which do not change the exit code.

With --node, check whether that node may be stopped now. It may not if a partition would go offline or below
min.insync.replicas, or if the quorum would lose its majority. An outage that waiting cannot avoid, such as
that of a partition with a single replica, is only a warning. With several nodes, check whether they may be
stopped at the same time.

With --wait, repeat the check until it passes, also while no broker responds. The wait has no limit unless
you give --timeout.`,
		Example: "  kserver cluster health\n  kserver cluster health --node 2\n  kserver cluster health --wait --timeout 10m",
		Args:    exactly(),
	}
	nodes := cmd.Flags().StringArray("node", nil, "check whether the node with this `ID` may be stopped now; may be repeated, or a list")
	wait := cmd.Flags().Bool("wait", false, "wait until the check passes")
	cmd.RunE = c.run(func(s *session, _ []string) error {
		check := healthCheck{session: s, node: wholeCluster}
		if err := s.out.checkOutput(); err != nil {
			return err
		}
		var stopped []int32
		for _, list := range *nodes {
			for text := range strings.SplitSeq(list, ",") {
				if err := nodeArgument(&check.node)([]string{text}); err != nil {
					return err
				}
				stopped = append(stopped, check.node)
			}
		}
		if stopped = slices.Compact(slices.Sorted(slices.Values(stopped))); len(stopped) > 1 {
			return checkTogether(s, stopped, *wait)
		}
		status, err := ask(s, *wait, check.once, check.objections)
		if err != nil {
			return err
		}
		if check.node != wholeCluster {
			return showSafeToStop(s.out, status, check.node)
		}
		found, unchecked := findSlowness(s, status)
		for _, f := range found {
			status.Health.Warnings = append(status.Health.Warnings, f.Text)
		}
		status.Health.Unchecked = append(status.Health.Unchecked, unchecked...)
		return showHealth(s.out, status)
	})
	return cmd
}

// healthCheck is one run of kserver cluster health.
type healthCheck struct {
	*session
	node int32 // the node to stop, or wholeCluster
}

const wholeCluster = -1

// objections returns the reasons why the check fails.
func (h healthCheck) objections(s *operations.Status) []string {
	if n := s.Node(h.node); n != nil {
		return n.StopRisks
	}
	return s.Health.Problems
}

// once returns the current status. With --node, the status has that node.
func (h healthCheck) once(ctx context.Context) (*operations.Status, error) {
	if h.cluster.cl == nil {
		if err := h.cluster.open(ctx); err != nil {
			return nil, err
		}
	}
	s, err := health.Confirm(ctx, func(ctx context.Context) (*operations.Status, error) { return client.Status(ctx, h.cluster.cl) },
		func(s *operations.Status) bool { return len(h.objections(s)) == 0 })
	if err != nil || h.node == wholeCluster || s.Node(h.node) != nil {
		return s, err
	}
	return nil, missingNode(s, h.node)
}

// missingNode returns the error for a node that a status lacks.
func missingNode(s *operations.Status, id int32) error {
	if s.Controller == operations.NoController { // a broker does not know all controllers
		return client.Failf(client.ExitUnreachable, "the state of node %d is unknown: the active controller did not report it", id)
	}
	return client.Failf(client.ExitNotFound, "the cluster has no node %d", id)
}

func showSafeToStop(out *output, status *operations.Status, id int32) error {
	n := status.Node(id)
	report := struct {
		operations.Node
		Unchecked []string `json:"unchecked"`
	}{withEmptyLists(*n), orEmpty(status.Health.Unchecked)}
	err := out.show(report, func(w io.Writer) error {
		var text strings.Builder
		if n.SafeToStop {
			fmt.Fprintf(&text, "node %d is safe to stop\n", n.ID)
		}
		labelled(&text, "risk", n.StopRisks)
		labelled(&text, "warning", n.StopWarnings)
		labelled(&text, "not checked", report.Unchecked)
		_, err := io.WriteString(w, text.String())
		return err
	})
	if err == nil && !n.SafeToStop {
		return client.Failf(client.ExitFailed, "node %d is not safe to stop", n.ID)
	}
	return err
}

func showHealth(out *output, status *operations.Status) error {
	report := struct {
		operations.Health
		Controller int32             `json:"controller"`
		Nodes      []operations.Node `json:"nodes"`
	}{status.Health, status.Controller, []operations.Node{}}
	report.Problems, report.Unchecked = orEmpty(report.Problems), orEmpty(report.Unchecked)
	for _, l := range []*operations.List[operations.Partition]{&report.Offline, &report.UnderMinISR, &report.UnderReplicated} {
		l.Items = orEmpty(l.Items)
	}
	for _, n := range status.Nodes {
		report.Nodes = append(report.Nodes, withEmptyLists(n))
	}
	err := out.show(report, func(w io.Writer) error {
		var text strings.Builder
		if report.Healthy {
			text.WriteString("the cluster is healthy\n")
		}
		labelled(&text, "problem", report.Problems)
		labelled(&text, "offline", partitionNames(report.Offline))
		labelled(&text, "below min ISR", partitionNames(report.UnderMinISR))
		labelled(&text, "under-replicated", partitionNames(report.UnderReplicated))
		labelled(&text, "warning", report.Warnings)
		labelled(&text, "preferred racks", firstNames(report.UnmetRacks, describeUnmet))
		labelled(&text, "not checked", report.Unchecked)
		if b := report.Backup; b != nil {
			labelled(&text, "not backed up", firstNames(b.Unprotected, func(t operations.UnprotectedTopic) string { return t.Topic }))
			labelled(&text, "age of the backup", []string{health.BackupLags(b)})
			labelled(&text, "recovery point", []string{health.RecoveryPoint(b)})
		}
		if _, err := fmt.Fprintln(w, text.String()); err != nil {
			return err
		}
		return Table(w, "NODE BROKER CONTROLLER STATE SAFE-TO-STOP", nodeRows(status))
	})
	if err == nil && !report.Healthy {
		return client.Failf(client.ExitFailed, "the cluster is not healthy")
	}
	return err
}

func nodeRows(status *operations.Status) (rows [][]string) {
	for _, n := range status.Nodes {
		controller, safe := string(n.AsController), "yes"
		switch {
		case n.ID == status.Controller:
			controller = "active"
		case controller != "" && !n.Voter:
			controller += " (not a voter)"
		}
		switch {
		case !n.SafeToStop:
			safe = "no"
		case len(n.StopWarnings) > 0:
			safe = "yes, with an outage"
		}
		rows = append(rows, []string{fmt.Sprint(n.ID), string(n.AsBroker), controller, string(n.State), safe})
	}
	return rows
}

func withEmptyLists(n operations.Node) operations.Node {
	n.StopRisks, n.StopWarnings = orEmpty(n.StopRisks), orEmpty(n.StopWarnings)
	return n
}

// labelled writes each sentence on its own line, after a label.
func labelled(text *strings.Builder, label string, sentences []string) {
	for _, sentence := range sentences {
		fmt.Fprintf(text, "%s: %s\n", label, visible(sentence))
	}
}

// partitionNames returns one line with the first partitions of a list, or none if the list names none.
func partitionNames(l operations.List[operations.Partition]) []string {
	return firstNames(l, func(p operations.Partition) string { return fmt.Sprintf("%s/%d", p.Topic, p.Index) })
}

func firstNames[T any](l operations.List[T], name func(T) string) []string {
	var names []string
	for _, item := range l.Items[:min(len(l.Items), shownPartitions)] {
		names = append(names, name(item))
	}
	if len(names) == 0 {
		return nil
	}
	line := strings.Join(names, ", ")
	if more := l.Total - len(names); more > 0 {
		line += fmt.Sprintf(" and %d more", more)
	}
	return []string{line}
}
