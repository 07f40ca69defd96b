// Package program runs the main command of the programs under bench. It handles interrupts and
// reports errors.
package program

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
)

// Main executes the command and ends the process: with exit code 1 and a message if it fails. SIGINT and SIGTERM end the
// command's context; a second one ends the process at once.
func Main(cmd *cobra.Command) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	os.Exit(execute(ctx, cmd, os.Stderr))
}

// execute returns the exit code. It prints the error itself, because the command library would add
// the usage.
func execute(ctx context.Context, cmd *cobra.Command, errors io.Writer) int {
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	if err := cmd.ExecuteContext(ctx); err != nil {
		_, _ = fmt.Fprintf(errors, "%s: %v\n", cmd.Name(), err) // if the write fails, the exit code still reports the error
		return 1
	}
	return 0
}

// Run runs another program. Its output is part of the error.
func Run(ctx context.Context, words ...string) error {
	if out, err := exec.CommandContext(ctx, words[0], words[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(words, " "), err, out)
	}
	return nil
}

// Sleep waits for d. If ctx ends first, it returns the reason.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
