package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/protocol/operations"
)

func newDecommissionCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "decommission NODE",
		Short: "Take a node out of the cluster permanently",
		Long: "Take a node out of the cluster: check that the other nodes can do its work, move its replicas to them, remove it from the\n" +
			"quorum's voters, and unregister it. The node may be down. Run the same command again to continue after Ctrl-C.\n\n" +
			"A running node cannot be unregistered. The command then ends when the node has no work left; it gets no new partitions,\n" +
			"even after a restart. Stop it, and run the command again. After that, a node with the same ID joins as a new node.",
		Example: "  kserver cluster decommission 4 --dry-run\n  kserver cluster decommission 4\n  kserver cluster decommission 4 --cancel",
		Args:    exactly("node ID"),
	}
	var id int32
	var o drainOptions
	check := o.addFlags(cmd, "rack placement or min.insync.replicas is weakened, a broker is short of disk space "+
		"or has a shorter retention, or the node has records that an unclean election has lost", &id)
	waitForStop := cmd.Flags().Bool("wait-for-stop", false, "also wait until the node is stopped, and then unregister it")
	ifExists := cmd.Flags().Bool("if-exists", false, "do not fail if the cluster has no such node")
	cmd.RunE = c.admin(func(args []string) error {
		if *waitForStop && (o.noWait || o.cancel) {
			return client.Usagef("%s: --wait-for-stop cannot be combined with --no-wait or --cancel", short(cmd))
		}
		return check(args)
	}, func(ctx context.Context, s *session, _ []string) error {
		d, err := newDrain(ctx, s, id, o)
		if err != nil {
			return err
		}
		quorum, err := s.cluster.controllers(ctx)
		if err != nil {
			return err
		}
		m := decommission{drain: d, quorum: quorum, waitForStop: *waitForStop}
		switch exists, err := m.exists(ctx); {
		case err != nil:
			return err
		case !exists && *ifExists:
			return showNode(s.out, id, "is not part of the cluster")
		case !exists:
			return noSuchNode(id)
		case o.cancel:
			return m.undo(ctx)
		}
		return m.run(ctx)
	})
	return cmd
}

// decommission takes a node out of the cluster. Each step follows from the state of the cluster, so the
// command can be repeated at any point.
type decommission struct {
	*drain
	quorum      []controllerLine
	waitForStop bool
	gaveUp      bool // giveUp has run
}

func (m *decommission) isVoter() bool { return slices.Contains(voters(m.quorum), m.id) }

func (m *decommission) isController() bool {
	return slices.ContainsFunc(m.quorum, func(c controllerLine) bool { return c.ID == m.id && c.Role != roleBroker })
}

func (m *decommission) exists(ctx context.Context) (bool, error) {
	if m.isController() || m.partitions > 0 || m.layout.stateOf(m.id) != operations.InService {
		return true, nil
	}
	return m.cluster.registered(ctx, m.id)
}

func (m *decommission) undo(ctx context.Context) error {
	if m.begun() && m.isController() && !m.isVoter() {
		m.out.note("node %d is not a voter; to make it one: kserver cluster add %d", m.id, m.id)
	}
	return m.drain.undo(ctx)
}

func (m *decommission) run(ctx context.Context) error {
	if err := m.check(ctx); err != nil {
		return err
	}
	// The controller moves a few replicas at a time, and knows the disks best. But it never drops a
	// replica, and never fills a disk beyond its limit.
	own := m.moves
	if m.managed && !m.force {
		own = shrinking(m.moves)
	}
	if m.dryRun {
		part := m.describe("", own)
		part.Done, part.Title = "could be decommissioned", fmt.Sprintf("node %d could be decommissioned", m.id)
		if m.partitions > 0 {
			part.Change("replicas on the node", fmt.Sprint(m.partitions), "0")
		}
		if m.isVoter() {
			noteVoterRemoved(&part, voters(m.quorum), m.id)
		}
		return m.showPlan(ctx, part)
	}
	if m.force && m.holdsUpMoves() {
		return m.giveUp(ctx)
	}
	m.noWait = m.noWait && m.partitions > 0
	if err := m.drain.run(ctx, own); err != nil {
		return err
	}
	if m.noWait {
		m.out.note("to complete the decommission, run the command again without --no-wait")
		return showNode(m.out, m.id, "is draining")
	}
	if err := m.leaveQuorum(); err != nil {
		return err
	}
	return m.finish()
}

// holdsUpMoves reports whether a move waits for the node to return after an unclean election.
func (m *decommission) holdsUpMoves() bool {
	held := m.layout.partitions(func(p kadm.PartitionDetail) bool { return slices.Contains(m.layout.keptFor(p), m.id) })
	return len(held) > 0 && !m.gaveUp
}

// giveUp unregisters the node first, which completes those moves, and then decommissions what is left of it.
func (m *decommission) giveUp(ctx context.Context) (err error) {
	if err := m.cluster.unregister(ctx, m.id); err != nil && !errors.Is(err, kerr.BrokerIDNotRegistered) {
		return err
	}
	if m.drain, err = newDrain(ctx, m.session, m.id, m.drainOptions); err != nil {
		return err
	}
	m.gaveUp = true
	return m.run(ctx)
}

// check fails unless the other nodes can take over the node's replicas and its vote.
func (m *decommission) check(ctx context.Context) error {
	if err := m.checkQuorum(ctx); err != nil {
		return err
	}
	if m.partitions > 0 || m.layout.runs(m.id) {
		if err := m.plan(ctx); err != nil {
			return err
		}
	}
	r := review{risks: slices.Concat(m.layout.leaderless(m.moves), m.weakened, m.cluster.shorterRetention(ctx, m.layout, m.moves))}
	unchecked := m.force || len(shrinking(m.moves)) > 0 // by the controller, which would refuse
	if unchecked || !m.layout.hasStates {
		r.risks = append(r.risks, m.layout.reviewDisks(m.moves, nil, m.disks).all()...)
	}
	// A decommission that has begun was checked then. A problem that came up since only delays it, unless
	// this run would drop replicas.
	if err := verdict(m.out, r, m.force || m.begun() && len(shrinking(m.moves)) == 0); err != nil {
		return err
	}
	return m.checkState(ctx, m.isController(), unchecked)
}

// checkQuorum fails if the quorum would have no majority without the node.
func (m *decommission) checkQuorum(ctx context.Context) error {
	if !m.isVoter() {
		return nil
	}
	others := without(voters(m.quorum), []int32{m.id})
	if len(others) == 0 {
		return client.Failf(client.ExitFailed, "node %d is the only voter; first add another one with kserver cluster add", m.id)
	}
	if err := m.cluster.need(ctx, "removing a controller", kmsg.RemoveRaftVoter); err != nil {
		return err
	}
	status, err := client.DescribeStatus(ctx, m.cluster.cl)
	if errors.Is(err, client.ErrUnsupported) || err == nil && status.Reduced {
		return nil // the controller checks this when the voter is removed
	} else if err != nil {
		return err
	}
	down := slices.DeleteFunc(slices.Clone(others), func(id int32) bool { n := status.Node(id); return n == nil || n.Up })
	if 2*len(down) >= len(others) {
		return client.Failf(client.ExitFailed, "without node %d, the quorum would have no majority; "+
			"first start or remove the voters that are down (%s)", m.id, ids(down))
	}
	return nil
}

// leaveQuorum removes the node from the voters. If it is the active controller, that causes a failover.
func (m *decommission) leaveQuorum() error {
	if !m.isController() {
		return nil
	}
	err := m.await(task{name: "the decommission", unit: "voter", poll: func(ctx context.Context) (r remaining, err error) {
		if _, err = m.cluster.removeVoter(ctx, m.id); errors.Is(err, kerr.VoterNotFound) { // an earlier attempt has succeeded
			err = nil
		}
		return r, err
	}})
	if left := len(voters(m.quorum)) - 1; err == nil && m.isVoter() && left < 3 {
		m.out.note("warning: with %s left, the quorum is unavailable if any voter fails; use three or five", count(left, "voter"))
	}
	return err
}

// finish unregisters the node if it is stopped. A running broker would only register again.
func (m *decommission) finish() error {
	running := false
	err := m.await(task{name: "the decommission", unit: "node", poll: func(ctx context.Context) (r remaining, err error) {
		if running, err = m.isRunning(ctx); err != nil {
			return r, err
		}
		if running && m.waitForStop {
			return remaining{items: 1, waiting: []string{fmt.Sprintf("node %d has no work left; stop it now", m.id)}}, nil
		}
		if running {
			return r, nil
		}
		if err = m.cluster.unregister(ctx, m.id); errors.Is(err, kerr.BrokerIDNotRegistered) {
			err = nil
		}
		return r, err
	}})
	switch {
	case err != nil:
		return err
	case running:
		return showNodeAs(m.out, m.id, "is ready to stop",
			fmt.Sprintf("has no work left: stop it, then run kserver cluster decommission %d again", m.id))
	}
	return showNode(m.out, m.id, "is no longer part of the cluster")
}

// isRunning reports whether the node runs. For a broker that does not, it also checks that it has got no
// new partition before it stopped.
func (m *decommission) isRunning(ctx context.Context) (bool, error) {
	if m.managed {
		status, err := m.cluster.controllerStatus(ctx)
		if err != nil {
			return false, err
		}
		switch n := status.Node(m.id); {
		case n != nil && n.State != operations.Draining:
			return false, cancelled(m.id)
		case n != nil && n.Up:
			return true, nil
		}
	}
	metadata, err := m.cluster.adm.Metadata(ctx)
	if err != nil || slices.Contains(metadata.Brokers.NodeIDs(), m.id) {
		return true, err
	}
	if n := len(replicasOn(metadata.Topics, m.id)); n > 0 {
		return false, client.Failf(client.ExitFailed, "node %d got %s before it stopped; run the command again", m.id, count(n, "new partition"))
	}
	return false, nil
}
