package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
)

// Connection gives a command of another package the flags, errors and exit codes of the commands here. It is
// for commands that need the broker's packages, which this package does not import.
type Connection struct{ conn *connection }

// NewConnection adds the connection flags and --output to a command that only groups subcommands.
func NewConnection(cmd *cobra.Command, environ []string) Connection {
	c := newConnection(parent(cmd), environ)
	c.outputFlag(cmd)
	cmd.GroupID = groupID
	cmd.SetFlagErrorFunc(explainFlag)
	return Connection{c}
}

// Define makes do the action of a subcommand without arguments.
func (c Connection) Define(cmd *cobra.Command, do func(Session) error) {
	cmd.Args = exactly()
	cmd.RunE = c.conn.run(func(s *session, _ []string) error {
		if err := s.out.checkOutput(); err != nil {
			return err
		}
		return do(Session{s})
	})
}

// Session is one run of a command that Connection.Define has set up.
type Session struct{ session *session }

// Config returns the connection settings from the flags.
func (s Session) Config() (client.Config, error) { return s.session.conn.Config() }

// Context is cancelled by the first termination signal.
func (s Session) Context() context.Context { return s.session.signals }

// Connect returns a client that lasts as long as the session, and --timeout, for a command that takes longer than that.
func (s Session) Connect() (*kgo.Client, time.Duration, error) {
	err := s.session.cluster.open(s.session.signals)
	return s.session.cluster.cl, s.session.conn.Timeout, err
}

// Warn prints warnings to standard error.
func (s Session) Warn(warnings []string) {
	for _, warning := range warnings {
		fmt.Fprintf(s.session.cmd.ErrOrStderr(), "warning: %s\n", warning)
	}
}

// Show prints v as JSON with --output json. Otherwise it calls human to print the text form.
func (s Session) Show(v any, human func(io.Writer) error) error { return s.session.out.show(v, human) }

// Ask connects and calls once, within --timeout. With wait, it repeats the call until there are no objections to
// the result, as kserver cluster health --wait does. Each call gets a new client, which remembers nothing of
// brokers that have been replaced.
func Ask[T any](s Session, wait bool, once func(context.Context, *kgo.Client) (*T, error), objections func(*T) []string) (*T, error) {
	bootstrap := s.session.conn.Bootstrap
	return ask(s.session, wait, func(ctx context.Context) (*T, error) {
		s.session.conn.Bootstrap = bootstrap
		if err := s.session.cluster.open(ctx); err != nil {
			return nil, err
		}
		return once(ctx, s.session.cluster.cl)
	}, objections)
}

// Labelled writes each sentence on its own line, after a label, with control characters escaped.
func Labelled(w *strings.Builder, label string, sentences ...string) { labelled(w, label, sentences) }

// DryRunFlag adds --dry-run.
func DryRunFlag(cmd *cobra.Command) *bool { return dryRunFlag(cmd) }

// YesFlag adds --yes to a command that otherwise only shows its plan, and --dry-run, which insists on that.
func YesFlag(cmd *cobra.Command, yes *bool, usage string) {
	cmd.Flags().BoolVar(yes, "yes", false, usage)
	dryRun := dryRunFlag(cmd)
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if *yes && *dryRun {
			return client.Usagef("--yes cannot be combined with --dry-run")
		}
		return nil
	}
}
