package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"kserver/cmd/kserver/internal/probe"
	"kserver/internal/clock"
)

// healthTimeout is the default limit of one check.
const healthTimeout = 5 * time.Second

func newHealthCommand(environ []string, stdout io.Writer) *cobra.Command {
	var live, inSync, wait bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check whether the broker on this machine is ready for clients",
		Long: `Check whether the broker on this machine is ready for clients. The exit code is 0 if it is ready,
and 1 otherwise.

The command finds the broker from its settings: give the same --config, environment and flags.
Without settings it uses those of the installed service. It connects to metrics.listeners, or to
listeners if there is no metrics listener.`,
		Example: "  kserver health --config /etc/kserver/server.properties\n  kserver health --wait --timeout 1m\n" +
			"  kserver health --live --metrics.listeners http://127.0.0.1:9404",
		Args: cobra.NoArgs,
	}
	config := addConfigFlags(cmd.Flags())
	config.addKeys([]string{"metrics.listeners", "listeners"})
	cmd.Flags().BoolVar(&live, "live", false, "check only that the process is running (liveness); a node that is waiting for its cluster passes")
	cmd.Flags().BoolVar(&inSync, "in-sync", false, "also check that the node's replicas are in sync; needs metrics.listeners")
	cmd.Flags().BoolVar(&wait, "wait", false, "repeat the check until it passes; only an explicit --timeout limits that")
	cmd.Flags().DurationVar(&timeout, "timeout", healthTimeout, "maximum time to wait for the response")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := flagsFromEnvironment(cmd.Flags(), environ); err != nil {
			return usageError{err}
		}
		if live && inSync {
			return usageError{errors.New("give --live or --in-sync, not both")}
		}
		m, err := config.orInstalled(environ, cmd.ErrOrStderr())
		if err != nil { // a user who cannot read the settings may still reach the broker with the defaults
			fmt.Fprintf(cmd.ErrOrStderr(), "kserver: using the defaults: %v\n", err)
		}
		broker, err := m.read()
		if err != nil {
			return usageError{err}
		}
		ctx := cmd.Context()
		if !wait || cmd.Flags().Changed("timeout") {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, timeout)
			defer cancel()
		}
		ask, state := probe.Ready, "ready"
		if live {
			ask, state = probe.Live, "live"
		} else if inSync {
			ask, state = probe.InSync, "in sync"
		}
		if wait {
			err = await(ctx, cmd.ErrOrStderr(), func(ctx context.Context) error { return ask(ctx, broker) })
		} else {
			err = ask(ctx, broker)
		}
		if err != nil {
			return fmt.Errorf("not %s: %w", state, err)
		}
		_, err = fmt.Fprintln(stdout, state)
		return err
	}
	return cmd
}

// await repeats a check until it passes or ctx ends, and prints the first reason to wait.
func await(ctx context.Context, stderr io.Writer, check func(context.Context) error) (last error) {
	for ctx.Err() == nil {
		attempt, cancel := context.WithTimeout(ctx, healthTimeout)
		err := check(attempt)
		cancel()
		if _, final := errors.AsType[probe.SettingsError](err); err == nil || final {
			return err
		}
		if last == nil {
			fmt.Fprintf(stderr, "kserver: waiting: %v\n", err)
		}
		if last == nil || ctx.Err() == nil { // an attempt that was cut short says nothing
			last = err
		}
		clock.Sleep(clock.System, 100*time.Millisecond, ctx.Done())
	}
	return cmp.Or(last, ctx.Err())
}
