package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"kserver/client"
)

// groupID puts the commands under a heading of their own in the help of their parent.
const groupID = "cluster"

// Group is the heading for the commands in the help of their parent.
func Group() *cobra.Group {
	return &cobra.Group{ID: groupID, Title: "Commands for a running cluster; most also work with Apache Kafka:"}
}

// Commands returns the commands. environ is the result of os.Environ. The commands use cobra's
// InOrStdin, OutOrStdout and ErrOrStderr. They return a client.Failure wherever the cause is known.
func Commands(environ []string) []*cobra.Command {
	commands := []*cobra.Command{
		newTopicCommand(environ), newPartitionCommand(environ), newProduceCommand(environ), newConsumeCommand(environ),
		newSchemaCommand(environ), newExportCommand(environ), newApplyCommand(environ), newTopCommand(environ), newLinkCommand(environ),
		newGroupCommand(environ), newTransactionCommand(environ), newConfigCommand(environ), newQuotaCommand(environ), newUserCommand(environ), newACLCommand(environ), newClusterCommand(environ),
		newLoginCommand(environ), newLogoutCommand(environ), newWhoamiCommand(environ),
	}
	for _, cmd := range commands {
		cmd.GroupID = groupID
		cmd.SetFlagErrorFunc(explainFlag)
	}
	return commands
}

// parent sets up a command that only groups subcommands: it prints its help, and rejects unknown
// names.
func parent(cmd *cobra.Command) *cobra.Command {
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		return UnknownCommand(cmd, args[0])
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	return cmd
}

// UnknownCommand returns the error for an unknown subcommand of cmd, with suggestions of similar
// names.
func UnknownCommand(cmd *cobra.Command, name string) error {
	message := `unknown command "` + cmd.CommandPath() + " " + name + `"`
	cmd.SuggestionsMinimumDistance = 2
	if near := cmd.SuggestionsFor(name); len(near) > 0 {
		return client.Usagef("%s; did you mean %s?", message, strings.Join(near, " or "))
	}
	return client.Usagef("%s; %s --help lists the commands", message, cmd.CommandPath())
}

// outputFlag adds --output to a command whose output is a table.
func (c *connection) outputFlag(cmd *cobra.Command) {
	cmd.PersistentFlags().StringVarP(&c.output, "output", "o", outputTable, "output `format`: table or json")
	completeWith(cmd, "output", outputTable, outputJSON)
}

// short returns the command's path without the program name, which every message already begins with.
func short(cmd *cobra.Command) string {
	return strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ")
}

// names requires at least one argument. The parameter what is the argument's name in the error
// message.
func names(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return client.Usagef("%s: give the %s; see %s --help", short(cmd), what, cmd.CommandPath())
		}
		return nil
	}
}

// exactly requires exactly one argument for each of the given argument names.
func exactly(what ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < len(what):
			return client.Usagef("%s: give the %s; see %s --help", short(cmd), what[len(args)], cmd.CommandPath())
		case len(args) > len(what):
			return client.Usagef("%s: unexpected argument %q; see %s --help", short(cmd), args[len(what)], cmd.CommandPath())
		}
		return nil
	}
}

// keyValues parses key=value of a flag or argument.
func keyValues(from string, list []string) (keys []string, values map[string]string, err error) {
	values = make(map[string]string, len(list))
	for _, text := range list {
		key, value, ok := strings.Cut(text, "=")
		key = strings.TrimSpace(key)
		if !ok || key == "" {
			return nil, nil, client.Usagef("%s %s: give it as key=value", from, text)
		}
		if _, twice := values[key]; twice {
			return nil, nil, client.Usagef("%s: %s is given twice", from, key)
		}
		keys, values[key] = append(keys, key), value
	}
	return keys, values, nil
}
