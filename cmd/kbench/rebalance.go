package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cmd/kbench/internal/latency"
	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/members"
	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/internal/report"
)

// rebalanceOptions holds the options of kbench rebalance.
type rebalanceOptions struct {
	members   int
	protocol  string
	assignor  string
	heartbeat time.Duration
}

// assignors holds the assignors of the classic protocol, by name.
var assignors = map[string]func() kgo.GroupBalancer{
	"range": kgo.RangeBalancer, "cooperative-sticky": kgo.CooperativeStickyBalancer,
}

func newRebalanceCommand() *cobra.Command {
	common, o := new(commonOptions), new(rebalanceOptions)
	cmd := &cobra.Command{
		Use:   "rebalance",
		Short: "Rebalance a large consumer group repeatedly",
		Long: `Rebalance a large consumer group repeatedly, and report the duration and the broker's CPU time per rebalance.

First the members join one group and receive their assignments. Then one extra member joins and leaves until the time is
up. A rebalance ends when every member has its new assignment. Each member has its own connection and behaves like a
client, but fetches no records. Most members learn of a rebalance from their next heartbeat, so the duration depends on
the heartbeat interval: --heartbeat for the classic protocol, and the broker's group.consumer.heartbeat.interval.ms for
the consumer protocol. Rebalances during --warm-up are not measured. By default, the topic gets one partition more than
there are members.`,
		Example: `  kbench rebalance -t crowd --members 1000 --protocol classic --broker-pid $(pgrep kserver)
  kbench rebalance -t crowd --members 1000 --protocol consumer -d 30s`,
		Args: usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flags().Changed("partitions") {
				common.Partitions = o.members + 1
			}
			return runRebalance(cmd, common, o)
		},
	}
	f := cmd.Flags()
	common.registerWithoutRecords(f)
	f.IntVar(&o.members, "members", 100, "number of group members")
	f.StringVar(&o.protocol, "protocol", "classic", "group protocol: classic or consumer (KIP-848)")
	f.StringVar(&o.assignor, "assignor", "range", "classic protocol: partition assignor: range or cooperative-sticky")
	f.DurationVar(&o.heartbeat, "heartbeat", 3*time.Second, "classic protocol: heartbeat interval")
	return cmd
}

func (o *rebalanceOptions) validate(c *check, common *commonOptions) {
	c.rule(o.members >= 1 && o.members < maxConnections, "--members must be 1 to %d", maxConnections-1)
	c.rule(o.protocol == "classic" || o.protocol == "consumer", "--protocol must be classic or consumer")
	c.rule(assignors[o.assignor] != nil, "--assignor must be range or cooperative-sticky")
	c.rule(o.heartbeat > 0 && o.heartbeat <= time.Minute/2, "--heartbeat must be above 0 and at most 30s")
	c.rule(common.Partitions == 0 || common.Partitions > o.members,
		"--partitions must be more than --members, so that every member gets a partition")
}

func runRebalance(cmd *cobra.Command, common *commonOptions, o *rebalanceOptions) error {
	var c check
	common.validateWithoutRecords(&c)
	o.validate(&c, common)
	if err := c.err(); err != nil {
		return err
	}
	s, err := begin(cmd.Context(), common)
	if err != nil {
		return err
	}
	defer s.target.close()
	if s.target.endpoint.Partitions <= o.members {
		return fmt.Errorf("%w: topic %s has %d partitions, too few for %d members and one more",
			errUsage, common.Topic, s.target.endpoint.Partitions, o.members)
	}
	name := fmt.Sprintf("%s-%x", common.ClientID, newRun())
	coordinator, err := s.target.coordinator(cmd.Context(), name)
	if err != nil {
		return err
	}
	options := &members.Options{
		Via: common.via, Coordinator: coordinator, ClientID: common.ClientID, Group: name, Topic: common.Topic,
		Partitions: s.target.endpoint.Partitions, Heartbeat: o.heartbeat,
	}
	if o.protocol == "classic" {
		options.Assignor = assignors[o.assignor]()
	}
	s.target.groups = append(s.target.groups, name)
	group := members.NewGroup(options)
	err = s.rebalance(group, o)
	closeErr := group.Close()
	if !s.result.Interrupted {
		err = errors.Join(err, closeErr)
	}
	return common.conclude(cmd, s.finish(err))
}

// rebalance forms the group, and then adds and removes one member until the time is up.
func (s *session) rebalance(group *members.Group, o *rebalanceOptions) error {
	r := &report.Rebalances{Protocol: o.protocol, Members: o.members}
	began := pace.Now()
	formed, err := group.Join(s.ctx, o.members)
	if err != nil {
		return fmt.Errorf("form a group of %d members: %w", o.members, err)
	}
	r.Formed = formed
	s.result.Rebalances = r
	if err := comeAndGo(s.ctx, group, s.o.WarmUp, latency.NewRecorder()); err != nil {
		return err
	}
	group.Waits() // discard the waits so far
	times := latency.NewSet(1)
	now := pace.Now()
	w := load.Window{Start: began, From: now, End: now + int64(unlimited)}
	state := func(time.Duration) string {
		t := times.Total()
		return fmt.Sprintf("%s  %d rebalances, %s each", clock(w), t.Count, report.Duration(t.Mean))
	}
	err = s.measure(w, state, func(ctx context.Context) error { return comeAndGo(ctx, group, s.o.Duration, times[0]) })
	r.Latency, r.Waits = times.Total(), group.Waits()
	if b := s.result.Broker; b != nil && r.Latency.Count > 0 {
		r.BrokerCPUSeconds = b.CPUSeconds / float64(r.Latency.Count)
	}
	return err
}

// comeAndGo adds and removes one member repeatedly until d has passed.
func comeAndGo(ctx context.Context, group *members.Group, d time.Duration, times *latency.Recorder) error {
	for end := pace.Now() + int64(d); pace.Now() < end; {
		joined, err := group.Join(ctx, 1)
		if err != nil {
			return fmt.Errorf("add a member: %w", err)
		}
		left, err := group.Leave(ctx)
		if err != nil {
			return fmt.Errorf("remove a member: %w", err)
		}
		times.Record(joined, 1)
		times.Record(left, 1)
	}
	return nil
}

const (
	// coordinatorTimeout limits the wait for a coordinator. In Apache Kafka, a new coordinator starts only after the partitions of all
	// earlier topics have been created, which is slow for thousands of partitions.
	coordinatorTimeout = 3 * time.Minute
	// coordinatorPoll is the interval between FindCoordinator requests. Apache Kafka tries to create __consumer_offsets on each one.
	coordinatorPoll = time.Second
)

// coordinator returns the address of the coordinator of a group.
func (t *target) coordinator(ctx context.Context, group string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, coordinatorTimeout)
	defer cancel()
	for {
		found := t.admin.FindGroupCoordinators(ctx, group)
		c, err := found[group], found.Error()
		if err == nil {
			return net.JoinHostPort(c.Host, strconv.Itoa(int(c.Port))), nil
		}
		if pace.Sleep(ctx, coordinatorPoll) != nil {
			return "", fmt.Errorf("find the coordinator of group %s: %w", group, err)
		}
	}
}
