package cli

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/command"
	"kserver/protocol"
	"kserver/protocol/operations"
)

func newLinkDeleteCommand(c *connection) *cobra.Command {
	cmd := c.linkArgument(&cobra.Command{
		Use:     "delete NAME",
		Aliases: []string{"rm"},
		Short:   "Delete a link; promoted topics stay",
		Example: "  kserver link delete prod\n  kserver link delete prod --delete-mirrors --dry-run",
	})
	withMirrors := cmd.Flags().Bool("delete-mirrors", false, "also delete the mirrors that are not promoted, with all their records")
	dryRun := dryRunFlag(cmd)
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, args []string) (err error) {
		change := operations.AlterLink{Action: operations.LinkDelete, Name: args[0], ValidateOnly: *dryRun}
		r := linkResult{PlanPart: linkPart(change, "deleted")}
		if *withMirrors {
			if r.Topics, err = deleteMirrors(ctx, s, change.Name, *dryRun); err != nil {
				return err
			}
		}
		for _, topic := range r.Topics {
			r.Remove("topic "+topic, "mirror")
		}
		if !*dryRun || len(r.Topics) == 0 { // the cluster refuses while the mirrors exist
			if _, err := client.AlterLink(ctx, s.cluster.cl, change); err != nil {
				return err
			}
		}
		return s.out.showPlan(command.Plan{r.PlanPart}, r)
	})
	return cmd
}

// deleteMirrors deletes the topics that a link still mirrors. It pauses the link first, which would otherwise create them again.
func deleteMirrors(ctx context.Context, s *session, link string, dryRun bool) ([]string, error) {
	l, err := client.DescribeLink(ctx, s.cluster.cl, link, false)
	if err != nil {
		return nil, err
	}
	topics, err := deletableMirrors(ctx, s, l)
	if err != nil || l.State == operations.LinkEnded {
		return nil, err
	}
	_, err = client.AlterLink(ctx, s.cluster.cl, operations.AlterLink{Action: operations.LinkPause, Name: link, ValidateOnly: dryRun})
	if err != nil || dryRun {
		return topics, err
	}
	if topics, err = deletePausedMirrors(ctx, s, link); err != nil {
		s.out.note("link %s is paused: repeat the command, or use kserver link resume", link)
	}
	return topics, err
}

func deletePausedMirrors(ctx context.Context, s *session, link string) ([]string, error) {
	// A broker that shows the pause also shows the mirrors and promotions that came before it.
	l, err := client.DescribeLink(ctx, s.cluster.cl, link, false)
	for err == nil && l.State == operations.LinkActive {
		time.Sleep(retryPause)
		l, err = client.DescribeLink(ctx, s.cluster.cl, link, false)
	}
	if err != nil {
		return nil, err
	}
	topics, err := deletableMirrors(ctx, s, l)
	if err == nil && needsSchemas(l) {
		err = keepSchemas(ctx, s, link)
	}
	if err != nil || len(topics) == 0 {
		return nil, err
	}
	answers, err := s.cluster.adm.DeleteTopics(ctx, topics...)
	if err != nil {
		return nil, err
	}
	var failures tally
	for _, a := range answers.Sorted() {
		failures.add(client.TopicError(a.Topic, a.Err, a.ErrMessage))
	}
	return topics, failures.err()
}

// needsSchemas reports whether the link mirrors schemas that must outlast it: those of promoted topics, or this cluster's own.
func needsSchemas(l operations.LinkStatus) bool {
	schemas := mirrorsOf(l, []string{protocol.SchemasTopic})
	moved := slices.ContainsFunc(l.Mirrors, func(m operations.MirrorStatus) bool { return m.State != operations.Mirroring })
	return len(schemas) == 1 && schemas[0].State == operations.Mirroring && (moved || l.Settings.Failback)
}

func keepSchemas(ctx context.Context, s *session, link string) error {
	change := operations.AlterLink{Action: operations.LinkFailover, Name: link, Topics: []string{protocol.SchemasTopic}}
	if _, err := client.AlterLink(ctx, s.cluster.cl, change); err != nil {
		return err
	}
	s.out.note("promoting %s, because the topics that stay may need its schemas", protocol.SchemasTopic)
	_, err := awaitPromotion(s, link, change.Topics)
	return err
}

// deletableMirrors returns the topics that are still mirroring. It fails if anything would keep the link from being deleted with them.
func deletableMirrors(ctx context.Context, s *session, l operations.LinkStatus) (topics []string, err error) {
	for _, m := range l.Mirrors {
		if m.State == operations.Mirroring {
			topics = append(topics, m.Topic)
		} else if m.State != operations.MirrorPromoted {
			return nil, client.Failf(client.ExitFailed, "topic %s is being promoted: wait until that is complete", m.Topic)
		}
	}
	topics = slices.DeleteFunc(topics, func(topic string) bool { return topic == protocol.SchemasTopic && needsSchemas(l) })
	if err := checkNoneHidden(l); err != nil || len(topics) == 0 {
		return nil, err
	}
	access, err := s.cluster.topicAccess(ctx, topics)
	for _, t := range access {
		denied := checkAuthorized(kadm.DecodeACLOperations(t.AuthorizedOperations), kmsg.ACLOperationDelete, kerr.TopicAuthorizationFailed)
		err = cmp.Or(err, client.TopicError(deref(t.Topic), denied, ""), checkUnprotected(ctx, s.cluster, deref(t.Topic)))
	}
	if err == nil && deletionDisabled(ctx, s.cluster) {
		err = client.TopicError(topics[0], kerr.TopicDeletionDisabled, "the cluster has delete.topic.enable=false")
	}
	return topics, err
}
