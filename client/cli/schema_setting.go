package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kserver/client"
	"kserver/client/command"
	"kserver/client/schemas"
)

func newSchemaCompatibilityCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "compatibility [SUBJECT]",
		Short: "Show or set the compatibility level",
		Long: `Compatibility shows or sets the level of a subject, of a context (written :.name:), or without an
argument of the whole registry. With BACKWARD, a new schema must read what the latest version wrote.
With FORWARD, the latest version must read what the new schema writes. FULL needs both. The levels
that end in _TRANSITIVE test against all versions. NONE tests nothing.`,
		Example: "  kserver schema compatibility\n  kserver schema compatibility orders-value --set FULL",
	}
	levels := []string{"BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE", "NONE"}
	return defineSetting(cmd, c, schemas.Compatibility(), levels, new(bool))
}

func newSchemaModeCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "mode [SUBJECT]",
		Short: "Show or set whether schemas can be changed",
		Long: `Mode shows or sets the mode of a subject, of a context (written :.name:), or without an argument of
the whole registry. READWRITE is the normal mode. READONLY refuses changes, and READONLY_OVERRIDE does
so even for subjects with their own mode. IMPORT accepts only schemas that come with their id.`,
		Example: "  kserver schema mode\n  kserver schema mode orders-value --set READONLY",
	}
	force := cmd.Flags().Bool("force", false, "set IMPORT even if schemas exist, and keep them")
	return defineSetting(cmd, c, schemas.Mode(), []string{schemas.ReadWrite, "READONLY", "READONLY_OVERRIDE", schemas.ImportMode}, force)
}

// defineSetting makes cmd show or change a setting, whose main value is one of choices.
func defineSetting(cmd *cobra.Command, c *connection, setting schemas.Setting, choices []string, force *bool) *cobra.Command {
	cmd.Args, cmd.ValidArgsFunction = optionally("subject"), c.subjectNames(false)
	set := cmd.Flags().String("set", "", "change it to this `value`: "+strings.Join(choices, ", "))
	unset := cmd.Flags().Bool("unset", false, "remove the subject's own settings of this kind, so that those of the registry apply")
	dryRun := dryRunFlag(cmd)
	completeWith(cmd, "set", choices...)
	cmd.RunE = c.withRegistry(func(s *session, r *schemas.Client, args []string) error {
		scope := r.Qualify(strings.Join(args, ""))
		value, isSet := strings.ToUpper(strings.ReplaceAll(*set, "-", "_")), cmd.Flags().Changed("set")
		switch {
		case isSet && *unset:
			return client.Usagef("--set cannot be combined with --unset")
		case isSet && !slices.Contains(choices, value):
			return client.Usagef("--set %s: give one of %s", *set, strings.Join(choices, ", "))
		case *unset && len(args) == 0:
			return client.Usagef("--unset needs a subject; use --set for the whole registry")
		case *dryRun && !isSet && !*unset, *force && !isSet:
			return client.Usagef("give the change with --set")
		case value == schemas.ImportMode && !*force:
			if err := r.CheckImportMode(s.signals, scope); err != nil {
				return err
			}
		}
		switch {
		case *dryRun:
			old, err := r.Get(s.signals, setting, scope, false)
			if err != nil {
				return err
			}
			plan := command.Plan{settingPart(setting, schemas.SettingChange{Scope: scope, Old: old, New: setting.Values(value)})}
			return s.out.showPlan(plan, plan)
		case isSet || *unset:
			if err := r.Set(s.signals, setting, scope, setting.Values(value), *force); err != nil {
				return err
			}
		}
		return showSetting(s, r, setting, scope)
	})
	return cmd
}

// settingPart describes a change of a setting.
func settingPart(setting schemas.Setting, c schemas.SettingChange) command.PlanPart {
	part := command.NewPart(setting.Name, c.Scope, "could be changed")
	part.Title = setting.Name + " of " + schemas.ScopeName(c.Scope) + " " + part.Done
	part.Change(setting.Name, cmp.Or(setting.Main(c.Old), "inherited"), cmp.Or(setting.Main(c.New), "inherited"))
	return part
}

func showSetting(s *session, r *schemas.Client, setting schemas.Setting, scope string) error {
	own, err := r.Get(s.signals, setting, scope, false)
	if err != nil {
		return err
	}
	applies, err := r.Get(s.signals, setting, scope, true)
	if err != nil {
		return err
	}
	value, inherited := setting.Main(applies), setting.Main(own) != setting.Main(applies)
	return s.out.show(map[string]any{"subject": scope, setting.Name: value, "inherited": inherited}, func(w io.Writer) error {
		if inherited {
			value += " (inherited)"
		}
		_, err := fmt.Fprintln(w, visible(setting.Name+" of "+schemas.ScopeName(scope)+": "+value))
		return err
	})
}
