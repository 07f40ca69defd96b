package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
	"kserver/client/command"
	"kserver/protocol/operations"
)

// maxMeasure bounds --measure, because all samples are kept.
const maxMeasure = 30 * time.Minute

// balanceTraffic measures the traffic, and moves leaders away from the busiest broker.
func balanceTraffic(s *session, period time.Duration, dryRun bool) error {
	ctx, cancel := s.cluster.step()
	defer cancel()
	if _, err := client.EvenTraffic(ctx, s.cluster.cl, operations.Measurement{}, true); err != nil { // fail before the wait
		return err
	}
	s.out.note("measuring the traffic for %v", period)
	m, err := measureTraffic(s, period)
	if err != nil {
		return err
	}
	ctx, cancel = s.cluster.step()
	defer cancel()
	plan, err := client.EvenTraffic(ctx, s.cluster.cl, m, dryRun)
	if err != nil {
		return err
	}
	if !dryRun {
		err = electMoved(s, plan.Moves)
	}
	return errors.Join(s.out.show(plan, func(w io.Writer) error { return printTrafficPlan(w, plan, dryRun || err != nil) }), err)
}

// measureTraffic takes one sample for each interval that the brokers record. A broker that is missing would look idle, so that fails.
func measureTraffic(s *session, period time.Duration) (m operations.Measurement, _ error) {
	var samples []client.Usage
	hidden := false
	for ticks := time.Tick(operations.HistoryInterval); time.Duration(len(samples))*operations.HistoryInterval < period; {
		select {
		case <-s.signals.Done():
			return m, client.Failf(client.ExitInterrupted, "interrupted; nothing was changed")
		case <-ticks:
		}
		u, err := s.cluster.partitionUsage()
		if err != nil {
			return m, err
		}
		if len(u.NotReported) > 0 {
			b := u.NotReported[0]
			return m, client.Failf(client.ExitFailed, "the traffic of broker %d is unknown, so nothing was changed: %s", b.Broker, b.Reason)
		}
		samples = append(samples, u)
		hidden = hidden || slices.ContainsFunc(u.Partitions, func(p operations.PartitionLoad) bool { return p.Topic == operations.UsageHidden })
	}
	if hidden {
		s.out.note("topics that you may not describe have traffic; their leaders stay where they are")
	}
	return client.Measure(samples), nil
}

func (cc *clusterClient) partitionUsage() (client.Usage, error) {
	ctx, cancel := cc.step()
	defer cancel()
	m, err := cc.adm.BrokerMetadata(ctx)
	if err != nil {
		return client.Usage{}, err
	}
	return client.DescribeUsage(ctx, cc.cl, m.Brokers.NodeIDs(), operations.DescribeUsage{View: operations.ViewPartitions})
}

// electMoved makes the new preferred leaders lead. The controller would do that later, or never with auto.leader.rebalance.enable=false.
func electMoved(s *session, moves []operations.LeaderMove) error {
	if len(moves) == 0 { // an empty set would mean all partitions
		return nil
	}
	var set kadm.TopicsSet
	for _, m := range moves {
		set.Add(m.Topic, m.Index)
	}
	ctx, cancel := s.cluster.step()
	defer cancel()
	answers, err := s.cluster.adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, set)
	var failures []string
	for _, m := range moves {
		a, answered := answers[m.Topic][m.Index]
		if name := (topicPartition{m.Topic, m.Index}).String(); !answered {
			failures = append(failures, fmt.Sprintf("%s: %v", name, cmp.Or(err, errors.New("the controller has not answered"))))
		} else if a.Err != nil && !errors.Is(a.Err, kerr.ElectionNotNeeded) {
			failures = append(failures, client.ResponseError(name, a.Err, a.ErrMessage).Error())
		}
	}
	if len(failures) > 0 {
		failures = slices.Insert(failures, 0, "some of the new preferred leaders do not lead yet; kserver partition elect tries again")
	}
	return electionFailure(failures)
}

func printTrafficPlan(w io.Writer, plan operations.TrafficPlan, pending bool) error {
	var rows [][]string
	for _, b := range plan.Brokers {
		rows = append(rows, []string{fmt.Sprint(b.Broker), rateCell(float64(b.Before)), rateCell(float64(b.After))})
	}
	part := command.NewPart("partitions", "", "")
	switch {
	case len(plan.Moves) == 0:
		part.Title = "found no change of leaders that lowers the traffic of the busiest broker by 10 %"
	case pending:
		part.Title = count(len(plan.Moves), "leader") + " to move"
	default:
		part.Title = count(len(plan.Moves), "leader") + " moved"
	}
	for _, m := range plan.Moves {
		part.Change("leader of "+topicPartition{m.Topic, m.Index}.String(), fmt.Sprint(m.From), fmt.Sprint(m.To))
		part.Changes[len(part.Changes)-1].Note = rateCell(float64(m.Rate)) + "/s"
	}
	if p := plan.Cause; p != nil {
		part.Note("%s alone has %s/s, more than the mean of the brokers. Only its producers can spread that, for example with other keys.",
			topicPartition{p.Topic, p.Index}, rateCell(float64(p.Rate)))
	}
	if plan.Unmovable > 0 {
		part.Note("The busiest broker must keep %s: pinned, excluded, under-replicated, with one replica, or bound by leader.preferred.racks.",
			count(plan.Unmovable, "partition"))
	}
	return errors.Join(Table(w, "BROKER BEFORE/S AFTER/S", rows), printPlan(w, command.Plan{part}))
}
