// Package usage adjusts the help of kserver's and kbench's commands, and finds flags that contradict each other.
package usage

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// PlainSwitches makes the help of root and its subcommands show a switch as --name, where pflag prints --name[=true|false].
func PlainSwitches(root *cobra.Command) {
	show := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		for _, flags := range []*pflag.FlagSet{cmd.LocalFlags(), cmd.InheritedFlags()} {
			flags.VisitAll(func(f *pflag.Flag) {
				if f.Value.Type() == "bool" {
					f.Value = struct{ pflag.Value }{f.Value} // hides the method IsBoolFlag
				}
			})
		}
		return show(cmd)
	})
}
