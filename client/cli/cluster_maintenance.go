package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client"
	"kserver/client/command"
	"kserver/protocol/operations"
)

func newMaintenanceCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "maintenance NODE [on|off]",
		Short: "Keep leadership away from a node while you work on it",
		Long: "Put a node in maintenance (on, the default), and wait until other brokers lead its partitions. The node keeps its\n" +
			"replicas, however long it is down, and does not get leadership back when it restarts. It leads only partitions that have\n" +
			"no other replica in sync. The command refuses if it is not safe to stop the node, or another node is in maintenance.\n\n" +
			"With off, the node is in service again, and gets its leadership back.",
		Example: "  kserver cluster maintenance 2\n  kserver cluster maintenance 2 off",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 && args[1] != "on" && args[1] != "off" {
				return client.Usagef("%s: %q: give on or off", short(cmd), args[1])
			} else if len(args) == 2 {
				return nil
			}
			return exactly("node ID")(cmd, args)
		},
	}
	var change operations.AlterNodeState
	cmd.Flags().BoolVar(&change.Force, "force", false, "continue even if it is not safe to stop the node, or another node is in maintenance")
	dryRun := dryRunFlag(cmd)
	cmd.RunE = c.admin(nodeArgument(&change.Node), func(ctx context.Context, s *session, args []string) error {
		change.State, change.ValidateOnly = operations.InMaintenance, *dryRun
		if slices.Contains(args, "off") {
			change.State = operations.InService
		}
		return maintain(ctx, s, change)
	})
	return cmd
}

func maintain(ctx context.Context, s *session, change operations.AlterNodeState) error {
	id := change.Node
	states, err := s.cluster.nodeStates(ctx)
	if err != nil {
		return err
	}
	before := states.stateOf(id)
	if before == operations.Draining && change.State == operations.InService {
		return client.Failf(client.ExitFailed, "node %d is draining, not in maintenance; to end that: kserver cluster drain %d --cancel", id, id)
	}
	if err := s.cluster.alterState(ctx, change); err != nil {
		return err
	}
	if change.ValidateOnly {
		part := nodePart(id, "is unchanged")
		if before != change.State {
			part = nodePart(id, "could be changed")
			part.Change("state", string(before), string(change.State))
		}
		return s.out.showPlan(command.Plan{part}, command.Plan{part})
	}
	if change.State == operations.InService {
		return showNode(s.out, id, "is in service")
	}
	kept, err := awaitHandover(s, id)
	if err != nil {
		return err
	}
	if kept > 0 {
		s.out.note("warning: node %d still leads %s, which no other broker can lead: they are offline while the node is down",
			id, count(kept, "partition"))
	}
	return showNode(s.out, id, "is in maintenance")
}

// awaitHandover waits until a node leads only the partitions that no other broker can lead, and returns their number.
func awaitHandover(s *session, id int32) (kept int, err error) {
	cancel := fmt.Sprintf("kserver cluster maintenance %d off", id)
	err = s.await(task{name: "the handover", unit: "partition", cancel: cancel, poll: func(ctx context.Context) (r remaining, err error) {
		states, err := s.cluster.nodeStates(ctx)
		if err != nil {
			return r, err
		}
		m, err := s.cluster.adm.Metadata(ctx)
		if err != nil {
			return r, err
		}
		kept = 0
		m.Topics.EachPartition(func(p kadm.PartitionDetail) {
			switch {
			case p.Leader != id:
			case len(without(p.ISR, append(states.inMaintenance, id))) == 0:
				kept++
			default:
				r.items++
			}
		})
		if r.items > 0 && states.stateOf(id) != operations.InMaintenance {
			return r, client.Failf(client.ExitFailed, "node %d is no longer in maintenance: someone has changed its state", id)
		}
		return r, nil
	}})
	return kept, err
}
