package main

import (
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kserver/cluster/configs"
	"kserver/internal/version"
)

// versionLine names the build: version, commit, compiler and platform.
func versionLine() string {
	v := version.Number
	commit, modified := version.Commit()
	if commit != "" {
		v += " " + commit
	}
	if modified {
		v += "+changes"
	}
	return fmt.Sprintf("kserver %s (%s, %s/%s)", v, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

func newVersionCommand(stdout io.Writer) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			_, err := fmt.Fprintln(stdout, versionLine())
			return err
		},
	}
}

func newKeysCommand(stdout io.Writer) *cobra.Command {
	var topics bool
	cmd := &cobra.Command{
		Use:     "keys [KEY...]",
		Short:   "Explain the settings, and what kserver does with each",
		Long:    "Explain the settings of brokers. Give a KEY, or part of a key, to search the settings of brokers, topics and groups.",
		Example: "  kserver keys log.retention.ms\n  kserver keys retention\n  kserver keys --topics",
		RunE: func(_ *cobra.Command, args []string) error {
			defs := slices.Concat(flagKeys(), configs.DynamicDefs())
			if topics {
				defs = configs.TopicDefs()
			}
			if len(args) > 0 {
				defs = nil
			}
			for _, text := range args {
				found := configs.FindKeys(text)
				if len(found) == 0 {
					return usageError{unknownKey(text)}
				}
				defs = append(defs, found...)
			}
			for _, d := range defs {
				if err := printDef(stdout, d); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&topics, "topics", false, "explain topic settings instead of broker settings")
	return cmd
}

// unknownKey returns the error for a search that matches no key.
func unknownKey(text string) error {
	if near := configs.NearestBrokerKey(text); near != "" {
		return fmt.Errorf("no configuration key has %q in its name; did you mean %s?", text, near)
	}
	return fmt.Errorf("no configuration key has %q in its name; kserver keys lists them", text)
}

// printDef prints one key as a short paragraph.
func printDef(w io.Writer, d *configs.Def) error {
	def := "null"
	if d.Default != nil {
		def = *d.Default
	}
	line := fmt.Sprintf("%s (%s, default %q", d.Name, d.Type, def)
	if d.Valid != nil && d.Valid.String() != "" {
		line += ", values " + d.Valid.String()
	}
	line += ")"
	switch d.Support {
	case configs.Inert:
		line += "\n    No effect: " + d.Note + "."
	case configs.Refused:
		line += "\n    Only the default is supported: " + d.Note + "."
	}
	if d.ControllerOnly {
		line += "\n    Only controllers use this setting: set it on every node with the controller role."
	}
	if slices.Contains(configs.DynamicDefs(), d) {
		line += "\n    It can be set only at run time: use kserver config set broker."
	}
	if d.Doc != "" {
		line += "\n    " + d.Doc
	}
	if len(d.Synonyms) > 0 {
		var names []string
		for _, synonym := range d.Synonyms {
			names = append(names, synonym.Name)
		}
		line += "\n    Broker-wide default: " + strings.Join(names, ", ") + "."
	}
	_, err := fmt.Fprintln(w, line)
	return err
}
