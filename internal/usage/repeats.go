package usage

import (
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Repeat is a flag whose value replaces another value on the same command line.
type Repeat struct {
	Flag string
	Key  string // of a flag that takes KEY=VALUE, else ""
}

func (r Repeat) String() string {
	return strings.TrimSpace("--"+r.Flag+" "+r.Key) + " is given more than once"
}

// Repeats returns the command that args select, and the flags of which the parser would keep only the last value. A list combines
// its values, so it is no Repeat, except for a key that the flags named in keyed get twice. Repeats sets no flag, and leaves other
// mistakes to the parser.
func Repeats(root *cobra.Command, args []string, keyed ...string) (cmd *cobra.Command, found []Repeat) {
	cmd, args, err := root.Find(args)
	if err != nil {
		return root, nil
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.Usage = func() {}
	flags.AddFlagSet(cmd.InheritedFlags())
	flags.AddFlagSet(cmd.Flags())

	type target struct {
		variable pflag.Value // two names of a flag share it
		key      string
	}
	given := map[target]string{}
	note := func(f *pflag.Flag, key, value string) {
		at, r := target{f.Value, key}, Repeat{f.Name, key}
		if before, twice := given[at]; twice && before != value && !slices.Contains(found, r) {
			found = append(found, r)
		}
		given[at] = value
	}
	_ = flags.ParseAll(args, func(f *pflag.Flag, value string) error {
		switch _, isList := f.Value.(pflag.SliceValue); {
		case f.Value.Type() == "stringToString" || slices.Contains(keyed, f.Name):
			key, value, _ := strings.Cut(value, "=")
			note(f, key, value)
		case !isList:
			note(f, "", value)
		}
		return nil
	})
	return cmd, found
}
