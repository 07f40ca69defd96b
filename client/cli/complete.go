package cli

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
)

// completionTimeout limits the time for a shell completion.
const completionTimeout = 1500 * time.Millisecond

// completion is the function that cobra calls when a shell completes a word.
type completion = func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective)

// completeWith completes a flag's value from a fixed list.
func completeWith(cmd *cobra.Command, flag string, words ...string) {
	complete(cmd, flag, func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return words, cobra.ShellCompDirectiveNoFileComp
	})
}

func complete(cmd *cobra.Command, flag string, with completion) {
	if err := cmd.RegisterFlagCompletionFunc(flag, with); err != nil {
		panic("kserver: completion of --" + flag + ": " + err.Error())
	}
}

// ask completes arguments from a query to the cluster. If the query fails, it suggests nothing.
func (c *connection) ask(most int, question func(ctx context.Context, s *session) ([]string, error)) completion {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if most > 0 && len(args) >= most {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(context.Background(), completionTimeout)
		defer cancel()
		s := newSession(ctx, c, cmd)
		defer s.cluster.close()
		if err := s.cluster.open(ctx); err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		words, err := question(ctx, s)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		words = slices.DeleteFunc(words, func(w string) bool { return slices.Contains(args, w) })
		slices.Sort(words)
		return words, cobra.ShellCompDirectiveNoFileComp
	}
}

// topicNames completes topic names. The parameter most limits how many arguments are completed; 0
// means no limit.
func (c *connection) topicNames(most int) completion {
	return c.ask(most, func(ctx context.Context, s *session) ([]string, error) {
		topics, err := s.cluster.adm.ListTopics(ctx)
		return slices.Collect(maps.Keys(topics)), err
	})
}

// groupNames completes group names. The parameter most limits how many arguments are completed; 0
// means no limit.
func (c *connection) groupNames(most int) completion {
	return c.ask(most, func(ctx context.Context, s *session) ([]string, error) {
		groups, err := s.cluster.adm.ListGroups(ctx)
		return groups.Groups(), err
	})
}
