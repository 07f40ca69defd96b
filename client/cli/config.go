package cli

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"kserver/client"
	"kserver/client/command"
)

const configHelp = `Config shows and changes the settings that the cluster stores for topics, brokers, groups and
client-metrics subscriptions. "broker default" means the cluster-wide broker defaults. To
change a setting in a broker's properties file, edit that file.

"broker-logger" is the log level of a running broker, which lasts until it restarts:
  kserver config set broker-logger 1 root=DEBUG`

func newConfigCommand(environ []string) *cobra.Command {
	cmd := parent(&cobra.Command{
		Use:     "config",
		Aliases: []string{"configs"},
		Short:   "Get, set and unset settings of topics, brokers, groups and client metrics, and log levels",
		Long:    configHelp,
	})
	c := newConnection(cmd, environ)
	c.outputFlag(cmd)
	cmd.AddCommand(newConfigGetCommand(c), newConfigSetCommand(c), newConfigUnsetCommand(c))
	return cmd
}

// completeResource completes kind and name of a resource.
func (c *connection) completeResource() completion {
	topics, groups := c.topicNames(0), c.groupNames(0)
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		switch {
		case len(args) == 0:
			var kinds []string
			for _, k := range resourceKinds {
				kinds = append(kinds, k.name)
			}
			return kinds, cobra.ShellCompDirectiveNoFileComp
		case len(args) == 1 && args[0] == "topic":
			return topics(cmd, nil, word)
		case len(args) == 1 && args[0] == "group":
			return groups(cmd, nil, word)
		case len(args) == 1 && args[0] == "broker":
			return []string{"default"}, cobra.ShellCompDirectiveNoFileComp
		}
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
}

// resourceAnd requires a resource (kind and name), followed by a minimum number of further arguments.
// The parameter what is the name of those arguments in the error message.
func resourceAnd(most int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < 2 {
			return client.Usagef("%s: give a kind (topic, broker, broker-logger, group or client-metrics) and a name; see %s --help",
				short(cmd), cmd.CommandPath())
		}
		if len(args) < 2+most {
			return client.Usagef("%s: give the %s; see %s --help", short(cmd), what, cmd.CommandPath())
		}
		return nil
	}
}

func newConfigGetCommand(c *connection) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "get KIND NAME [KEY...]",
		Short: "Show the settings of a topic, broker or group",
		Long: `Get shows the settings that are set for a topic, broker or group, and the source of each value.
With --all it also shows the settings that have their defaults. Name keys to see only those;
with a single key the output is the value alone, for use in scripts.`,
		Example: `  kserver config get topic orders
  kserver config get topic orders retention.ms
  kserver config get broker 1 --all
  kserver config get broker default`,
		Args:              resourceAnd(0, ""),
		ValidArgsFunction: c.completeResource(),
	}
	cmd.Flags().BoolVarP(&all, "all", "a", false, "also show settings that have their defaults")
	var r resource
	check := func(args []string) (err error) {
		r, err = parseResource(args[0], args[1])
		return err
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, args []string) error {
		entries, err := s.cluster.describeConfig(ctx, r)
		if err != nil {
			return err
		}
		entries, err = selectEntries(r, entries, args[2:], all)
		if err != nil {
			return err
		}
		return s.out.show(entries, func(w io.Writer) error {
			if len(args) == 3 {
				_, err := fmt.Fprintln(w, entries[0].text())
				return err
			}
			rows := make([][]string, len(entries))
			for i, e := range entries {
				rows[i] = []string{e.Name, e.text(), e.Source}
			}
			return Table(w, "KEY VALUE FROM", rows)
		})
	})
	return cmd
}

// selectEntries returns the entries with the given keys. Without keys, it returns the entries set on
// the resource itself, or every entry if all is true.
func selectEntries(r resource, entries []configEntry, keys []string, all bool) ([]configEntry, error) {
	selected := []configEntry{}
	if len(keys) == 0 {
		for _, e := range entries {
			if all || e.own(r.kind) {
				selected = append(selected, e)
			}
		}
		return selected, nil
	}
	for _, key := range keys {
		found := false
		for _, e := range entries {
			if e.Name == key {
				selected, found = append(selected, e), true
			}
		}
		if !found {
			return nil, client.Failf(client.ExitNotFound, "%s has no setting %s", r, key)
		}
	}
	return selected, nil
}

func newConfigSetCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "set KIND NAME KEY=VALUE...",
		Short: "Change settings; if one is rejected, none is changed",
		Example: `  kserver config set topic orders retention.ms=86400000 compression.type=zstd
  kserver config set broker default log.retention.ms=86400000
  kserver config set group billing consumer.session.timeout.ms=60000`,
		Args:              resourceAnd(1, "settings, as key=value"),
		ValidArgsFunction: c.completeResource(),
	}
	cmd.RunE = c.changeConfig(cmd, func(args []string) (configChange, error) { return newConfigChange("setting", args, nil) })
	return cmd
}

func newConfigUnsetCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "unset KIND NAME KEY...",
		Short:             "Reset settings to their defaults; if one is rejected, none is changed",
		Example:           "  kserver config unset topic orders retention.ms",
		Args:              resourceAnd(1, "keys of the settings"),
		ValidArgsFunction: c.completeResource(),
	}
	cmd.RunE = c.changeConfig(cmd, func(args []string) (configChange, error) { return newConfigChange("setting", nil, args) })
	return cmd
}

// changeConfig returns the RunE of a command that changes settings. The first arguments name the
// resource; change parses the rest.
func (c *connection) changeConfig(cmd *cobra.Command, change func([]string) (configChange, error)) func(*cobra.Command, []string) error {
	dryRun := dryRunFlag(cmd)
	confirmFlag(cmd)
	var r resource
	var wanted configChange
	check := func(args []string) (err error) {
		if r, err = parseResource(args[0], args[1]); err != nil {
			return err
		}
		wanted, err = change(args[2:])
		return err
	}
	return c.admin(check, func(ctx context.Context, s *session, args []string) error {
		unchanged := s.cluster.notStored(ctx, r, wanted.unset)
		if s.embedded != nil && len(unchanged) > 0 { // a script may repeat an unset, but a person expects a change
			return client.Failf(client.ExitFailed, "%s", lines(unchanged))
		}
		changed := count(len(wanted.set)+len(wanted.unset)-len(unchanged), "setting")
		notes := append(s.cluster.protectionNotes(r, wanted), unchanged...)
		s.noteUnknownRacks(ctx, wanted.values)
		if *dryRun {
			part := command.NewPart(args[0], args[1], "could be changed")
			part.Title = fmt.Sprintf("%s: %s could be changed", r, changed)
			var err error
			if part.Changes, err = planConfig(ctx, s.cluster, r, wanted); err != nil {
				return err
			}
			if err := s.cluster.alterConfig(ctx, r, wanted, true); err != nil {
				return err
			}
			part.Losses, part.Notes = s.cluster.losses(r, wanted), append(part.Notes, notes...)
			return s.out.showPlan(command.Plan{part}, part)
		}
		if err := s.confirmConfig(wanted, r); err != nil {
			return err
		}
		ctx, cancel := s.cluster.step()
		defer cancel()
		if err := s.cluster.alterConfig(ctx, r, wanted, false); err != nil {
			return err
		}
		for _, note := range notes {
			s.out.note("%s", note)
		}
		result := struct {
			Kind string `json:"kind"`
			Name string `json:"name"`
			Done string `json:"done"`
		}{args[0], args[1], "changed"}
		return s.out.show(result, func(w io.Writer) error {
			_, err := fmt.Fprintf(w, "%s: %s changed\n", r, changed)
			return err
		})
	})
}
