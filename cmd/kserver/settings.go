package main

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/cmd/kserver/internal/images"
)

// commonKeys are the configuration keys that --help shows as flags.
var commonKeys = []string{"listeners", "advertised.listeners", "log.dirs", "node.id", "num.partitions", "log.retention.hours",
	configs.DefaultWriteCaching, "log.flush.interval.messages", "num.network.threads", "io.backend", "shutdown.timeout.ms"}

// configFlags are the flags that make the configuration of a broker.
type configFlags struct {
	file      string
	overrides []string
	flags     *pflag.FlagSet
	values    map[string]*string // of the configuration keys, by name
	root      string             // images.Input.Root
}

// addConfigFlags adds the flags that are not configuration keys.
func addConfigFlags(flags *pflag.FlagSet) *configFlags {
	f := &configFlags{flags: flags, values: make(map[string]*string)}
	flags.StringVar(&f.file, "config", "", "properties `file` to read, such as Kafka's server.properties")
	flags.StringArrayVar(&f.overrides, "override", nil, "set any setting, as `key=value`, including settings that have no flag")
	return f
}

// flagKeys returns the keys that can be given as flags.
func flagKeys() []*configs.Def { return slices.Concat(configs.BrokerDefs(), configs.AuthorizerDefs()) }

// addKeys adds a flag for every configuration key. --help shows only those in common.
func (f *configFlags) addKeys(common []string) {
	add := func(d *configs.Def, usage string) {
		f.values[d.Name] = f.flags.String(d.Name, "", usage)
	}
	for _, name := range common {
		d, ok := configs.BrokerDef(name)
		if !ok {
			panic("kserver: unknown common key " + name)
		}
		usage, _, _ := strings.Cut(d.Doc, ". ")
		if d.Default != nil && *d.Default != "" {
			usage += " (default " + *d.Default + ")"
		}
		add(d, strings.ReplaceAll(usage, "`", "'"))
	}
	for _, d := range flagKeys() {
		if _, common := f.values[d.Name]; common {
			continue
		}
		add(d, d.Doc)
		if err := f.flags.MarkHidden(d.Name); err != nil {
			panic("kserver: flag " + d.Name + ": " + err.Error())
		}
	}
}

// keys returns the settings that were given as flags.
func (f *configFlags) keys() []configs.Setting {
	var settings []configs.Setting
	for _, d := range flagKeys() {
		if f.flags.Changed(d.Name) {
			settings = append(settings, configs.FlagSetting(d.Name, *f.values[d.Name]))
		}
	}
	return settings
}

// flagVariables maps the flags that are not configuration keys to their environment variables.
var flagVariables = map[string]string{
	"config": "KSERVER_CONFIG", "log-level": "KSERVER_LOG_LEVEL", "log-format": "KSERVER_LOG_FORMAT", "topics-file": "KSERVER_TOPICS_FILE",
}

// flagsFromEnvironment sets the flags that are missing on the command line from their environment
// variables.
func flagsFromEnvironment(flags *pflag.FlagSet, environ []string) error {
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		for flag, from := range flagVariables {
			if name != from || flags.Lookup(flag) == nil || flags.Changed(flag) {
				continue
			}
			if err := flags.Set(flag, value); err != nil {
				return fmt.Errorf("%s: %w", variable, err)
			}
		}
	}
	return nil
}

// read builds the configuration from all layers.
func (f *configFlags) read(environ []string) (*configs.Broker, error) {
	settings, notices, err := f.gather(environ)
	if err != nil {
		return nil, err
	}
	b, err := configs.ParseBroker(settings...)
	if err != nil {
		return nil, err
	}
	b.Notices = append(notices, b.Notices...)
	return b, nil
}

// gather reads all configuration layers. notices lists unused environment variables. If the only error
// is in the environment or in a variable within a value, gather returns the unexpanded settings
// together with the error.
func (f *configFlags) gather(environ []string) (settings []configs.Setting, notices []string, err error) {
	in := images.Input{Environ: settingsOf(environ), Root: f.root}
	if f.file != "" {
		text, err := os.ReadFile(f.file)
		if err != nil {
			return nil, nil, fmt.Errorf("cannot read the configuration file of --config or KSERVER_CONFIG: %w", err)
		}
		if in.File, err = configs.ParseProperties(f.file, string(text)); err != nil {
			return nil, nil, err
		}
	}
	for _, override := range f.overrides {
		key, value, ok := strings.Cut(override, "=")
		if !ok {
			return nil, nil, fmt.Errorf("--override %s: give it as key=value", override)
		}
		s := configs.FlagSetting(strings.TrimSpace(key), strings.TrimSpace(value))
		s.Where = "--override"
		in.Flags = append(in.Flags, s)
	}
	in.Flags = append(in.Flags, f.keys()...)
	if settings, notices, err = images.Read(in); err != nil {
		return settings, nil, err
	}
	expanded, more, err := expand(settings, environ)
	if err != nil {
		return settings, nil, err
	}
	return expanded, append(notices, more...), nil
}

// settingsOf removes the environment variables of flags, of the topics to create, and of the client commands.
func settingsOf(environ []string) []string {
	return slices.DeleteFunc(slices.Clone(environ), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return cli.IsVariable(name) || name == envCreateTopics || name == envTopicSeparator ||
			slices.Contains(slices.Collect(maps.Values(flagVariables)), name)
	})
}
