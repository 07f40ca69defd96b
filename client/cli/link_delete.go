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
	if slices.ContainsFunc(l.Mirrors, func(m operations.MirrorStatus) bool { return m.Forwarding != nil }) {
		return nil, client.Failf(client.ExitFailed, "link %[1]s forwards, and a producer that still runs here would create its topic again: "+
			"move the producers back, and first run kserver link alter %[1]s --forward ''", link)
	}
	topics, _, err := deletableMirrors(ctx, s, l)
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
	topics, schemasStay, err := deletableMirrors(ctx, s, l)
	if err == nil && schemasStay {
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

// needsSchemas reports whether the link mirrors schemas that must outlast it: those of promoted topics or of another link to the
// same source, or this cluster's own.
func needsSchemas(ctx context.Context, s *session, l operations.LinkStatus) (bool, error) {
	if schemas := mirrorsOf(l, []string{schemasTopic}); len(schemas) == 0 || schemas[0].State != operations.Mirroring {
		return false, nil
	}
	links, err := client.DescribeLinks(ctx, s.cluster.cl)
	shared := slices.ContainsFunc(links, func(o operations.LinkStatus) bool { return o.SourceCluster == l.SourceCluster && o.Name != l.Name })
	moved := slices.ContainsFunc(l.Mirrors, func(m operations.MirrorStatus) bool { return m.State != operations.Mirroring })
	return shared || moved || l.Settings.Failback, err
}

func keepSchemas(ctx context.Context, s *session, link string) error {
	change := operations.AlterLink{Action: operations.LinkFailover, Name: link, Topics: []string{schemasTopic}}
	if _, err := client.AlterLink(ctx, s.cluster.cl, change); err != nil {
		return err
	}
	s.out.note("promoting %s, because the topics that stay may need its schemas", schemasTopic)
	_, err := awaitPromotion(s, link, change.Topics)
	return err
}

// deletableMirrors returns the topics that are still mirroring, without _schemas if that must stay. It fails if anything would keep
// the link from being deleted with them.
func deletableMirrors(ctx context.Context, s *session, l operations.LinkStatus) (topics []string, schemasStay bool, err error) {
	for _, m := range l.Mirrors {
		if m.State == operations.Mirroring {
			topics = append(topics, m.Topic)
		} else if m.State != operations.MirrorPromoted {
			return nil, false, client.Failf(client.ExitFailed, "topic %s is being promoted: wait until that is complete", m.Topic)
		}
	}
	schemasStay, err = needsSchemas(ctx, s, l)
	topics = slices.DeleteFunc(topics, func(topic string) bool { return topic == schemasTopic && schemasStay })
	if err := cmp.Or(err, checkNoneHidden(l)); err != nil || len(topics) == 0 {
		return nil, schemasStay, err
	}
	access, err := s.cluster.topicAccess(ctx, topics)
	for _, t := range access {
		denied := checkAuthorized(kadm.DecodeACLOperations(t.AuthorizedOperations), kmsg.ACLOperationDelete, kerr.TopicAuthorizationFailed)
		err = cmp.Or(err, client.TopicError(deref(t.Topic), denied, ""), checkUnprotected(ctx, s.cluster, deref(t.Topic)))
	}
	if err == nil && deletionDisabled(ctx, s.cluster) {
		err = client.TopicError(topics[0], kerr.TopicDeletionDisabled, "the cluster has delete.topic.enable=false")
	}
	return topics, schemasStay, err
}
