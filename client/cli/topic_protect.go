package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/command"
	"kserver/protocol/operations"
)

func newTopicProtectCommand(c *connection) *cobra.Command {
	return c.changeProtection(&cobra.Command{
		Use:   "protect PATTERN...",
		Short: "Protect topics from deletion, trimming, less retention and the loss of their backup",
		Long: `Add patterns to the cluster's topic.policy.protected, and keep those that it has. A pattern is a topic's name,
in which * matches any characters. It also covers topics that are created later.`,
		Example: "  kserver topic protect orders 'ledger-*'",
	}, kmsg.IncrementalAlterConfigOpAppend, protection.add)
}

func newTopicUnprotectCommand(c *connection) *cobra.Command {
	return c.changeProtection(&cobra.Command{
		Use:     "unprotect PATTERN...",
		Short:   "Remove patterns that protect topics, and name the topics that lose their protection",
		Example: "  kserver topic unprotect 'ledger-*' --dry-run",
	}, kmsg.IncrementalAlterConfigOpSubtract, protection.remove)
}

// add returns the items to append to the setting, and the patterns after that.
func (p protection) add(patterns []string) (items, after []string, _ error) {
	after = slices.Clone(p.patterns)
	for _, pattern := range patterns {
		if !slices.Contains(after, pattern) {
			after = append(after, pattern)
		}
	}
	return after[len(p.patterns):], after, nil
}

// remove returns the items to subtract from the setting, and the patterns after that.
func (p protection) remove(patterns []string) (items, after []string, _ error) {
	for _, pattern := range patterns {
		if slices.Contains(p.patterns, pattern) {
			continue
		}
		hint := ""
		if other := operations.FirstMatch(p.patterns, pattern); other != "" {
			hint = ", but " + other + " protects it"
		}
		return nil, nil, client.Failf(client.ExitNotFound, "%s is not in %s%s; nothing was changed", pattern, operations.ProtectedKey, hint)
	}
	return patterns, slices.DeleteFunc(slices.Clone(p.patterns), func(item string) bool { return slices.Contains(patterns, item) }), nil
}

// changeProtection completes a command that edits topic.policy.protected. The controller applies op to the list as it is then,
// so two such commands at the same time keep each other's changes.
func (c *connection) changeProtection(
	cmd *cobra.Command, op kmsg.IncrementalAlterConfigOp, edit func(protection, []string) (items, after []string, _ error),
) *cobra.Command {
	cmd.Args, cmd.ValidArgsFunction = names("pattern"), c.topicNames(0)
	dryRun := dryRunFlag(cmd)
	check := func(patterns []string) error {
		for _, pattern := range patterns {
			if !slices.Equal(patternsIn(pattern), []string{pattern}) {
				return client.Usagef("%q: give one pattern in each argument", pattern)
			}
		}
		return nil
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, patterns []string) error {
		p, err := s.cluster.readProtection(ctx)
		if err != nil {
			return err
		}
		items, after, err := edit(p, patterns)
		if err != nil {
			return err
		}
		done := "changed"
		switch {
		case len(items) == 0:
			done = "is unchanged"
		case *dryRun:
			done = "could be changed"
		}
		part := command.NewPart("setting", operations.ProtectedKey, done)
		if len(items) > 0 {
			values := map[string]string{operations.ProtectedKey: strings.Join(items, ",")}
			change := configChange{set: []string{operations.ProtectedKey}, values: values, op: op}
			if err := s.cluster.alterConfig(ctx, allBrokers, change, *dryRun); err != nil {
				return err
			}
			part.Changes = append(part.Changes, command.Change{What: "patterns", Old: listOrNone(p.patterns), New: listOrNone(after)})
			part.Notes = append(part.Notes, p.effects(after)...)
		}
		return s.out.showPlan(command.Plan{part}, part)
	})
	return cmd
}

func listOrNone(items []string) *string {
	if len(items) == 0 {
		return nil
	}
	return new(strings.Join(items, ","))
}
