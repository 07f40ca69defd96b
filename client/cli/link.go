package cli

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"kserver/client"
	"kserver/client/command"
	"kserver/protocol/operations"
)

// linkTimeout is the default of --timeout. It lets a broker say why the source does not respond.
const linkTimeout = operations.LinkTimeout + 5*time.Second

func newLinkCommand(environ []string) *cobra.Command {
	cmd := parent(&cobra.Command{
		Use:     "link",
		Aliases: []string{"links"},
		Short:   "Mirror another cluster into kserver with the same offsets, and switch over",
		Long: `A link copies topics, their settings and group offsets from another cluster. It only reads, unless you give --forward.
Send these commands to the kserver cluster that has the copies. See docs/link.md.`,
	})
	c := newConnection(cmd, environ)
	c.Timeout, cmd.Flag("timeout").DefValue = linkTimeout, linkTimeout.String()
	c.outputFlag(cmd)
	cmd.AddCommand(newLinkCreateCommand(c), newLinkAlterCommand(c), newLinkListCommand(c), newLinkStatusCommand(c),
		newLinkStateCommand(c, operations.LinkPause, "paused", "Stop copying until the link is resumed"),
		newLinkStateCommand(c, operations.LinkResume, "resumed", "Continue copying after a pause"),
		newLinkVerifyCommand(c), newLinkPromoteCommand(c), newLinkFailoverCommand(c), newLinkDeleteCommand(c))
	return cmd
}

// linkArgument sets up a command whose argument is an existing link.
func (c *connection) linkArgument(cmd *cobra.Command) *cobra.Command {
	cmd.Args = exactly("link")
	cmd.ValidArgsFunction = c.ask(1, func(ctx context.Context, s *session) (names []string, err error) {
		links, err := client.DescribeLinks(ctx, s.cluster.cl)
		for _, l := range links {
			names = append(names, l.Name)
		}
		return names, err
	})
	return cmd
}

func newLinkCreateCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Start to mirror topics of another cluster",
		Long: "Start to mirror topics of another cluster.\n" +
			"Patterns are regular expressions that match a whole name. Commas separate patterns.",
		Example: "  kserver link create prod --source kafka-1:9092 --topics 'orders.*'\n" +
			"  kserver link create prod --source-config prod.properties --topics '.*' --acls --dry-run",
		Args:              exactly("name of the link"),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	addLinkFlags(cmd)
	dryRun := dryRunFlag(cmd)
	var settings operations.LinkSettings
	check := func([]string) error {
		if err := applyLinkFlags(cmd, &settings); err != nil {
			return err
		}
		return checkLinkSettings(settings)
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, args []string) error {
		change := operations.AlterLink{Action: operations.LinkCreate, Name: args[0], Settings: &settings, ValidateOnly: *dryRun}
		return changeLink(ctx, s, change, "created", linkChanges(operations.LinkSettings{}, settings))
	})
	return cmd
}

func newLinkAlterCommand(c *connection) *cobra.Command {
	cmd := c.linkArgument(&cobra.Command{
		Use:     "alter NAME",
		Short:   "Change the settings of a link",
		Long:    "Change the settings of a link. Each flag replaces its whole setting, and an empty value clears it. Mirrors stay.",
		Example: "  kserver link alter prod --topics 'orders.*' --topics payments\n  kserver link alter prod --forward '.*' --rate ''",
	})
	addLinkFlags(cmd)
	dryRun := dryRunFlag(cmd)
	check := func([]string) error { return applyLinkFlags(cmd, new(operations.LinkSettings)) }
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, args []string) error {
		l, err := client.DescribeLink(ctx, s.cluster.cl, args[0], false)
		if err != nil {
			return err
		}
		settings := l.Settings
		if err := applyLinkFlags(cmd, &settings); err != nil {
			return err
		}
		if err := checkLinkSettings(settings); err != nil {
			return err
		}
		if l.Settings.Forward != nil {
			settings.Forward = orEmpty(settings.Forward) // with nil, a broker of 0.9.0 would keep them
		}
		change := operations.AlterLink{Action: operations.LinkAlter, Name: l.Name, Settings: &settings, ValidateOnly: *dryRun}
		return changeLink(ctx, s, change, "altered", linkChanges(l.Settings, settings))
	})
	return cmd
}

func newLinkStateCommand(c *connection, action operations.LinkAction, done, short string) *cobra.Command {
	example := fmt.Sprintf("  kserver link %s prod", action)
	cmd := c.linkArgument(&cobra.Command{Use: string(action) + " NAME", Short: short, Example: example})
	dryRun := dryRunFlag(cmd)
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, args []string) error {
		return changeLink(ctx, s, operations.AlterLink{Action: action, Name: args[0], ValidateOnly: *dryRun}, done, nil)
	})
	return cmd
}

// linkResult is the output of a command that changes a link.
type linkResult struct {
	command.PlanPart
	operations.LinkAltered
}

// linkPart returns the heading of a change, or of its dry run.
func linkPart(change operations.AlterLink, done string) command.PlanPart {
	if change.ValidateOnly {
		done = "could be " + done
	}
	return command.NewPart("link", change.Name, done)
}

// changeLink sends a change, and prints it. For new settings it adds what is mirrored, and what is not.
func changeLink(ctx context.Context, s *session, change operations.AlterLink, done string, changes []command.Change) error {
	altered, err := client.AlterLink(ctx, s.cluster.cl, change)
	if err != nil {
		return err
	}
	r := linkResult{linkPart(change, done), altered}
	r.Changes = orEmpty(changes)
	return s.out.show(r, func(w io.Writer) error {
		if change.Settings != nil && len(r.Topics) == 0 {
			r.Note("mirrors no topic now; new topics that match are picked up")
		} else if change.Settings != nil {
			names := operations.List[string]{Total: len(r.Topics), Items: r.Topics}
			r.Note("mirrors %s: %s", count(len(r.Topics), "topic"), firstNames(names, visible)[0])
		}
		for _, reason := range operations.Summarize(r.NotCopied) {
			r.Note("not copied: %s", reason)
		}
		if change.Action == operations.LinkCreate && change.ValidateOnly {
			r.Note(`not checked: the source's clients and lag monitors; see "Before you switch" in docs/from-kafka.md`)
		}
		return printPlan(w, command.Plan{r.PlanPart})
	})
}

// checkNoneHidden fails if the user sees only a part of a link.
func checkNoneHidden(l operations.LinkStatus) error {
	if l.Hidden == 0 {
		return nil
	}
	return client.Failf(client.ExitFailed, "link %s has %s that you may not describe", l.Name, count(l.Hidden, "topic"))
}
