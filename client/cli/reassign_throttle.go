package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/internal/size"
)

// moveRateKey limits the moves on a kserver broker that have no rate of their own. Kafka has no such key: it
// limits only the replicas that a topic's settings list (KIP-73).
const (
	moveRateKey = "replica.move.throttled.rate"

	leaderRateKey       = "leader.replication.throttled.rate"
	followerRateKey     = "follower.replication.throttled.rate"
	leaderReplicasKey   = "leader.replication.throttled.replicas"
	followerReplicasKey = "follower.replication.throttled.replicas"

	// minThrottle rejects a rate that is surely a number without its unit.
	minThrottle = 1024
)

// byteRate is the value of --throttle in bytes per second, 0 if the flag is absent.
type byteRate int64

func (r *byteRate) Set(text string) error {
	n, err := size.Parse(strings.TrimSuffix(text, "/s"))
	if errors.Is(err, size.ErrComma) {
		return err
	}
	if err != nil || n < minThrottle || n > math.MaxInt64 {
		return errors.New("give bytes per second, at least 1KiB, such as 50MiB")
	}
	*r = byteRate(n)
	return nil
}

func (r *byteRate) String() string { return strconv.FormatInt(int64(*r), 10) }
func (r *byteRate) Type() string   { return "rate" }

// throttleFlag adds --throttle to a command that moves replicas.
func throttleFlag(cmd *cobra.Command, r *byteRate) {
	cmd.Flags().Var(r, "throttle", "limit copying to this `rate` per second and broker, such as 50MiB; by default, "+moveRateKey+" applies")
}

// throttled calls run, which starts moves and reports whether it has waited for them to complete. The rate
// limits these moves, and those in progress for which own is true. topics lists the topics of both.
//
// The controller keeps the rate with each move, so it ends with the move. A cluster that cannot do that gets
// Kafka's throttles, which the command must remove.
func throttled(
	ctx context.Context, s *session, l *layout, topics []string, moves []move, own func(kadm.PartitionDetail) bool, rate byteRate,
	run func() (bool, error),
) error {
	if rate != 0 && !l.hasMoveRates {
		return withKafkaThrottle(ctx, s, l, slices.Clone(topics), moves, rate, run)
	}
	if s.cluster.moveRate = rate; rate != 0 {
		var running []move
		for _, p := range l.partitions(func(p kadm.PartitionDetail) bool { return l.isMoving(p) && own(p) }) {
			if !slices.ContainsFunc(moves, func(m move) bool { return m.topicPartition == nameOf(p) }) {
				running = append(running, move{topicPartition: nameOf(p), to: l.target(p)})
			}
		}
		if err := s.cluster.startMoves(running, placed); err != nil {
			return err
		}
	}
	_, err := run()
	return err
}

func withKafkaThrottle(
	ctx context.Context, s *session, l *layout, topics []string, moves []move, rate byteRate, run func() (bool, error),
) error {
	const advice = "the same command removes it when the reassignment is complete, and so does --cancel"
	if err := setKafkaThrottle(ctx, s.cluster, l, topics, moves, rate); err != nil {
		return err
	}
	complete, err := run()
	if !complete {
		s.out.note("the throttle of %s/s stays in effect; %s", byteSize(int64(rate)), advice)
		return err
	}
	ctx, cancel := s.cluster.step()
	defer cancel()
	if failed := s.cluster.removeKafkaThrottle(ctx, topics); failed != nil {
		return client.Failf(client.ExitFailed, "the reassignment is complete, but its throttle is still set: %w; %s",
			s.cluster.explain(failed), advice)
	}
	return err
}

// setKafkaThrottle makes the same settings as kafka-reassign-partitions.sh --throttle.
func setKafkaThrottle(ctx context.Context, cc *clusterClient, l *layout, topics []string, moves []move, rate byteRate) error {
	sources, targets := map[string][]string{}, map[string][]string{}
	all := map[topicPartition][]int32{}
	maps.Copy(all, l.moving) // the lists of a topic replace those of earlier reassignments
	for _, m := range moves {
		all[m.topicPartition] = m.to
	}
	for _, name := range slices.SortedFunc(maps.Keys(all), topicPartition.compare) {
		from := l.original(l.detail(name))
		for _, id := range from {
			sources[name.topic] = append(sources[name.topic], fmt.Sprintf("%d:%d", name.index, id))
		}
		for _, id := range without(all[name], from) {
			targets[name.topic] = append(targets[name.topic], fmt.Sprintf("%d:%d", name.index, id))
		}
	}
	err := configError(cc.adm.AlterBrokerConfigs(ctx, assignments(new(rate.String()), leaderRateKey, followerRateKey), l.running()...))
	for _, topic := range topics {
		if err != nil || len(sources[topic]) == 0 {
			continue
		}
		lists := slices.Concat(assignments(new(strings.Join(sources[topic], ",")), leaderReplicasKey),
			assignments(new(strings.Join(targets[topic], ",")), followerReplicasKey))
		one, cancel := cc.step()
		err = configError(cc.adm.AlterTopicConfigs(one, lists, topic))
		cancel()
	}
	return err
}

// removeKafkaThrottle removes the lists of throttled replicas from those of the topics that have no
// reassignment in progress. If it removes a list and no reassignment is left at all, it also removes the
// brokers' rates.
func (cc *clusterClient) removeKafkaThrottle(ctx context.Context, topics []string) error {
	l, err := cc.layout(ctx)
	if err != nil {
		return err
	}
	topics = slices.DeleteFunc(slices.Clone(topics), func(name string) bool {
		return !l.topics.Has(name) || slices.ContainsFunc(l.topics[name].Partitions.Sorted(), l.isMoving)
	})
	described, err := cc.adm.DescribeTopicConfigs(ctx, topics...)
	if err != nil {
		return err
	}
	var listed []string
	for _, t := range described {
		if slices.ContainsFunc(t.Configs, func(c kadm.Config) bool {
			// "*" is a permanent choice of the operator.
			return c.Key == leaderReplicasKey && c.Source == kmsg.ConfigSourceDynamicTopicConfig && c.MaybeValue() != "*"
		}) {
			listed = append(listed, t.Name)
		}
	}
	if len(listed) == 0 {
		return nil
	}
	err = configError(cc.adm.AlterTopicConfigs(ctx, assignments(nil, leaderReplicasKey, followerReplicasKey), listed...))
	if err != nil || len(l.moving) > 0 {
		return err
	}
	return configError(cc.adm.AlterBrokerConfigs(ctx, assignments(nil, leaderRateKey, followerRateKey), l.running()...))
}

// assignments sets the keys to a value, or deletes them if it is nil.
func assignments(value *string, keys ...string) (list []kadm.AlterConfig) {
	op := kadm.SetConfig
	if value == nil {
		op = kadm.DeleteConfig
	}
	for _, key := range keys {
		list = append(list, kadm.AlterConfig{Op: op, Name: key, Value: value})
	}
	return list
}

// configError returns the first error of a change to the throttle's settings.
func configError(answers kadm.AlterConfigsResponses, err error) error {
	for _, a := range answers {
		if a.Err != nil {
			return client.ResponseError("the throttle", a.Err, a.ErrMessage)
		}
	}
	return err
}
