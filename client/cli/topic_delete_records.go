package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/command"
)

func newTopicDeleteRecordsCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete-records TOPIC --before POSITION",
		Short: "Delete the records before an offset or a time",
		Long: "Delete the records before a position, and keep the topic. Only a backup can undo this: see kserver restore topic.\n" +
			"A position is:\n\n" + client.PositionHelp,
		Example: "  kserver topic delete-records orders --before @2024-05-31 --dry-run\n" +
			"  kserver topic delete-records orders --before 1200 --partition 0\n  kserver topic delete-records orders --before end",
		Args:              exactly("topic"),
		ValidArgsFunction: c.topicNames(1),
	}
	before := cmd.Flags().String("before", "", "the `position` of the first record to keep")
	partitions := cmd.Flags().Int32SliceP("partition", "p", nil, "delete only in the partitions with these `numbers`")
	dryRun := dryRunFlag(cmd)
	var position client.Position
	check := func([]string) (err error) {
		if position, err = client.ParsePosition(*before, time.Now()); err != nil {
			return client.Usagef("--before: %w", err)
		}
		if position.Kind == client.AtTime && position.Time.After(time.Now()) {
			return client.Usagef("--before %s is in the future; --before end deletes all records", *before)
		}
		return nil
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, args []string) error {
		s.out.noteInstant("--before", position)
		return deleteRecords(ctx, s, args[0], *partitions, position, *dryRun)
	})
	return cmd
}

func deleteRecords(ctx context.Context, s *session, topic string, partitions []int32, before client.Position, dryRun bool) error {
	details, err := s.cluster.topics(kadm.WithAuthorizedOps(ctx), topic)
	if err != nil {
		return err
	}
	t := details[topic]
	if before.Kind == client.AtOffset && len(partitions) == 0 && len(t.Partitions) > 1 {
		return client.Usagef("each partition of %s has its own offsets; select one with --partition", topic)
	}
	if err := checkDeleteRecords(ctx, s, t, partitions); err != nil {
		return err
	}
	e, err := client.ListExtent(ctx, s.cluster.adm, false, partitions, topic)
	if err != nil {
		return err
	}
	var total int64
	for p, start := range e.Start[topic] {
		total += max(0, e.End[topic][p]-start)
	}
	maps.DeleteFunc(e.Start[topic], func(p int32, _ int64) bool { return len(partitions) > 0 && !slices.Contains(partitions, p) })
	found, _, err := client.Resolve(ctx, s.cluster.adm, before, e)
	if err != nil {
		return err
	}
	var offsets kadm.Offsets
	for p, offset := range found[topic] {
		if before.Kind == client.AtOffset && before.Offset > offset {
			return client.Failf(client.ExitFailed, "%s/%d ends at offset %d; --before end deletes all records", topic, p, offset)
		}
		offsets.AddOffset(topic, p, offset, -1)
	}
	done, undo := "could be truncated", s.cluster.backups(topic).afterTrim(command.Loss{Topic: topic}, false)
	var answers kadm.DeleteRecordsResponses
	var failures tally
	if !dryRun {
		done = "truncated"
		answers, err = s.cluster.adm.DeleteRecords(ctx, offsets)
		failures.add(s.cluster.explain(err)) // other leaders may have deleted their records
	}
	part := command.NewPart("topic", topic, done)
	loss := command.Loss{Topic: topic, Of: total, Cause: "records before the new start"}
	for _, o := range offsets.Sorted() {
		loss.Records += o.At - e.Start[topic][o.Partition]
		a, answered := answers[topic][o.Partition]
		why := "" // the response has no message
		if errors.Is(a.Err, kerr.PolicyViolation) {
			why = "the topic is a mirror, or cleanup.policy or topic.policy.protected forbids deleting its records"
		}
		if dryRun || answered && failures.add(client.ResponseError(fmt.Sprintf("%s/%d", topic, o.Partition), a.Err, why)) {
			part.Change(fmt.Sprint("start of partition ", o.Partition), fmt.Sprint(e.Start[topic][o.Partition]), fmt.Sprint(o.At))
		}
	}
	if len(part.Changes) == 0 {
		return failures.err()
	}
	if loss.Records > 0 {
		part.Undo = undo
	}
	if dryRun && loss.Records > 0 {
		part.Losses = []command.Loss{loss}
	}
	return errors.Join(s.out.showPlan(command.Plan{part}, command.Plan{part}), failures.err())
}

// checkDeleteRecords returns the reason why the brokers would refuse. Kafka has no dry run for this.
func checkDeleteRecords(ctx context.Context, s *session, t kadm.TopicDetail, partitions []int32) error {
	for _, p := range partitions {
		if _, ok := t.Partitions[p]; !ok {
			return noPartition(t.Topic, p, len(t.Partitions))
		}
	}
	if t.IsInternal {
		return client.Failf(client.ExitFailed, "topic %s is internal: its records cannot be deleted", t.Topic)
	}
	entries, err := s.cluster.describeConfig(ctx, resource{kmsg.ConfigResourceTypeTopic, t.Topic})
	if err != nil {
		s.out.note("warning: cleanup.policy was not checked: %v", err)
	}
	if policy := cmp.Or(configValues(entries)["cleanup.policy"], "delete"); !strings.Contains(policy, "delete") {
		return client.Failf(client.ExitFailed, "topic %s has cleanup.policy=%s; deleting records needs the policy delete", t.Topic, policy)
	}
	if err := checkUnprotected(ctx, s.cluster, t.Topic); err != nil {
		return err
	}
	return client.TopicError(t.Topic, checkAuthorized(t.AuthorizedOperations, kmsg.ACLOperationDelete, kerr.TopicAuthorizationFailed), "")
}
