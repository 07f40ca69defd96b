package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"kserver/protocol"
)

// withoutDryRun has the reason for each command that lacks --dry-run. docs/commands.md names those that do more than read.
var withoutDryRun = func() map[string]string {
	reasons := map[string]string{
		"":         "it runs the broker",
		"dev":      "it runs a throwaway cluster",
		"produce":  "it appends its input, and only sending a record shows whether the broker accepts it",
		"consume":  "it changes nothing without --group, and committing offsets is the purpose of that flag",
		"diagnose": "it only writes its own archive",
	}
	for name := range strings.SplitSeq("acl list,cluster,cluster apis,cluster controllers,cluster health,cluster log-dirs,config get,"+
		"doctor,export,group describe,group list,health,inspect,keys,migrate check,migrate status,quota list,restore list,restore verify,"+
		"schema check,schema get,schema list,schema versions,top,topic describe,topic list,transaction describe,transaction list,"+
		"link list,link status,link verify,restore newer,restore offsets,user list,version", ",") {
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

func TestRestoreDryRuns(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	node := u.startOne()
	u.storeOrders("a")
	u.run(exitOK, words("topic delete orders")...)
	u.awaitOutput("could be restored", words("restore topic orders --dry-run")...)
	u.prints("[]\n", words("topic list orders* -o json")...)
	u.says("Restored.", words("restore topic orders")...)
	u.await("the backup of the metadata", func() bool {
		list, _ := u.run(exitOK, words("restore list -o json")...)
		return strings.Contains(list, `"orders"`) && !strings.Contains(list, `"deleted"`)
	})
	u.lose(node)

	u.startOne()
	u.leavesBucket(func() { u.says("could be restored", words("restore cluster --dry-run")...) })
	u.prints("[]\n", words("topic list orders* -o json")...)
	u.says("Restored.", words("restore cluster")...)
}

func TestRestoreWarnsOfALostSnapshotOfSchemas(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	node := u.startOne()
	u.run(exitOK, "topic", "create", protocol.SchemasTopic, "--config", "cleanup.policy=compact")
	u.run(exitOK, "produce", protocol.SchemasTopic, "--key", `{"keytype":"NOOP","magic":0}`, "--value", "{}")
	u.awaitStored(protocol.SchemasTopic, 1)
	u.lose(node)
	for _, part := range u.glob("backup/topics/*/0/*-*") {
		u.must(os.RemoveAll(filepath.Join(filepath.Dir(part), "head")))
	}
	u.startOne()
	u.fails(exitOK, "the ids of the lost schemas are unknown", "restore", "cluster", "--without", protocol.SchemasTopic)
}
