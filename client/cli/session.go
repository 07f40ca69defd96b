package cli

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"kserver/client"
	"kserver/internal/interrupt"
)

// session is one run of a command. A function that only sends requests takes its cluster, and one that only prints takes its out.
type session struct {
	conn *connection
	cmd  *cobra.Command
	// signals is cancelled by the first termination signal.
	signals  context.Context
	embedded *embedded // nil unless a Runner runs the command

	cluster *clusterClient
	out     *output
}

// newSession returns a session that is not connected yet.
func newSession(signals context.Context, c *connection, cmd *cobra.Command) *session {
	s := &session{
		conn: c, cmd: cmd, signals: signals,
		cluster: &clusterClient{conn: c, signals: signals, watch: client.NewWatcher(cmd.ErrOrStderr())},
		out:     &output{stdout: cmd.OutOrStdout(), stderr: cmd.ErrOrStderr(), format: c.output},
	}
	if s.embedded, _ = signals.Value(embeddedKey{}).(*embedded); s.embedded != nil {
		s.cluster.lent, s.out.plan = s.embedded.Client, &s.embedded.plan
	}
	return s
}

// user returns the name with which the command logs in, or "".
func (s *session) user() string {
	if s.embedded != nil {
		return s.embedded.User
	}
	return s.conn.User()
}

// run returns the RunE of a command that opens its own clients. A second signal ends the command
// immediately.
func (c *connection) run(do func(s *session, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		work := func(ctx context.Context) error {
			s := newSession(ctx, c, cmd)
			defer s.cluster.close()
			if err := c.Resolve(); err != nil {
				return err
			}
			if err := c.Conflict(); err != nil {
				if mayChange(cmd) {
					return err
				}
				s.out.note("warning: using %s; %v", c.Where(), err)
			}
			return s.suggestACL(s.cluster.explain(do(s, args)), args)
		}
		if embedded, ok := cmd.Context().Value(embeddedKey{}).(*embedded); ok {
			c.Timeout = embedded.Timeout
			return work(cmd.Context())
		}
		err := interrupt.Run(cmd.Context(), work)
		if _, again := errors.AsType[interrupt.Signal](err); again {
			return client.Failf(client.ExitInterrupted, "interrupted")
		}
		return err
	}
}

// admin returns the RunE of an admin command, whose ctx expires after --timeout. check, if not nil,
// validates the command line before connecting.
func (c *connection) admin(check func(args []string) error, do func(ctx context.Context, s *session, args []string) error) func(*cobra.Command, []string) error {
	return c.run(func(s *session, args []string) error {
		if err := s.out.checkOutput(); err != nil {
			return err
		}
		if check != nil {
			if err := check(args); err != nil {
				return err
			}
		}
		if err := c.RefreshLogin(); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(s.signals, c.Timeout)
		defer cancel()
		if err := s.cluster.open(ctx); err != nil {
			return err
		}
		return do(ctx, s, args)
	})
}
