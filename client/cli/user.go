package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
)

const userHelp = `List, add and remove users who authenticate with a password (SASL/SCRAM). The cluster stores only
hashes of the passwords. Clients must authenticate on listeners whose protocol in
listener.security.protocol.map is SASL_PLAINTEXT or SASL_SSL.`

func newUserCommand(environ []string) *cobra.Command {
	cmd := parent(&cobra.Command{
		Use:     "user",
		Aliases: []string{"users"},
		Short:   "List, add and remove SCRAM users",
		Long:    userHelp,
	})
	c := newConnection(cmd, environ)
	c.outputFlag(cmd)
	cmd.AddCommand(newUserListCommand(c), newUserAddCommand(c), newUserRemoveCommand(c))
	return cmd
}

// userNames completes user names.
func (c *connection) userNames() completion {
	return c.ask(0, func(ctx context.Context, s *session) ([]string, error) {
		users, err := s.cluster.adm.DescribeUserSCRAMs(ctx)
		return slices.Collect(maps.Keys(users)), err
	})
}

func newUserListCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "list [USER...]",
		Aliases:           []string{"ls"},
		Short:             "List users and their SCRAM mechanisms",
		ValidArgsFunction: c.userNames(),
	}
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, names []string) error {
		if err := s.cluster.need(ctx, "listing users", kmsg.DescribeUserSCRAMCredentials); err != nil {
			return err
		}
		names, err := s.cluster.scramUsers(ctx, names)
		if err != nil {
			return err
		}
		users, err := s.cluster.adm.DescribeUserSCRAMs(ctx, names...)
		if err != nil {
			return err
		}
		type credential struct {
			Mechanism  string `json:"mechanism"`
			Iterations int32  `json:"iterations"`
		}
		type userLine struct {
			User        string       `json:"user"`
			Credentials []credential `json:"credentials"`
		}
		list := []userLine{}
		var rows [][]string
		var failures tally
		for _, u := range users.Sorted() {
			if !failures.add(userError(u.User, u.Err, u.ErrMessage)) {
				continue
			}
			line := userLine{User: u.User}
			for _, i := range u.CredInfos {
				line.Credentials = append(line.Credentials, credential{i.Mechanism.String(), i.Iterations})
				rows = append(rows, []string{u.User, i.Mechanism.String(), fmt.Sprint(i.Iterations)})
			}
			list = append(list, line)
		}
		shown := s.out.show(list, func(w io.Writer) error { return Table(w, "USER MECHANISM ITERATIONS", rows) })
		return errors.Join(shown, failures.err())
	})
	return cmd
}

// userError is client.ResponseError for a user.
func userError(name string, err error, message string) error {
	if errors.Is(err, kerr.ResourceNotFound) {
		return client.Failf(client.ExitNotFound, "there is no user %s; kserver user list lists all users", name)
	}
	return client.ResponseError("user "+name, err, message)
}

func newUserAddCommand(c *connection) *cobra.Command {
	var only, file string
	cmd := &cobra.Command{
		Use:   "add USER",
		Short: "Add a user, or change a user's password",
		Long: `Add a user, or change a user's password. The command asks for the password, or reads it from the first line of standard input.
A new password replaces the old one for every mechanism, and closes the user's connections. The same password changes nothing.`,
		Example: `  kserver user add alice
  kserver user add alice < password-file`,
	}
	cmd.Flags().StringVar(&file, "password-file", "", "read the password from the first line of this `file` instead of standard input")
	cmd.Flags().StringVar(&only, "mechanism", "", "add only this `mechanism`: scram-sha-256 or scram-sha-512")
	completeWith(cmd, "mechanism", "scram-sha-256", "scram-sha-512")
	dryRun := dryRunFlag(cmd)
	mechanisms := scramMechanisms
	check := func(args []string) error {
		if err := exactly("user")(cmd, args); err != nil || only == "" {
			return err
		}
		m, ok := parseMechanism(only)
		if !ok {
			return client.Usagef("--mechanism %s: give scram-sha-256 or scram-sha-512", only)
		}
		mechanisms = []kadm.ScramMechanism{m}
		return nil
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, args []string) error {
		if err := s.cluster.need(ctx, "adding users", kmsg.AlterUserSCRAMCredentials); err != nil {
			return err
		}
		args, err := s.cluster.scramUsers(ctx, args)
		if err != nil {
			return err
		}
		warnOfNodeUsers(ctx, s, args, "any password but the one in their settings locks them out when they next connect")
		slots, err := passwordSlots(ctx, s.cluster, args[0], mechanisms)
		if err != nil {
			return err
		}
		if *dryRun {
			return s.out.showDryRun(planUserAdd(ctx, s.cluster, args[0], slots))
		}
		password, err := readPassword(s, "password of "+args[0]+": ", file)
		if err != nil {
			return err
		}
		if err := s.setPassword(ctx, args[0], password, slots); err != nil {
			return err
		}
		return showUserResults(s.out, []userResult{{args[0], "can log in"}})
	})
	return cmd
}

// warnOfNodeUsers warns before a change to a user as which nodes log in to each other. Only kserver's nodes report their users.
func warnOfNodeUsers(ctx context.Context, s *session, users []string, consequence string) {
	nodes, total, err := s.cluster.nodeUsers(ctx)
	if err != nil {
		s.out.note("warning: cannot tell whether nodes log in as this user: %v", err)
	}
	for _, user := range users {
		if total > 1 && len(nodes[user]) > 0 {
			s.out.note("warning: the nodes %v log in as %s: %s. To change their password, move them to a new user, "+
				"as secrets.md in the manual describes", nodes[user], user, consequence)
		}
	}
}

// readUsers returns all SCRAM users.
func (cc *clusterClient) readUsers(ctx context.Context) (kadm.DescribedUserSCRAMs, error) {
	if err := cc.need(ctx, "listing users", kmsg.DescribeUserSCRAMCredentials); err != nil {
		return nil, err
	}
	users, err := cc.adm.DescribeUserSCRAMs(ctx)
	if err == nil {
		err = users.Error()
	}
	return users, client.ResponseError("users", client.Cause(err), "")
}

// alterUser changes the SCRAM credentials of one user.
func alterUser(ctx context.Context, cc *clusterClient, name string, del []kadm.DeleteSCRAM, set []kadm.UpsertSCRAM) error {
	answers, err := cc.adm.AlterUserSCRAMs(ctx, del, set)
	if err != nil {
		return err
	}
	return userError(name, answers[name].Err, answers[name].ErrMessage)
}

// userResult is the result of a command for one user.
type userResult struct {
	Name string `json:"name"`
	Done string `json:"done"`
}

func showUserResults(out *output, results []userResult) error {
	return out.show(results, func(w io.Writer) error {
		for _, r := range results {
			if _, err := fmt.Fprintf(w, "user %s %s\n", r.Name, r.Done); err != nil {
				return err
			}
		}
		return nil
	})
}
