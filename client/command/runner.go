package command

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Runner runs commands in this process. They use the connection of a Target instead of flags, do not
// handle signals, and never prompt on a terminal. A Runner is safe for concurrent use.
type Runner interface {
	// Plan returns what a command would change, and an error for what the cluster would refuse. A
	// command on several resources can return both.
	Plan(ctx context.Context, t Target, l Line) (Plan, error)
	// Run runs a command with input as its standard input, and returns its standard output.
	Run(ctx context.Context, t Target, l Line, input string) (output string, err error)
}

// Target is the cluster that a command runs against.
type Target struct {
	// Client is connected to the cluster as the user for whom the command runs. It is not closed.
	Client *kgo.Client
	// User is that user's name, or "" without a login.
	User string
	// Timeout limits the command, like --timeout.
	Timeout time.Duration
}
