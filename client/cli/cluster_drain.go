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

// drainOptions holds the flags that drain and decommission share.
type drainOptions struct {
	moveOptions
	fewer, cancel bool
}

// addFlags adds the flags, and returns the check of the command line, which also parses the node ID.
func (o *drainOptions) addFlags(cmd *cobra.Command, forced string, id *int32) func([]string) error {
	cmd.Flags().SortFlags = false
	cmd.Flags().BoolVar(&o.fewer, "fewer-replicas", false, "reduce the replication factor by one for partitions that no other broker can take")
	o.moveOptions.addFlags(cmd, forced)
	cmd.Flags().BoolVar(&o.cancel, "cancel", false, "put the node back in service, and cancel the moves away from it")
	dryRun := dryRunFlag(cmd)
	return func(args []string) error {
		o.dryRun = *dryRun
		if o.cancel && (o.fewer || o.force || o.noWait || o.throttle != 0) {
			return client.Usagef("%s: --cancel takes no --fewer-replicas, --throttle, --force or --no-wait", short(cmd))
		}
		return nodeArgument(id)(args)
	}
}

func newDrainCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "Reassign all partitions of a broker to other brokers",
		Long: "Reassign all replicas of a broker to other brokers, and wait until the reassignment completes. The command prefers racks\n" +
			"that have no replica of the partition yet. The broker may be down.\n\n" +
			"The broker gets no new partitions until you run the command with --cancel, or remove the node. While any node\n" +
			"runs Apache Kafka, stop the broker after the drain instead.",
		Example: "  kserver cluster drain 3\n  kserver cluster drain 3 --cancel",
		Args:    exactly("node ID"),
	}
	var id int32
	var o drainOptions
	check := o.addFlags(cmd, "a broker is short of disk space, or has a shorter retention", &id)
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, _ []string) error {
		d, err := newDrain(ctx, s, id, o)
		switch {
		case err != nil:
			return err
		case o.cancel:
			return d.undo(ctx)
		}
		if err := d.plan(ctx); err != nil {
			return err
		}
		risks := append(d.layout.reviewDisks(d.moves, nil, d.disks).all(), s.cluster.shorterRetention(ctx, d.layout, d.moves)...)
		if err := verdict(s.out, review{risks: risks}, o.force); err != nil {
			return err
		}
		warnAll(s.out, d.weakened)
		// The moves are all started here, so the controller need not check that it could make them.
		if err := d.checkState(ctx, false, true); err != nil {
			return err
		}
		if o.dryRun {
			return d.showPlan(ctx, d.describe("could be drained", d.moves))
		}
		switch err := d.run(ctx, d.moves); {
		case err != nil:
			return err
		case d.partitions == 0:
			return showNode(s.out, id, "has no partitions")
		case o.noWait:
			moving := count(d.partitions, "partition")
			return showNodeAs(s.out, id, "gives "+moving+" to others", "is moving "+moving+" to other brokers")
		}
		return showNode(s.out, id, "has no partitions left")
	})
	return cmd
}

// drain moves all replicas away from a node.
type drain struct {
	*session
	drainOptions
	id         int32
	layout     *layout
	partitions int // on the node, including those that an earlier run began to move

	// The fields below are set by plan.
	moves    []move
	disks    disks
	weakened []string // the findings of layout.weakened

	// managed is true if the controller can mark the node as draining. It then keeps new replicas off the
	// node, and moves the remaining ones. forceState skips its checks. Both are set by checkState.
	managed, forceState bool
}

func newDrain(ctx context.Context, s *session, id int32, o drainOptions) (*drain, error) {
	l, err := s.cluster.planningLayout(ctx)
	if err != nil {
		return nil, err
	}
	return &drain{session: s, drainOptions: o, id: id, layout: l, partitions: len(replicasOn(l.topics, id))}, nil
}

// begun reports whether the node is draining already.
func (d *drain) begun() bool { return slices.Contains(d.layout.draining, d.id) }

// plan chooses the new replicas. It fails if there are too few brokers, or the topic policy wants more replicas.
func (d *drain) plan(ctx context.Context) error {
	l := d.layout
	if len(without(l.open(), []int32{d.id})) == 0 {
		return client.Failf(client.ExitFailed, "no other running broker can take the partitions of node %d", d.id)
	}
	d.moves = l.place(l.topics.Names(), 0, d.id)
	if stuck := len(shrinking(d.moves)); stuck > 0 && !d.fewer {
		unavailable := ""
		if closed := without(l.registered(), append(l.open(), d.id)); len(closed) > 0 {
			unavailable = fmt.Sprintf(", or is down, draining or in maintenance (%s)", ids(closed))
		}
		return client.Failf(client.ExitFailed, "%s on node %d cannot move: every other broker already has a replica of the partition%s; "+
			"add a broker, or give --fewer-replicas", count(stuck, "replica"), d.id, unavailable)
	}
	if err := checkMinFactor(ctx, d.cluster, l, d.moves); err != nil {
		return err
	}
	d.disks = d.cluster.disks(ctx, l.involved(d.moves))
	minISR, err := d.cluster.minISR(ctx, topicsOf(d.moves))
	d.weakened = l.weakened(d.moves, minISR)
	return err
}

// shrinking returns the moves that reduce the replication factor.
func shrinking(moves []move) []move {
	return slices.DeleteFunc(slices.Clone(moves), func(m move) bool { return len(m.to) == len(m.from) })
}

// checkState asks the controller whether it can mark the node as draining. It marks brokers, and other
// nodes only if anyNode is true.
func (d *drain) checkState(ctx context.Context, anyNode, force bool) error {
	d.managed, d.forceState = d.layout.hasStates && (anyNode || d.layout.has(d.id)), force
	if d.managed {
		return d.cluster.alterState(ctx, operations.AlterNodeState{Node: d.id, State: operations.Draining, Force: force, ValidateOnly: true})
	}
	if d.layout.runs(d.id) {
		d.out.note("node %d can get new partitions until it is stopped, because this cluster does not have %s 1", d.id, kserverFeature)
	}
	return nil
}

// describe returns the plan of a dry run, which lists the given moves.
func (d *drain) describe(done string, moves []move) command.PlanPart {
	part := nodePart(d.id, done)
	if len(d.moves) == 0 {
		part = nodePart(d.id, "has no partitions")
	}
	if d.managed && !d.begun() {
		part.Change("state", string(d.layout.stateOf(d.id)), string(operations.Draining))
	}
	for _, m := range moves {
		part.Change("replicas of "+m.String(), ids(m.from), ids(m.to))
	}
	if len(d.moves) > 0 {
		part.Add("to copy", d.layout.toCopy(d.moves, d.disks))
		part.MarkVolatile()
	}
	return part
}

// showPlan prints a plan that the command has made itself. Kafka has no dry run for reassignments.
func (d *drain) showPlan(ctx context.Context, part command.PlanPart) error {
	if err := d.cluster.mayAlterCluster(ctx); err != nil {
		return err
	}
	return d.out.showPlan(command.Plan{part}, command.Plan{part})
}

// run starts the given moves, marks the node as draining, and waits until it is empty.
func (d *drain) run(ctx context.Context, moves []move) error {
	topics := topicsOf(slices.Concat(d.moves, d.layout.reversals(d.layout.partitions(d.leaves))))
	return throttled(ctx, d.session, d.layout, topics, d.moves, d.leaves, d.throttle, func() (complete bool, err error) {
		// The policy does not limit internal topics, so they go last, in case it refuses what plan could not foresee.
		for _, internal := range []bool{false, true} {
			part := slices.DeleteFunc(slices.Clone(moves), func(m move) bool { return isSystemTopic(d.layout.topics[m.topic]) != internal })
			if err := d.cluster.startMoves(part, placed); err != nil {
				return false, err
			}
		}
		if d.managed {
			ctx, cancel := d.cluster.step()
			defer cancel()
			change := operations.AlterNodeState{Node: d.id, State: operations.Draining, Force: d.forceState, Rate: int64(d.cluster.moveRate)}
			if err := d.cluster.alterState(ctx, change); err != nil {
				return false, err
			}
		}
		if d.noWait {
			return false, nil
		}
		err = d.awaitEmpty()
		return err == nil, err
	})
}

// leaves reports whether a reassignment in progress removes the node's replica of a partition.
func (d *drain) leaves(p kadm.PartitionDetail) bool {
	return slices.Contains(p.Replicas, d.id) && !slices.Contains(d.layout.target(p), d.id)
}

// awaitEmpty waits until the node has no replicas.
func (d *drain) awaitEmpty() error {
	cancel := fmt.Sprintf("%s %d --cancel", d.cmd.CommandPath(), d.id)
	onNode := func(p kadm.PartitionDetail) bool { return slices.Contains(p.Replicas, d.id) }
	if !d.managed {
		return awaitMoves(d.session, cancel, func(_ *layout, p kadm.PartitionDetail) bool { return onNode(p) })
	}
	return d.await(task{name: "the drain", unit: "partition", cancel: cancel, poll: func(ctx context.Context) (remaining, error) {
		status, err := d.cluster.controllerStatus(ctx)
		if err != nil {
			return remaining{}, err
		}
		l, err := d.cluster.layout(ctx)
		if err != nil {
			return remaining{}, err
		}
		r := d.cluster.movesRemaining(ctx, l, l.partitions(onNode))
		switch node := status.Node(d.id); {
		case node == nil:
		case node.State != operations.Draining:
			return r, cancelled(d.id)
		default:
			r.items = max(r.items, node.Replicas) // it also counts the topics that this user may not see
		}
		r.waiting = append(r.waiting, obstacles(status.Balancer, l, d.id)...)
		return r, nil
	}})
}

func cancelled(id int32) error {
	return client.Failf(client.ExitFailed, "node %d is no longer draining: someone has put it back in service", id)
}

// obstacles says why the balancer does not move replicas away from a node.
func obstacles(b operations.Balancer, l *layout, id int32) (reasons []string) {
	for _, stuck := range b.Stuck.Items {
		if name := (topicPartition{stuck.Topic, stuck.Index}); slices.Contains(l.detail(name).Replicas, id) {
			reasons = append(reasons, fmt.Sprintf("%s cannot move: %s", name, stuck.Reason))
		}
	}
	return reasons
}

// undo puts the node back in service. It cancels the moves away from the node, unless the node is down:
// those moves then restore the replication.
func (d *drain) undo(ctx context.Context) error {
	// With node states, moves away from a node in service are someone else's.
	reverts := d.layout.runs(d.id) && (d.begun() || !d.layout.hasStates)
	if d.dryRun {
		part := nodePart(d.id, "could be put back in service")
		if d.begun() {
			part.Change("state", string(operations.Draining), string(operations.InService))
		}
		for _, m := range d.layout.reversals(d.layout.partitions(d.leaves)) {
			if reverts {
				part.Change("target replicas of "+m.String(), ids(m.from), ids(m.to))
			}
		}
		return d.showPlan(ctx, part)
	}
	if d.begun() {
		if err := d.cluster.alterState(ctx, operations.AlterNodeState{Node: d.id, State: operations.InService}); err != nil {
			return err
		}
	}
	if reverts {
		var err error
		if d.layout, err = d.cluster.layout(ctx); err != nil { // the controller may have begun more moves
			return err
		}
		if err := revertMoves(d.session, d.layout.reversals(d.layout.partitions(d.leaves)), placed); err != nil {
			return err
		}
	}
	return showNode(d.out, d.id, "is not draining")
}

// replicasOn lists the partitions that have a replica on a broker, sorted by name.
func replicasOn(topics kadm.TopicDetails, id int32) []kadm.PartitionDetail {
	return (&layout{topics: topics}).partitions(func(p kadm.PartitionDetail) bool { return slices.Contains(p.Replicas, id) })
}
