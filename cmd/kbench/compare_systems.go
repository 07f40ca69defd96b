package main

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"kserver/client/connflags"
	"kserver/cmd/kbench/internal/comparison"
)

// systemOptions holds the flags that name the systems of a comparison, and say how to use them.
type systemOptions struct {
	systems     []string
	systemsFile string
	configs     []string
	// shared are the flags of the load commands that compare passes on to every system.
	shared *pflag.FlagSet
}

func (o *systemOptions) register(f *pflag.FlagSet) {
	f.StringArrayVar(&o.systems, "system", nil, "a system: NAME=HOST:PORT[,PID[,DIR]]; may be repeated")
	f.StringVar(&o.systemsFile, "systems", "", "JSON file with systems")
	f.StringArrayVar(&o.configs, "command-config", nil,
		"client properties `file` of all systems; or NAME=FILE for one; or one file for each system, in their order")

	all := connectionFlags()
	all.Int("replication-factor", -1, "replication factor of the topics, -1 for each cluster's default")
	all.StringArray("topic-config", nil, "configuration of the topics, `key=value`; flush.messages=1 makes every system sync")
	all.Float64("scale", 1, scaleUsage)
	new(remoteOptions).registerHosts(all)
	o.shared = pflag.NewFlagSet("", pflag.ContinueOnError)
	all.VisitAll(func(flag *pflag.Flag) {
		if flag.Name != "bootstrap-server" && flag.Name != "command-config" && flag.Name != "profile" {
			o.shared.AddFlag(flag)
		}
	})
	f.AddFlagSet(o.shared)
}

func connectionFlags() *pflag.FlagSet {
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	new(connflags.Flags).Register(f, nil, nil)
	return f
}

// isAddress reports whether an argument of kbench compare names a system.
func isAddress(arg string) bool { return strings.Contains(arg, ":") && !isScenarioFile(arg) }

// read returns the systems of the flags, followed by those of the arguments.
func (o *systemOptions) read(addresses []string) (systems []comparison.System, err error) {
	if o.systemsFile != "" {
		if systems, err = comparison.ReadSystems(o.systemsFile); err != nil {
			return nil, err
		}
	}
	for _, text := range slices.Concat(o.systems, addresses) {
		if address, _, _ := strings.Cut(text, ","); !strings.Contains(address, "=") && isAddress(address) {
			if _, _, err := net.SplitHostPort(address); err != nil {
				return nil, fmt.Errorf("%s: give a system as HOST:PORT or NAME=HOST:PORT", text)
			}
			text = address + "=" + text
		}
		s, err := comparison.ParseSystem(text)
		if err != nil {
			return nil, err
		}
		systems = append(systems, s)
	}
	if len(systems) == 0 {
		return nil, errors.New("give the addresses of the systems, such as: kbench compare kafka-1:9092 kserver-1:9092")
	}
	files, err := o.configFiles(systems)
	for i, file := range files {
		systems[i].Args = append(systems[i].Args, o.args(file)...)
	}
	return systems, err
}

// configFiles returns each system's file of --command-config, or "".
func (o *systemOptions) configFiles(systems []comparison.System) ([]string, error) {
	files := make([]string, len(systems))
	var unnamed []string
	for _, config := range o.configs {
		name, file, named := strings.Cut(config, "=")
		i := slices.IndexFunc(systems, func(s comparison.System) bool { return s.Name == name })
		switch {
		case !named || i < 0 && strings.Contains(name, "/"):
			unnamed = append(unnamed, config)
		case i < 0 || files[i] != "":
			return nil, fmt.Errorf("--command-config %s: no system is named %s, or it has a file already", config, name)
		default:
			files[i] = file
		}
	}
	switch {
	case len(unnamed) == 0:
		return files, nil
	case len(o.configs) == 1:
		return slices.Repeat(unnamed, len(systems)), nil
	case len(unnamed) == len(o.configs) && len(unnamed) == len(systems):
		return unnamed, nil
	}
	return nil, errors.New("give --command-config once, once for each system, or as NAME=FILE")
}

// args returns the flags for a system that has this file of --command-config. A file replaces the flags for TLS and SASL.
func (o *systemOptions) args(file string) (args []string) {
	if file != "" {
		args = append(args, "--command-config="+file)
	}
	o.shared.VisitAll(func(flag *pflag.Flag) {
		security := !slices.Contains(append([]string{"timeout", "replication-factor", "topic-config", "scale"}, hostFlags...), flag.Name)
		replaced := security && file != "" && strings.Contains(o.configs[0], "=")
		if flag.Changed && !replaced {
			args = append(args, flagArgs(flag)...)
		}
	})
	return args
}
