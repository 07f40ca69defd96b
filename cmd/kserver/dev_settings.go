package main

import (
	"fmt"
	"io"
	"slices"
)

// devOwnKeys are the settings that kserver dev refuses: they identify a node, or would leave data behind.
var devOwnKeys = []string{
	"process.roles", "node.id", "broker.id", "controller.quorum.voters", "controller.quorum.bootstrap.servers",
	"listeners", "advertised.listeners", "controller.listener.names", "console.listeners", "schema.registry.listeners",
	"log.dirs", "log.dir", "metadata.log.dir", "log.journal.dir", "remote.log.cache.dir",
}

// devSettings returns the flags that all nodes share: the user's settings, and a default for groups that start quickly.
func devSettings(config *configFlags, environ []string) (args []string, err error) {
	const rebalanceDelay = "group.initial.rebalance.delay.ms"
	given, _, err := config.gather(environ)
	if err != nil {
		return nil, err
	}
	args = []string{"--" + rebalanceDelay + "=0"}
	for _, s := range given {
		if slices.Contains(devOwnKeys, s.Key) {
			return nil, fmt.Errorf("%s: kserver dev chooses %s itself; remove the setting, or run kserver without dev", s.Where, s.Key)
		}
		if s.Key == rebalanceDelay {
			args = nil
		}
	}
	for _, override := range config.overrides {
		args = append(args, "--override="+override)
	}
	for _, s := range config.keys() {
		args = append(args, "--"+s.Key+"="+s.Value)
	}
	return append(args, "--config="+config.file), nil
}

// check reads the settings as the node will, and prints the warnings that would otherwise be only in its log.
func (n *devNode) check(environ []string, stderr io.Writer) error {
	cmd := newRootCommand(environ, io.Discard, stderr)
	cmd.SetArgs(slices.Concat(n.args, []string{"--print-config"}))
	return cmd.Execute()
}
