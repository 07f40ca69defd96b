package cli

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/term"

	"kserver/client"
	"kserver/security/sasl"
)

const userHelp = `List, add and remove users who authenticate with a password (SASL/SCRAM). The cluster stores only
hashes of the passwords. Clients must authenticate on listeners whose protocol in
listener.security.protocol.map is SASL_PLAINTEXT or SASL_SSL.`

// scramIterations is the SCRAM iteration count for new users.
const scramIterations = 8192

// scramMechanisms lists the SCRAM mechanisms.
var scramMechanisms = []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512}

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
		mechanisms = slices.DeleteFunc(slices.Clone(scramMechanisms), func(m kadm.ScramMechanism) bool { return !strings.EqualFold(m.String(), only) })
		if len(mechanisms) == 0 {
			return client.Usagef("--mechanism %s: give scram-sha-256 or scram-sha-512", only)
		}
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
		for i, slot := range slots { // a request may name each user only once
			if err := slot.set(ctx, s.cluster, args[0], password); err != nil {
				if i > 0 {
					s.out.note("warning: the password is set for %s, but perhaps not for %s: run the command again", slots[i-1].mechanism, slot.mechanism)
				}
				return err
			}
		}
		return showUserResults(s.out, []userResult{{args[0], "can log in"}})
	})
	return cmd
}

// passwordSlot says how a user's password is stored for one mechanism.
type passwordSlot struct {
	client.Hashing
	mechanism kadm.ScramMechanism
	// oldIterations is 0 if the user has no password for the mechanism yet.
	oldIterations int32
}

// passwordSlots returns the slots for the wanted mechanisms, and for those that the user has, because an old password would stay valid
// there. A slot keeps its salt and iterations if the cluster tells them, so that the same password gives the same credential.
func passwordSlots(ctx context.Context, cc *clusterClient, name string, wanted []kadm.ScramMechanism) (slots []passwordSlot, _ error) {
	stored, err := client.DescribeHashing(ctx, cc.cl, name)
	if err != nil {
		return nil, err
	}
	for _, m := range scramMechanisms {
		old, exists := stored[int8(m)]
		slot := passwordSlot{Hashing: old, mechanism: m, oldIterations: old.Iterations}
		if len(old.Salt) == 0 {
			slot.Hashing = client.Hashing{Salt: []byte(rand.Text()), Iterations: scramIterations}
		}
		if exists || slices.Contains(wanted, m) {
			slots = append(slots, slot)
		}
	}
	return slots, nil
}

// set stores a password in the slot.
func (p passwordSlot) set(ctx context.Context, cc *clusterClient, name, password string) error {
	salted, err := sasl.ScramMechanism(p.mechanism).SaltedPassword(password, p.Salt, int(p.Iterations))
	if err != nil {
		return err
	}
	set := kadm.UpsertSCRAM{User: name, Mechanism: p.mechanism, Iterations: p.Iterations, Salt: p.Salt, SaltedPassword: salted}
	return alterUser(ctx, cc, name, nil, []kadm.UpsertSCRAM{set})
}

func newUserRemoveCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "remove USER...",
		Aliases:           []string{"rm", "delete"},
		Short:             "Remove the SCRAM credentials of users, and close their connections",
		Args:              names("user"),
		ValidArgsFunction: c.userNames(),
	}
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
		if *dryRun {
			return s.out.showDryRun(planUserRemove(ctx, s.cluster, users))
		}
		var failures tally
		results := []userResult{}
		for _, u := range users.Sorted() {
			err := userError(u.User, u.Err, u.ErrMessage)
			for _, i := range u.CredInfos {
				if err == nil {
					err = alterUser(ctx, s.cluster, u.User, []kadm.DeleteSCRAM{{User: u.User, Mechanism: i.Mechanism}}, nil)
				}
			}
			if failures.add(err) {
				results = append(results, userResult{u.User, "removed"})
			}
		}
		return errors.Join(showUserResults(s.out, results), failures.err())
	})
	return cmd
}

// warnOfNodeUsers warns before a change to a user as which nodes log in to each other. Only kserver's nodes report their users.
func warnOfNodeUsers(ctx context.Context, s *session, users []string, consequence string) {
	status, err := client.DescribeStatus(ctx, s.cluster.cl)
	if err != nil && !errors.Is(err, client.ErrUnsupported) {
		s.out.note("warning: cannot tell whether nodes log in as this user: %v", err)
	}
	if err != nil || len(status.Nodes) < 2 {
		return
	}
	for _, user := range users {
		var nodes []int32
		for _, n := range status.Nodes {
			if slices.Contains(n.Logins.Users, user) {
				nodes = append(nodes, n.ID)
			}
		}
		if len(nodes) > 0 {
			s.out.note("warning: the nodes %v log in as %s: %s. To change their password, move them to a new user, "+
				"as secrets.md in the manual describes", nodes, user, consequence)
		}
	}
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

// readPassword reads a line from file, or else from standard input. On a terminal it prompts, and
// turns echo off.
func readPassword(s *session, question, file string) (string, error) {
	in, source := s.cmd.InOrStdin(), "standard input"
	if file != "" {
		f, err := os.Open(file)
		if err != nil {
			return "", client.Usagef("--password-file: %w", err)
		}
		defer f.Close()
		in, source = f, file
	}
	var line []byte
	var err error
	if onTerminal(in) {
		fmt.Fprint(s.cmd.ErrOrStderr(), question)
		line, err = term.ReadPassword(int(in.(*os.File).Fd()))
		fmt.Fprintln(s.cmd.ErrOrStderr())
	} else {
		line, err = bufio.NewReader(io.LimitReader(in, 64<<10)).ReadBytes('\n')
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	password := strings.TrimRight(string(line), "\r\n")
	if password == "" {
		return "", client.Usagef("give the password as the first line of %s", source)
	}
	return password, nil
}
