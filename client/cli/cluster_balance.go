package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client"
	"kserver/client/command"
	"kserver/protocol/operations"
)

// freshPlanWait is how long --dry-run waits for a plan that includes the latest changes. In a cluster that
// changes all the time, it then shows the last one.
const freshPlanWait = 5 * time.Second

func newBalanceCommand(c *connection) *cobra.Command {
	var noWait, cancel, traffic bool
	var measure time.Duration
	var unpin []string
	cmd := &cobra.Command{
		Use:   "balance",
		Short: "Show or carry out the controller's plan to balance the cluster",
		Long: "Carry out the plan of the controller's balancer once, without its usual delay and even if it is off (balancer.enable),\n" +
			"and show the progress. The plan evens out each topic and the brokers' replicas, bytes and leaders, spreads replicas over\n" +
			"racks, and replaces brokers that are gone. --dry-run shows the balancer's state and plan, and the partitions that cannot move.\n\n" +
			"--traffic instead measures the bytes of producers and consumers, and moves a few leaders away from the busiest broker if\n" +
			"that lowers its traffic by 10 % or more. It copies no data. The balancer then leaves the leaders of these topics alone\n" +
			"until brokers are added or removed, or you give --unpin.\n\n" +
			"Partitions that you have assigned to brokers yourself are pinned: the balancer leaves them where they are until you\n" +
			"give --unpin. This command needs kserver's controllers.",
		Example: "  kserver cluster balance --dry-run\n  kserver cluster balance\n  kserver cluster balance --traffic --dry-run\n" +
			"  kserver cluster balance --unpin orders",
		Args: exactly(),
	}
	f := cmd.Flags()
	f.BoolVar(&noWait, "no-wait", false, "return as soon as the balancer has the order")
	f.BoolVar(&cancel, "cancel", false, "withdraw the order of an earlier run; the moves in progress complete")
	f.StringSliceVar(&unpin, "unpin", nil, "only let the balancer move the partitions and leaders of these `topics` again")
	f.BoolVar(&traffic, "traffic", false, "move leaders away from the broker with the most traffic")
	f.DurationVar(&measure, "measure", operations.LoadWindow, "how long --traffic measures")
	dryRun := dryRunFlag(cmd)
	check := func([]string) error {
		if countTrue(noWait, cancel, f.Changed("unpin")) > 1 {
			return client.Usagef("give only one of --no-wait, --cancel and --unpin")
		}
		if traffic && (noWait || cancel || f.Changed("unpin")) {
			return client.Usagef("--traffic cannot be combined with --no-wait, --cancel or --unpin")
		}
		if f.Changed("measure") && (!traffic || measure < operations.HistoryInterval || measure > maxMeasure) {
			return client.Usagef("--measure needs --traffic, and a time from %v to %v", operations.HistoryInterval, maxMeasure)
		}
		if f.Changed("unpin") && len(unpin) == 0 {
			return client.Usagef("--unpin needs a topic")
		}
		return nil
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, _ []string) error {
		switch {
		case traffic:
			return balanceTraffic(s, measure, *dryRun)
		case len(unpin) > 0:
			return unpinTopics(ctx, s, unpin, *dryRun)
		case cancel:
			return stopBalancing(ctx, s, *dryRun)
		case *dryRun:
			return showBalancerPlan(ctx, s)
		}
		if err := client.AlterBalancer(ctx, s.cluster.cl, operations.AlterBalancer{Action: operations.BalanceOnce}); err != nil {
			return err
		}
		if noWait {
			return showDone(s.out, "the balancer is carrying out its plan")
		}
		return awaitBalance(s)
	})
	return cmd
}

// showDone prints the result of an order to the balancer.
func showDone(out *output, text string) error {
	return out.show(map[string]string{"done": text}, func(w io.Writer) error {
		_, err := fmt.Fprintln(w, text)
		return err
	})
}

// balancerStatus returns a status that comes from the active controller.
func balancerStatus(ctx context.Context, cc *clusterClient) (*operations.Status, error) {
	status, err := client.DescribeStatus(ctx, cc.cl)
	switch {
	case err != nil:
		return nil, err
	case status.Controller == operations.NoController:
		return nil, client.Failf(client.ExitUnreachable, "the cluster has no active controller")
	case status.Reduced:
		return nil, client.Failf(client.ExitUnsupported, "the cluster has no balancer: %w", client.ErrUnsupported)
	}
	return status, nil
}

// freshStatus is balancerStatus, but waits a moment if the balancer's plan is outdated.
func freshStatus(ctx context.Context, cc *clusterClient) (*operations.Status, error) {
	for end := time.Now().Add(min(freshPlanWait, cc.conn.Timeout/2)); ; time.Sleep(2 * minPollPause) {
		status, err := balancerStatus(ctx, cc)
		if err != nil || !status.Balancer.Outdated || time.Now().After(end) {
			return status, err
		}
	}
}

func showBalancerPlan(ctx context.Context, s *session) error {
	status, err := freshStatus(ctx, s.cluster)
	if err != nil {
		return err
	}
	b := &status.Balancer
	plan := balancerPlan(b)
	if s.embedded != nil {
		return s.out.showPlan(plan, nil)
	}
	defer noteSkew(s, status)
	return s.out.show(b, func(w io.Writer) error {
		state := "balancer: " + string(b.State)
		if b.Reason != "" {
			state += ". " + b.Reason
		}
		if p := status.MovesProgress; status.Moves.Total > 0 {
			state += fmt.Sprintf("\n%s in progress, %s of %s copied", count(status.Moves.Total, "move"), byteSize(p.CopiedBytes), byteSize(p.TotalBytes))
		}
		_, err := fmt.Fprintln(w, state)
		return errors.Join(err, printPlan(w, plan))
	})
}

// balancerPlan describes the moves that the command would carry out, and the partitions that are stuck, pinned or held.
func balancerPlan(b *operations.Balancer) command.Plan {
	planned, bytes := b.Plan, b.PlanBytes
	if b.OnRequest.Total > 0 {
		planned, bytes = b.OnRequest, b.OnRequestBytes
	}
	moves := command.NewPart("partitions", "", "could move")
	moves.Title = count(planned.Total, "move") + " planned"
	for _, m := range planned.Items {
		moves.Change("replicas of "+topicPartition{m.Topic, m.Index}.String(), ids(m.From), ids(m.To))
		moves.Changes[len(moves.Changes)-1].Note = m.Reason
	}
	if bytes > 0 {
		moves.Add("to copy", "about "+byteSize(bytes))
		moves.MarkVolatile()
	}
	noteUnlisted(&moves, planned)
	plan := command.Plan{moves}
	if b.Stuck.Total > 0 {
		plan = append(plan, stuckPart(b.Stuck))
	}
	if b.Pinned.Total > 0 {
		plan = append(plan, pinnedPart(b.Pinned, "are pinned", "pinned partitions"))
	}
	if b.Held.Total > 0 {
		plan = append(plan, pinnedPart(b.Held, "are held", "leaders that --traffic has chosen"))
	}
	return plan
}

func pinnedPart(topics operations.List[operations.PinnedTopic], done, what string) command.PlanPart {
	part := command.NewPart("topics", "", done)
	part.Title = count(topics.Total, "topic") + " with " + what + ", which stay where they are until you unpin them"
	for _, t := range topics.Items {
		part.Note("%s: %s", t.Topic, count(t.Partitions, "partition"))
	}
	noteUnlisted(&part, topics)
	return part
}

func stuckPart(stuck operations.List[operations.Stuck]) command.PlanPart {
	part := command.NewPart("partitions", "", "cannot move")
	part.Title = count(stuck.Total, "partition") + " cannot move"
	for _, p := range stuck.Items {
		part.Note("%s: %s", topicPartition{p.Topic, p.Index}, p.Reason)
	}
	noteUnlisted(&part, stuck)
	return part
}

// noteUnlisted says how many items a list leaves out, because it is too long or their topics are not visible.
func noteUnlisted[T any](part *command.PlanPart, l operations.List[T]) {
	if more := l.Total - len(l.Items); more > 0 {
		part.Note("and %d more", more)
	}
}

// awaitBalance waits until the balancer has carried out its plan.
func awaitBalance(s *session) error {
	var b operations.Balancer
	err := s.await(task{
		name: "balancing", unit: "move", cancel: "kserver cluster balance --cancel",
		poll: func(ctx context.Context) (remaining, error) {
			status, err := balancerStatus(ctx, s.cluster)
			if err != nil {
				return remaining{}, err
			}
			b = status.Balancer
			return balancingLeft(status), nil
		},
	})
	if err != nil {
		return err
	}
	if b.Stuck.Total > 0 {
		plan := command.Plan{stuckPart(b.Stuck)}
		return errors.Join(s.out.show(b, func(w io.Writer) error { return printPlan(w, plan) }),
			client.Failf(client.ExitFailed, "the cluster is not balanced: %s", plan[0].Title))
	}
	if left := b.Plan.Total + b.Copying; left > 0 {
		return client.Failf(client.ExitFailed, "balancing has ended with %s left: it was cancelled, or the cluster has changed", count(left, "move"))
	}
	// The controller would elect the new preferred leaders later, or never with auto.leader.rebalance.enable=false.
	ctx, cancel := s.cluster.step()
	defer cancel()
	if _, err := s.cluster.adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil); err != nil {
		return err
	}
	if b.State == operations.BalancerBalanced && b.Reason != "" {
		s.out.note("%s", b.Reason)
	}
	return showDone(s.out, "the balancer has nothing left to move")
}

// balancingLeft returns what remains of the order to carry out the plan once.
func balancingLeft(status *operations.Status) remaining {
	b := &status.Balancer
	if !b.Once {
		return remaining{}
	}
	size := b.PlanBytes + status.MovesProgress.TotalBytes
	r := remaining{items: max(1, b.Plan.Total+b.Copying), size: size, left: size - status.MovesProgress.CopiedBytes}
	if b.State != operations.BalancerMoving && b.Reason != "" {
		r.waiting = []string{b.Reason}
	}
	return r
}

func stopBalancing(ctx context.Context, s *session, dryRun bool) error {
	status, err := balancerStatus(ctx, s.cluster)
	if err != nil {
		return err
	}
	if dryRun {
		part := command.NewPart("the", "balancer", "has no order to cancel")
		if status.Balancer.Once {
			part = command.NewPart("the", "balancer", "could be stopped")
		}
		return errors.Join(s.cluster.mayAlterCluster(ctx), s.out.showPlan(command.Plan{part}, command.Plan{part}))
	}
	if err := client.AlterBalancer(ctx, s.cluster.cl, operations.AlterBalancer{Action: operations.StopBalancing}); err != nil {
		return err
	}
	s.out.note("to stop automatic balancing: kserver config set broker default balancer.enable=false")
	if !status.Balancer.Once {
		return showDone(s.out, "the balancer has no order to cancel")
	}
	return showDone(s.out, "the order is cancelled; the moves in progress complete")
}

func unpinTopics(ctx context.Context, s *session, topics []string, dryRun bool) error {
	if dryRun {
		return s.out.showDryRun(planUnpin(ctx, s.cluster, topics))
	}
	for _, topic := range topics { // one at a time, because the size of a request is limited
		change := operations.AlterBalancer{Action: operations.Unpin, Topics: []string{topic}}
		if err := client.AlterBalancer(ctx, s.cluster.cl, change); err != nil {
			return err
		}
	}
	return showDone(s.out, "the balancer may move all partitions of "+strings.Join(topics, ", "))
}

func planUnpin(ctx context.Context, cc *clusterClient, topics []string) (command.Plan, error) {
	if _, err := balancerStatus(ctx, cc); err != nil {
		return nil, err
	}
	m, err := cc.adm.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	var plan command.Plan
	for _, topic := range topics {
		if !m.Topics.Has(topic) {
			return nil, client.Failf(client.ExitNotFound, "there is no topic %s", topic)
		}
		plan = append(plan, command.NewPart("topic", topic, "could be unpinned"))
	}
	if err := cc.mayAlterCluster(ctx); err != nil {
		return nil, err
	}
	return plan, nil
}
