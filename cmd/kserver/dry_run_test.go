package main

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// withoutDryRun has the reason for each command that lacks --dry-run. docs/commands.md names those that do more than read.
var withoutDryRun = func() map[string]string {
	reasons := map[string]string{
		"":         "it runs the broker",
		"dev":      "it runs a throwaway cluster",
		"produce":  "it appends its input, and only sending a record shows whether the broker accepts it",
		"consume":  "it changes nothing without --group, and committing offsets is the purpose of that flag",
		"diagnose": "it only writes its own archive",
		"login":    "it only writes the token of a profile",
		"logout":   "it only removes the token of a profile",
	}
	for name := range strings.SplitSeq("acl list,cluster,cluster apis,cluster controllers,cluster health,cluster log-dirs,config get,"+
		"doctor,export,group describe,group list,health,inspect,keys,migrate check,migrate status,quota list,restore list,restore verify,"+
		"schema check,schema get,schema list,schema versions,top,topic describe,topic list,transaction describe,transaction list,"+
		"link list,link status,link verify,restore newer,restore offsets,user list,whoami,version", ",") {
		reasons[name] = "it only reads"
	}
	for _, name := range words("acl config group link migrate partition quota restore schema topic transaction user") {
		reasons[name] = "it only groups subcommands"
	}
	return reasons
}()

func TestEveryChangeHasADryRun(t *testing.T) {
	t.Parallel()
	root := newRootCommand(nil, io.Discard, io.Discard)
	addClientCommands(root, nil, nil, io.Discard)
	listed := 0
	var walk func(cmd *cobra.Command, name string)
	walk = func(cmd *cobra.Command, name string) {
		for _, below := range cmd.Commands() {
			walk(below, strings.TrimSpace(name+" "+below.Name()))
		}
		switch has, reason := cmd.Flags().Lookup("dry-run") != nil, withoutDryRun[name]; {
		case has && reason != "":
			t.Errorf("kserver %s has --dry-run, although %s", name, reason)
		case reason != "":
			listed++
		case !has:
			t.Errorf("kserver %s has no --dry-run, and no reason for that", name)
		}
	}
	if walk(root, ""); listed != len(withoutDryRun) {
		t.Errorf("only %d of the %d listed commands exist", listed, len(withoutDryRun))
	}
}
