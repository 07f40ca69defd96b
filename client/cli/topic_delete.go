package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/command"
)

func newTopicDeleteCommand(c *connection) *cobra.Command {
	var ifExists bool
	cmd := &cobra.Command{
		Use:               "delete TOPIC...",
		Aliases:           []string{"rm"},
		Short:             "Delete topics with all their records",
		Example:           "  kserver topic delete orders --dry-run\n  kserver topic delete orders",
		Args:              names("topic"),
		ValidArgsFunction: c.topicNames(0),
	}
	cmd.Flags().BoolVar(&ifExists, "if-exists", false, "do not fail when a topic does not exist")
	dryRun := dryRunFlag(cmd)
	check := func(names []string) error {
		if i := slices.IndexFunc(names, func(name string) bool { return !topicName().MatchString(name) }); i >= 0 && ifExists {
			return client.Usagef("no topic can have the name %q: give each name, not a pattern", names[i])
		}
		return nil
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, names []string) error {
		if *dryRun {
			return planTopicDelete(ctx, s, names, ifExists)
		}
		backups := s.cluster.backups(names...)
		answers, err := s.cluster.adm.DeleteTopics(ctx, names...)
		if err != nil {
			return err
		}
		var results []topicResult
		var failures tally
		for _, name := range names {
			a := answers[name]
			switch missing := errors.Is(a.Err, kerr.UnknownTopicOrPartition) && ifExists; {
			case missing:
				results = append(results, topicResult{Name: name, Done: "does not exist"})
			case failures.add(client.TopicError(name, a.Err, a.ErrMessage)):
				results = append(results, topicResult{Name: name, Done: "deleted"})
				if loss := systemTopicLoss[name]; loss != "" {
					s.out.note("warning: without %s, %s", name, loss)
				}
				if undo := backups.afterDeletion(name); undo != "" {
					s.out.note("%s", undo)
				}
			}
		}
		return errors.Join(showTopicResults(s.out, results), failures.err())
	})
	return cmd
}

// planTopicDelete shows what would be lost by deleting the topics, and which groups are affected.
// Kafka has no dry run for this.
func planTopicDelete(ctx context.Context, s *session, names []string, ifExists bool) error {
	details, err := s.cluster.adm.ListTopicsWithInternal(kadm.WithAuthorizedOps(ctx), names...)
	if err != nil {
		return err
	}
	var there []string
	var failures tally
	for _, name := range names {
		missing := errors.Is(details[name].Err, kerr.UnknownTopicOrPartition) && ifExists
		if !missing && failures.add(client.TopicError(name, details[name].Err, "")) && failures.add(checkTopicDelete(ctx, s, details[name])) {
			there = append(there, name)
		}
	}
	var starts, ends kadm.ListedOffsets
	var groups *topicGroups
	var onDisk disks
	if len(there) > 0 {
		if starts, err = client.ListOffsets(ctx, s.cluster.adm.ListStartOffsets, there...); err != nil {
			return err
		}
		if ends, err = client.ListOffsets(ctx, s.cluster.adm.ListEndOffsets, there...); err != nil {
			return err
		}
		partitions := make(kadm.TopicsSet)
		for _, name := range there {
			for p := range details[name].Partitions {
				partitions.Add(name, p)
			}
		}
		if groups, err = findTopicGroups(ctx, s.cluster, partitions); err != nil {
			return err
		}
		onDisk = newDisks(s.cluster.logDirs(ctx, partitions))
	}
	backups := s.cluster.backups(there...)
	var plan command.Plan
	var results []topicResult
	for _, name := range names {
		r := topicResult{Name: name, Done: "does not exist"}
		if details[name].Err != nil && !ifExists {
			continue // a failure
		}
		if details[name].Err == nil {
			if !slices.Contains(there, name) {
				continue
			}
			r.Done = "could be deleted"
		}
		part := command.NewPart("topic", name, r.Done)
		if details[name].Err == nil {
			part.Remove("partitions", fmt.Sprint(len(details[name].Partitions)))
			records := recordCount(describeTopic(details[name], starts, ends))
			part.Remove("records", records)
			if records != "0" { // consent to delete an empty topic does not cover one that has come into use
				part.MarkVolatile()
			}
			part.Remove("size on disk", sizeOnDisk(details[name], onDisk))
			part.MarkVolatile()
			part.Undo = backups.afterDeletion(name)
			if loss := systemTopicLoss[name]; loss != "" {
				part.Note("Warning: without this topic, %s.", loss)
			}
			groups.describeLoss(&part, name)
		}
		plan, results = append(plan, part), append(results, r)
	}
	return errors.Join(showTopicPlan(s.out, plan, results), failures.err())
}

// recordCount formats the number of offsets in a topic.
func recordCount(t topicDescription) string {
	records := int64(0)
	for _, p := range t.PartitionDetails {
		if p.StartOffset == nil || p.EndOffset == nil {
			return unknownValue
		}
		records += *p.EndOffset - *p.StartOffset
	}
	return fmt.Sprint(records)
}

// sizeOnDisk formats the size of all replicas of a topic. It is a lower bound if a partition has a replica of unknown size.
func sizeOnDisk(t kadm.TopicDetail, d disks) string {
	size, bound := int64(0), ""
	for _, p := range t.Partitions {
		if !d.knowsSize(p) {
			return unknownValue
		}
		for _, id := range p.Replicas {
			r := replica{nameOf(p), id}
			if _, known := d.replicas[r]; !known {
				bound = "at least "
			}
			size += d.replicas[r].Size + d.futures[r].Size
		}
	}
	return bound + byteSize(size)
}

// schemasTopic is the topic of a schema registry.
const schemasTopic = "_schemas"

// systemTopicLoss says what is lost with a topic that is not an application's.
var systemTopicLoss = map[string]string{
	"__consumer_offsets":  "all groups lose their committed offsets",
	"__transaction_state": "all transactions lose their state, and open ones hang",
	"__share_group_state": "all share groups lose their progress",
	schemasTopic:          "a schema registry loses all its schemas",
}

// checkTopicDelete returns the reason why the cluster would refuse to delete a topic. t has the authorized operations.
func checkTopicDelete(ctx context.Context, s *session, t kadm.TopicDetail) error {
	if err := checkAuthorized(t.AuthorizedOperations, kmsg.ACLOperationDelete, kerr.TopicAuthorizationFailed); err != nil {
		return client.TopicError(t.Topic, err, "")
	}
	if t.Topic == schemasTopic { // kserver refuses to delete it exactly when it refuses to add a partition
		answers, err := s.cluster.adm.ValidateUpdatePartitions(ctx, len(t.Partitions)+1, t.Topic)
		if err = cmp.Or(err, answers[t.Topic].Err); errors.Is(err, kerr.InvalidPartitions) {
			return client.TopicError(t.Topic, kerr.PolicyViolation,
				"it holds the schema registry, and cannot be deleted while a broker has schema.registry.listeners")
		} else if err != nil {
			s.out.note("warning: %s cannot be deleted if it holds kserver's schema registry, which was not checked: %v", t.Topic, err)
		}
	}
	if deletionDisabled(ctx, s.cluster) {
		return client.TopicError(t.Topic, kerr.TopicDeletionDisabled, "the cluster has delete.topic.enable=false")
	}
	return checkUnprotected(ctx, s.cluster, t.Topic)
}

// deletionDisabled reports whether the broker that stands for the controller shows delete.topic.enable=false.
func deletionDisabled(ctx context.Context, cc *clusterClient) bool {
	ctx, cancel := cc.optional(ctx)
	defer cancel()
	m, err := cc.adm.BrokerMetadata(ctx)
	if err != nil {
		return false
	}
	entries, _ := cc.describeConfig(ctx, resource{kmsg.ConfigResourceTypeBroker, fmt.Sprint(m.Controller)}) // few users may read them
	return configValues(entries)["delete.topic.enable"] == "false"
}

// checkAuthorized returns the given refusal error if the authorized operations do not include op. An
// empty list means that they are unknown, and the check passes.
func checkAuthorized(allowed []kadm.ACLOperation, op kadm.ACLOperation, refusal error) error {
	if len(allowed) == 0 || slices.Contains(allowed, op) {
		return nil
	}
	return refusal
}
