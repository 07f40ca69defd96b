package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"kserver/cmd/kbench/internal/report"
	"kserver/internal/usage"
)

// Exit codes, see the package comment.
const (
	exitFailed      = 1
	exitUsage       = 2
	exitIntegrity   = 3
	exitInterrupted = 130
)

var (
	errUsage       = errors.New("invalid usage")
	errIntegrity   = errors.New("the integrity check found a fault")
	errInterrupted = errors.New("interrupted, the result is partial")
)

// ballastBytes is memory that is never touched, but counts as live. With its small heap, kbench would otherwise collect garbage ten
// times a second, and measure that as the broker's latency.
const ballastBytes = 64 << 20

func main() {
	defer runtime.KeepAlive(make([]byte, ballastBytes))
	// The temporary topics must be deleted even if the terminal is gone, or Ctrl-C has ended the reader of a pipe.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) {
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), signals...)
	// A second Ctrl-C ends the process at once. Not in the first second: wrappers such as timeout(1) signal the process and its group.
	context.AfterFunc(ctx, func() { time.AfterFunc(time.Second, stop) })
	err := run(ctx, newRootCommand(), os.Args[1:])
	if output, ok := errors.AsType[*os.PathError](err); err != nil && (!ok || output.Err != syscall.EPIPE) {
		fmt.Fprintln(os.Stderr, "kbench:", err)
	}
	os.Exit(exitCode(err))
}

// run executes a command line. A repeated flag is only a warning, because a comparison appends a system's flags to a scenario's.
func run(ctx context.Context, root *cobra.Command, args []string) error {
	_, repeats := usage.Repeats(root, args)
	for _, r := range repeats {
		fmt.Fprintf(root.ErrOrStderr(), "kbench: warning: %s; the last value applies\n", r)
	}
	root.SetArgs(args)
	err := root.ExecuteContext(ctx)
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return fmt.Errorf("interrupted: %w", err)
	}
	return err
}

func exitCode(err error) int {
	switch {
	case err == nil:
		return 0
	case errors.Is(err, errUsage):
		return exitUsage
	case errors.Is(err, errIntegrity):
		return exitIntegrity
	case errors.Is(err, errInterrupted), errors.Is(err, context.Canceled):
		return exitInterrupted
	}
	return exitFailed
}

func newRootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "kbench",
		Short: "Measure a Kafka endpoint: throughput, latency, cost, integrity",
		Long: `Measure any Kafka cluster: throughput, latency, cost and integrity.

  kbench capacity -b HOST:PORT --p99 20ms    what does this cluster sustain?
  kbench compare HOST:PORT HOST:PORT         which of these two is faster?
  kbench record -b HOST:PORT                 describe this cluster's traffic, for those two`,
		Version:       report.Version(),
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          usageArgs(cobra.NoArgs),
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	usage.PlainSwitches(root)
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return fmt.Errorf("%w: %w", errUsage, err) })
	addGroup(root, "Commands that answer a question:", newCapacityCommand(), newCompareCommand())
	addGroup(root, "Commands that run one workload:", newE2ECommand(), newProduceCommand(), newConsumeCommand(), newRunCommand())
	addGroup(root, "Commands for scenarios, data and results:", newRecordCommand(), newScenariosCommand(), newReportCommand(),
		newEventsCommand())
	addGroup(root, "Commands for developers of brokers:", newRebalanceCommand(), newCommitCommand(), newCompactCommand(), newLimitsCommand(),
		newFloorCommand())
	root.AddCommand(newWorkerCommand())
	return root
}

// addGroup adds commands that the help lists under a title.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = title
		root.AddCommand(cmd)
	}
}

// usageArgs marks the errors of check as usage errors.
func usageArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			return fmt.Errorf("%w: %w", errUsage, err)
		}
		return nil
	}
}
