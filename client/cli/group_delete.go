package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/command"
)

func newGroupDeleteCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "delete GROUP...",
		Aliases:           []string{"rm"},
		Short:             "Delete groups that have no members, with their offsets",
		Example:           "  kserver group delete billing --dry-run\n  kserver group delete billing",
		Args:              names("group"),
		ValidArgsFunction: c.groupNames(0),
	}
	dryRun := dryRunFlag(cmd)
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, names []string) error {
		if err := s.cluster.need(ctx, "deleting groups", kmsg.DeleteGroups); err != nil {
			return err
		}
		if *dryRun {
			return s.out.showDryRun(planGroupDelete(ctx, s.cluster, names))
		}
		old := s.cluster.adm.FetchManyOffsets(ctx, names...)
		answers, err := s.cluster.adm.DeleteGroups(ctx, names...)
		if err != nil {
			return err
		}
		type result struct {
			Name string `json:"name"`
			Done string `json:"done"`
		}
		results := []result{}
		var failures tally
		for _, name := range names {
			a := answers[name]
			if failures.add(deleteGroupError(name, a.Err, a.ErrMessage)) {
				results = append(results, result{name, "deleted"})
				noteUndo(s.out, name, committedOffsets(old[name].Fetched))
			}
		}
		shown := s.out.show(results, func(w io.Writer) error {
			for _, r := range results {
				if _, err := fmt.Fprintf(w, "group %s %s\n", r.Name, r.Done); err != nil {
					return err
				}
			}
			return nil
		})
		return errors.Join(shown, failures.err())
	})
	return cmd
}

// deleteGroupError is client.ResponseError for the deletion of a group.
func deleteGroupError(name string, err error, message string) error {
	switch {
	case errors.Is(err, kerr.NonEmptyGroup):
		return client.Failf(client.ExitFailed, "group %s has members; stop them first", name)
	case errors.Is(err, kerr.GroupIDNotFound):
		return client.Failf(client.ExitNotFound, "there is no group %s; kserver group list lists all groups", name)
	}
	return client.ResponseError("group "+name, err, message)
}

// planGroupDelete shows what would be lost by deleting the groups. Kafka has no dry run for this.
func planGroupDelete(ctx context.Context, cc *clusterClient, names []string) (command.Plan, error) {
	list, err := cc.listGroups(ctx)
	if err != nil {
		return nil, err
	}
	plan := command.Plan{}
	var failures tally
	for _, name := range names {
		if !failures.add(cc.checkGroupAccess(ctx, name, kmsg.ACLOperationDelete)) {
			continue
		}
		var refusal error
		at := slices.IndexFunc(list, func(g groupLine) bool { return g.Name == name })
		switch {
		case at < 0:
			refusal = kerr.GroupIDNotFound
		case list[at].State != "Empty" && list[at].State != "Dead":
			refusal = kerr.NonEmptyGroup
		}
		if !failures.add(deleteGroupError(name, refusal, "")) {
			continue
		}
		part := command.NewPart("group", name, "could be deleted")
		commits, err := cc.adm.FetchOffsets(ctx, name)
		if err != nil && !errors.Is(err, kerr.GroupIDNotFound) { // a share group has no committed offsets
			return nil, fmt.Errorf("offsets of group %s: %w", name, err)
		}
		for _, topic := range slices.Sorted(maps.Keys(commits)) {
			part.Remove("offsets of "+topic, count(len(commits[topic]), "partition"))
		}
		if len(commits) > 0 {
			part.Note("Consumers that join the group later start according to their auto.offset.reset.")
			part.Undo = "To be able to undo this, first save the output of kserver group reset-offsets " + command.Quote(visible(name)) +
				" --all-topics --to-current --export."
		}
		plan = append(plan, part)
	}
	return plan, failures.err()
}
