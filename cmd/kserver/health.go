package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"kserver/cmd/kserver/internal/probe"
)

func newHealthCommand(environ []string, stdout io.Writer) *cobra.Command {
	var live bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Ask the broker of this machine whether it serves clients",
		Long: `Ask the broker of this machine whether it serves clients. The exit code is 0 if it does, else 1.

It is found by the configuration that it was started with: give the same --config, the same
environment and the same keys as flags, or none for those of the installed service. It is asked
at metrics.listeners, or else at listeners.`,
		Example: "  kserver health --config /etc/kserver/server.properties\n  kserver health --live --metrics.listeners http://127.0.0.1:9404",
		Args:    cobra.NoArgs,
	}
	config := addConfigFlags(cmd.Flags())
	config.addKeys([]string{"metrics.listeners", "listeners"})
	cmd.Flags().BoolVar(&live, "live", false, "ask only whether the process runs: one that waits for its cluster does")
	cmd.Flags().DurationVar(&timeout, "timeout", 5*time.Second, "longest wait for the answer")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := flagsFromEnvironment(cmd.Flags(), environ); err != nil {
			return usageError{err}
		}
		m, err := config.orInstalled(environ, cmd.ErrOrStderr())
		if err != nil { // a user who cannot read them may still find the broker by the defaults
			fmt.Fprintf(cmd.ErrOrStderr(), "kserver: using the defaults: %v\n", err)
		}
		broker, err := m.read()
		if err != nil {
			return usageError{err}
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
		defer cancel()
		ask, state := probe.Ready, "ready"
		if live {
			ask, state = probe.Live, "live"
		}
		if err := ask(ctx, broker); err != nil {
			return fmt.Errorf("not %s: %w", state, err)
		}
		_, err = fmt.Fprintln(stdout, state)
		return err
	}
	return cmd
}
