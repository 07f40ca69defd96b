//go:build e2e

package main

import (
	"testing"

	"kserver/client"
	"kserver/client/cli"
)

func TestNoRepeatedFlagIsDroppedInSilence(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	for line, flag := range map[string]string{
		"topic create a -p 1 --partitions=2":             "--partitions",
		"topic --timeout 9s list --timeout 8s":           "--timeout",
		"topic create a --dry-run --dry-run=false":       "--dry-run",
		"topic list --sasl plain --user a --sasl-user b": "--sasl-user",
		"consume a -e -g one -g other":                   "--group",
		"keys --topics --topics=false":                   "--topics",
	} {
		u.contains(exitUsage, line, flag+" is given more than once")
	}
	u.run(exitOK, words("topic create a -p 2 -p 2 -c retention.ms=5 -c segment.ms=5000")...)

	// A service may append flags to override those before them, and must still start.
	user{t: t}.contains(exitOK, "--num.partitions 2 --num.partitions 3 --print-config=changed",
		"num.partitions=3", "--num.partitions is given more than once; the last value applies")
	user{t: t}.contains(exitOK, "--override num.partitions=2 --override num.partitions=3 --print-config=changed",
		"num.partitions=3", "--override num.partitions is given more than once")
}

func TestHealthChecksNodesTogether(t *testing.T) {
	t.Parallel()
	c := startPolicyCluster(t)
	c.start(4, "broker")
	c.run(exitOK, words("topic create orders -p 1 -r 3 -c min.insync.replicas=2")...)
	c.run(exitOK, words("partition reassign orders --to 1,2,3")...)
	c.contains(exitOK, "cluster health --wait --node 2 --node 2", "node 2 is safe to stop")
	c.contains(exitOK, "cluster health --wait --node 3,4", "nodes 3,4 are safe to stop together")
	c.contains(exitFailed, "cluster health --node 2 --node 3", "1 partition would be below min.insync.replicas", "not safe to stop together")
	c.contains(exitFailed, "cluster health --node 2 --node 3 -o json", `"safe_to_stop": false`)
	c.contains(client.ExitNotFound, "cluster health --node 7 --node 2", "no node 7")
	c.contains(exitUsage, "cluster health --node=", "node ID")
}
