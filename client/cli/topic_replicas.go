package cli

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/command"
)

// replicasChange holds the options of topic alter --replicas.
type replicasChange struct {
	moveOptions
	factor int16
	all    bool
}

// alterReplicas sets the replication factor of all partitions of the topics by reassigning them. For a
// reassignment in progress it plans from the target replicas, so repeating the command makes no
// further change and only waits.
func alterReplicas(ctx context.Context, s *session, names []string, c replicasChange) error {
	if !c.all {
		if _, err := s.cluster.topics(ctx, names...); err != nil {
			return err
		}
	}
	l, err := s.cluster.planningLayout(ctx)
	if err != nil {
		return err
	}
	factor := int(c.factor)
	if c.all {
		names = topicsUpTo(s.out, l, factor)
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	moves := l.place(names, factor)
	if slices.ContainsFunc(names, func(name string) bool { return l.fallsShort(name, factor) }) {
		state := "running"
		if len(l.open()) < len(l.running()) {
			state = "running and in service"
		}
		return client.Failf(client.ExitFailed, "%s need as many brokers, but the cluster has %s %s; nothing was changed",
			count(factor, "replica"), count(len(l.open()), "broker"), state)
	}
	byTopic := map[string][]move{}
	for _, m := range moves {
		byTopic[m.topic] = append(byTopic[m.topic], m)
	}
	minISR, err := s.cluster.minISR(ctx, slices.Sorted(maps.Keys(byTopic)))
	if err != nil {
		return err
	}

	var failures tally
	names = slices.DeleteFunc(names, func(name string) bool { return !failures.add(l.checkMoves(byTopic[name], minISR[name])) })
	moves = nil
	var plan command.Plan
	for _, name := range names {
		moves = append(moves, byTopic[name]...)
		plan = append(plan, replicasPart(name, byTopic[name], minISR[name]))
	}
	r := l.reviewDisks(moves, nil, s.cluster.disks(ctx, l.involved(moves)))
	r.risks = append(r.risks, s.cluster.shorterRetention(ctx, l, moves)...)
	if err := verdict(s.out, r, c.force); err != nil {
		return err
	}
	// done returns the results. It sets Done to the given text for the topics that change or are
	// already being reassigned.
	done := func(what string) (results []topicResult) {
		for _, name := range names {
			r := topicResult{Name: name, Partitions: int32(len(l.topics[name].Partitions)), Replicas: c.factor, Done: what}
			if len(byTopic[name]) == 0 && !slices.ContainsFunc(l.topics[name].Partitions.Sorted(), l.isMoving) {
				r.Done = "is unchanged"
			}
			results = append(results, r)
		}
		return results
	}
	if err := checkMinFactor(ctx, s.cluster, l, moves); err != nil {
		return err
	}
	if c.dryRun {
		if err := s.cluster.mayAlterCluster(ctx); err != nil {
			return err
		}
		results := done("could be altered")
		for i, r := range results {
			plan[i].Done, plan[i].Title = r.Done, r.String()
		}
		return errors.Join(showTopicPlan(s.out, plan, results), failures.err())
	}

	for _, part := range plan {
		for _, note := range part.Notes {
			s.out.note("topic %s: %s", part.Name, note)
		}
	}
	own := func(p kadm.PartitionDetail) bool { return slices.Contains(names, p.Topic) }
	err = throttled(ctx, s, l, names, moves, own, c.throttle, func() (complete bool, err error) {
		refused, err := s.cluster.reassign(moves, placed)
		if err != nil {
			return false, err
		}
		names = slices.DeleteFunc(names, func(name string) bool { return !failures.add(refused[name]) })
		if c.all {
			noteDefaultFactor(ctx, s, c.factor)
		}
		if c.noWait {
			return false, nil
		}
		err = awaitMoves(s, cancelCommand(names), func(now *layout, p kadm.PartitionDetail) bool {
			_, named := slices.BinarySearch(names, p.Topic)
			return named && (now.isMoving(p) || len(p.Replicas) != factor)
		})
		return err == nil, err
	})
	switch {
	case err != nil:
		return errors.Join(failures.err(), err)
	case c.noWait:
		return errors.Join(showTopicResults(s.out, done("is being altered")), failures.err())
	}
	return errors.Join(showTopicResults(s.out, done("altered")), failures.err())
}

// topicsUpTo returns the topics that --all alters. --all never removes replicas: the warnings about
// single replicas recommend this flag even if other topics have a higher replication factor.
func topicsUpTo(out *output, l *layout, factor int) (names []string) {
	for _, t := range l.topics.Sorted() {
		if slices.ContainsFunc(t.Partitions.Sorted(), func(p kadm.PartitionDetail) bool { return len(l.target(p)) > factor }) {
			out.note("topic %s has more than %s and is skipped; to alter it, give its name", t.Topic, count(factor, "replica"))
		} else {
			names = append(names, t.Topic)
		}
	}
	return names
}

// fallsShort reports whether some partition of the topic cannot reach the replication factor because
// too few brokers can take a replica.
func (l *layout) fallsShort(topic string, factor int) bool {
	open := l.open()
	return slices.ContainsFunc(l.topics[topic].Partitions.Sorted(), func(p kadm.PartitionDetail) bool {
		return len(open)+len(without(l.target(p), open)) < factor
	})
}

// checkMoves rejects moves of one topic that could not finish, or would leave fewer replicas than
// min.insync.replicas.
func (l *layout) checkMoves(moves []move, minISR int) error {
	for _, m := range moves {
		if l.topics[m.topic].Partitions[m.index].Leader < 0 {
			return client.Failf(client.ExitFailed, "topic %s: partition %d has no leader; first start a broker that has a replica (%s)", m.topic, m.index, ids(m.from))
		}
		if n := len(m.to); n < len(m.from) && n < minISR {
			return client.Failf(client.ExitFailed, "topic %s: min.insync.replicas=%d needs more than %s; "+
				"first run: kserver topic alter %s -c min.insync.replicas=%d",
				m.topic, minISR, count(n, "replica"), m.topic, max(n-1, 1))
		}
	}
	return nil
}

// replicasPart describes the moves of one topic, and what they mean for producers.
func replicasPart(topic string, moves []move, minISR int) command.PlanPart {
	part := command.NewPart("topic", topic, "")
	for _, m := range moves {
		part.Change("replicas of "+m.String(), ids(m.from), ids(m.to))
	}
	if slices.ContainsFunc(moves, func(m move) bool { return len(m.from) < min(minISR, len(m.to)) }) {
		part.Note("Writes with acks=all are refused until the new replicas have caught up, because min.insync.replicas is %d.", minISR)
	}
	if len(moves) > 0 && len(moves[0].to) > 1 && len(moves[0].to) <= minISR {
		part.Note("Writes with acks=all stop whenever one replica is down, because min.insync.replicas is %d.", minISR)
	}
	return part
}

// minISR returns min.insync.replicas of the topics for which somebody has set it. The default fits any number of replicas.
func (cc *clusterClient) minISR(ctx context.Context, topics []string) (map[string]int, error) {
	if len(topics) == 0 {
		return nil, nil
	}
	described, err := cc.adm.DescribeTopicConfigs(ctx, topics...)
	values := map[string]int{}
	for _, t := range described {
		if t.Err != nil {
			return nil, client.TopicError(t.Name, t.Err, t.ErrMessage)
		}
		for _, c := range t.Configs {
			if c.Key == "min.insync.replicas" && c.Source != kmsg.ConfigSourceDefaultConfig {
				values[t.Name], _ = strconv.Atoi(c.MaybeValue()) // the broker has validated the value
			}
		}
	}
	return values, err
}

// noteDefaultFactor warns if the default replication factor for new topics is lower than factor. The
// check needs permission to create topics, and is skipped without that permission.
func noteDefaultFactor(ctx context.Context, s *session, factor int16) {
	answers, err := s.cluster.adm.ValidateCreateTopics(ctx, 1, -1, nil, probeTopic)
	if a := answers[probeTopic]; err == nil && a.Err == nil && a.ReplicationFactor > 0 && a.ReplicationFactor < factor {
		s.out.note("new topics still get %s: set default.replication.factor=%d on every node", count(int(a.ReplicationFactor), "replica"), factor)
	}
}
