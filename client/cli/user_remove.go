package cli

import (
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

func newUserRemoveCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "remove USER...",
		Aliases: []string{"rm", "delete"},
		Short:   "Remove the SCRAM credentials of users, and close their connections",
		Long: `Remove the SCRAM credentials of users, and close their connections. ACLs and quotas belong to the name, so the
next user of that name would inherit them. The command lists them, and --purge removes them too, also for a name
that has no password.`,
		Example:           "  kserver user remove alice --purge --dry-run",
		Args:              names("user"),
		ValidArgsFunction: c.userNames(),
	}
	purge := cmd.Flags().Bool("purge", false, "also remove the ACLs and quotas of the users")
	dryRun := dryRunFlag(cmd)
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, args []string) error {
		if err := s.cluster.need(ctx, "removing users", kmsg.AlterUserSCRAMCredentials, kmsg.DescribeUserSCRAMCredentials); err != nil {
			return err
		}
		args, err := s.cluster.scramUsers(ctx, args)
		if err != nil {
			return err
		}
		users, err := s.cluster.adm.DescribeUserSCRAMs(ctx, args...)
		if err != nil {
			return err
		}
		warnOfNodeUsers(ctx, s, args, "the password in their settings stays valid")
		if own := s.user(); own != "" && slices.Contains(args, own) {
			s.out.note("warning: you are logged in as %s: this locks you out, and only another administrator can add the user again", own)
		}
		r := userRemoval{session: s, purge: *purge}
		if err := r.prepare(ctx, args); err != nil {
			return err
		}
		if *dryRun {
			return s.out.showDryRun(r.plan(ctx, users))
		}
		return r.run(ctx, users)
	})
	return cmd
}

// userRemoval is one run of user remove.
type userRemoval struct {
	*session
	purge bool
	all   grants // of the cluster
}

// prepare reads the ACLs and quotas, and checks that those of the users can be purged.
func (r *userRemoval) prepare(ctx context.Context, users []string) (err error) {
	r.all, err = r.cluster.readGrants(ctx)
	if !r.purge {
		if err != nil {
			r.out.note("warning: cannot tell all that the next user of this name would inherit: %v", err)
		}
		return nil
	}
	if err != nil {
		return err
	}
	nodes, _, err := r.cluster.nodeUsers(ctx)
	if err != nil {
		return err
	}
	var purged []aclLine
	for _, user := range users {
		if len(nodes[user]) > 0 {
			return client.Failf(client.ExitFailed, "--purge: the nodes %v log in as %s, and may need its ACLs", nodes[user], user)
		}
		purged = append(purged, r.all.of(user).acls...)
	}
	if slices.ContainsFunc(purged, func(l aclLine) bool { return l.Permission == "deny" }) {
		r.out.note("warning: --purge removes denials too, which also hold back tokens and certificates with the user's name")
	}
	r.warnOfOpening(ctx, r.all.acls, purged)
	return nil
}

// check returns the reason why a user cannot be removed. With --purge, a name needs no password if it has something else.
func (r *userRemoval) check(u kadm.DescribedUserSCRAM) error {
	if r.purge && errors.Is(u.Err, kerr.ResourceNotFound) && len(r.all.of(u.User).lines()) > 0 {
		return nil
	}
	return userError(u.User, u.Err, u.ErrMessage)
}

// plan shows what would be removed. Kafka has no dry run for this.
func (r *userRemoval) plan(ctx context.Context, users kadm.DescribedUserSCRAMs) (command.Plan, error) {
	if err := r.cluster.mayAlterCluster(ctx); err != nil {
		return nil, err
	}
	plan := command.Plan{}
	var failures tally
	for _, u := range users.Sorted() {
		if !failures.add(r.check(u)) {
			continue
		}
		part, own := planUserRemoval(u, "could be removed"), r.all.of(u.User)
		if r.purge {
			for _, line := range own.lines() {
				part.Remove(line, "set")
			}
		} else {
			part.Notes = append(part.Notes, inheritanceNotes(u.User, own)...)
		}
		plan = append(plan, part)
	}
	return plan, failures.err()
}

func (r *userRemoval) run(ctx context.Context, users kadm.DescribedUserSCRAMs) error {
	var failures tally
	results := []userResult{}
	for _, u := range users.Sorted() {
		if failures.add(r.check(u)) && failures.add(r.remove(ctx, u)) {
			results = append(results, userResult{u.User, "removed"})
		}
	}
	return errors.Join(showUserResults(r.out, results), failures.err())
}

// remove removes the credentials first, so that the user is never able to log in without its denials and quotas.
func (r *userRemoval) remove(ctx context.Context, u kadm.DescribedUserSCRAM) error {
	if err := r.cluster.removeCredentials(ctx, u); err != nil {
		return err
	}
	own := r.all.of(u.User)
	if !r.purge {
		for _, note := range inheritanceNotes(u.User, own) {
			r.out.note("%s", visible(note))
		}
		return nil
	}
	if err := r.cluster.removeGrants(ctx, own); err != nil {
		return client.Failf(client.ExitCode(err), "user %s has no password now, but still ACLs or quotas: %w", u.User, err)
	}
	for _, line := range own.lines() {
		r.out.note("removed the %s", visible(line))
	}
	return nil
}

func planUserRemoval(u kadm.DescribedUserSCRAM, done string) command.PlanPart {
	part := command.NewPart("user", u.User, done)
	for _, i := range u.CredInfos {
		part.Remove(i.Mechanism.String(), "a password")
	}
	return part
}

// inheritanceNotes names what remains of a removed user.
func inheritanceNotes(name string, left grants) (notes []string) {
	for _, line := range left.lines() {
		notes = append(notes, fmt.Sprintf("The next user named %s inherits the %s.", name, line))
	}
	if len(notes) > 0 {
		purge := command.Line{Command: []string{"user", "remove"}, Flags: []string{"--purge"}, Args: []string{name}}
		notes = append(notes, "To remove these too: "+purge.String())
	}
	return notes
}

func (cc *clusterClient) removeCredentials(ctx context.Context, u kadm.DescribedUserSCRAM) error {
	for _, i := range u.CredInfos { // a request may name each user only once
		if err := alterUser(ctx, cc, u.User, []kadm.DeleteSCRAM{{User: u.User, Mechanism: i.Mechanism}}, nil); err != nil {
			return err
		}
	}
	return nil
}

func (cc *clusterClient) removeGrants(ctx context.Context, g grants) error {
	if err := cc.deleteACLs(ctx, g.acls); err != nil {
		return err
	}
	for _, q := range g.quotas {
		var ops []kadm.AlterClientQuotaOp
		for key := range q.Limits {
			ops = append(ops, kadm.AlterClientQuotaOp{Key: key, Remove: true})
		}
		if err := cc.alterQuotas(ctx, q.Entity, ops, false); err != nil {
			return err
		}
	}
	return nil
}
