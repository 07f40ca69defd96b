package cli

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kserver/client/command"
)

// executeFlag applies the change in commands that only show a plan by default.
const executeFlag = "--execute"

// Runner implements command.Runner.
type Runner struct{}

// embedded is one command that a Runner runs. The session finds it in the command's context.
type embedded struct {
	command.Target
	pinned string // of the line
	plan   command.Plan
	stderr strings.Builder
}

type embeddedKey struct{}

// Plan implements command.Runner.
func (Runner) Plan(ctx context.Context, t command.Target, l command.Line) (command.Plan, error) {
	r := &embedded{Target: t}
	l.Flags = slices.DeleteFunc(slices.Clone(l.Flags), func(flag string) bool { return flag == executeFlag })
	l.Flags = append(l.Flags, "--dry-run")
	_, err := r.execute(ctx, l, "")
	for line := range strings.Lines(r.stderr.String()) {
		if warning, ok := strings.CutPrefix(line, "kserver: warning: "); ok && len(r.plan) > 0 {
			r.plan[0].Warnings = append(r.plan[0].Warnings, strings.TrimSpace(warning))
		}
	}
	for _, part := range r.plan {
		identifyTopics(ctx, t, part.TopicIDs)
	}
	return r.plan, err
}

// identifyTopics fills in the ids of a part's topics. If it fails, the plan equals no plan that has them.
func identifyTopics(ctx context.Context, t command.Target, ids map[string][16]byte) {
	if len(ids) == 0 {
		return
	}
	topics, _ := (&clusterClient{cl: t.Client}).topicAccess(ctx, slices.Collect(maps.Keys(ids)))
	for _, topic := range topics {
		ids[deref(topic.Topic)] = topic.TopicID
	}
}

// Run implements command.Runner.
func (Runner) Run(ctx context.Context, t command.Target, l command.Line, input string) (string, error) {
	return (&embedded{Target: t}).execute(ctx, l, input)
}

func (r *embedded) execute(ctx context.Context, l command.Line, input string) (string, error) {
	r.pinned = l.Pinned
	root := &cobra.Command{Use: "kserver", SilenceErrors: true, SilenceUsage: true}
	root.AddGroup(Group())
	root.AddCommand(Commands(nil)...)
	var out bytes.Buffer
	root.SetOut(&out)
	root.SetErr(&r.stderr)
	root.SetIn(strings.NewReader(input))
	root.SetArgs(l.Words())
	err := root.ExecuteContext(context.WithValue(ctx, embeddedKey{}, r))
	if err != nil && ctx.Err() != nil {
		err = errors.Join(err, ctx.Err())
	}
	return out.String(), err
}
