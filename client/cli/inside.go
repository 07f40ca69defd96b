package cli

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Inside runs commands within this process, for another program than the shell's: the console. The commands use
// its connection instead of flags, leave signals alone, and never ask a terminal.
type Inside struct {
	// Client is connected to the cluster, with the rights of the person for whom the commands run.
	Client *kgo.Client
	// Timeout bounds each command.
	Timeout time.Duration
}

// Line is a command line in its parts, so that no value is taken for a flag.
type Line struct {
	// Command are its words, such as topic and alter.
	Command []string
	// Flags are written --name=value, or --name.
	Flags []string
	Args  []string
}

// executeFlag is what the commands that only plan without it have.
const executeFlag = "--execute"

// words is the command line for the parser.
func (l Line) words() []string {
	words := append(slices.Clone(l.Command), l.Flags...)
	if slices.ContainsFunc(l.Args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		words = append(words, "--")
	}
	return append(words, l.Args...)
}

// String is the command line for a shell.
func (l Line) String() string {
	quoted := []string{"kserver"}
	for _, word := range l.words() {
		quoted = append(quoted, Quote(word))
	}
	return strings.Join(quoted, " ")
}

// Quote writes a word so that a shell takes it as it is.
func Quote(word string) string {
	plain := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("-_./:,=+@%", r)
	}
	if word != "" && strings.IndexFunc(word, func(r rune) bool { return !plain(r) }) < 0 {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// running is a command that runs inside; it is found in the command's context.
type running struct {
	*Inside
	plan Plan
}

type runningKey struct{}

// Plan returns what a command would change, and what the cluster would refuse. Both may be there: a command can be about
// several things.
func (i *Inside) Plan(ctx context.Context, l Line) (Plan, error) {
	r := &running{Inside: i}
	l.Flags = slices.DeleteFunc(slices.Clone(l.Flags), func(flag string) bool { return flag == executeFlag })
	l.Flags = append(l.Flags, "--dry-run")
	_, err := r.execute(ctx, l, "")
	return r.plan, err
}

// Do runs a command that reads input, and returns what it prints.
func (i *Inside) Do(ctx context.Context, l Line, input string) (said string, err error) {
	return (&running{Inside: i}).execute(ctx, l, input)
}

func (r *running) execute(ctx context.Context, l Line, input string) (string, error) {
	root := &cobra.Command{Use: "kserver", SilenceErrors: true, SilenceUsage: true}
	root.AddGroup(Group())
	root.AddCommand(Commands(nil)...)
	var out bytes.Buffer
	root.SetOut(&out)
	root.SetErr(&out)
	root.SetIn(strings.NewReader(input))
	root.SetArgs(l.words())
	err := root.ExecuteContext(context.WithValue(ctx, runningKey{}, r))
	if err != nil && ctx.Err() != nil {
		err = errors.Join(err, ctx.Err())
	}
	return out.String(), err
}
