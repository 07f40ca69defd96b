//go:build e2e

package main

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"kserver/client"
	"kserver/client/cli"
	"kserver/internal/testkit"
	"kserver/internal/testkit/slowtest"
	"kserver/internal/testkit/testport"
)

func TestTopicsAtStartup(t *testing.T) {
	t.Parallel()
	slowtest.SkipIfShort(t)
	address := testport.Address(t)
	u := user{t, []string{cli.EnvBootstrap + "=" + address, "KSERVER_LISTENERS=PLAINTEXT://" + address, "KSERVER_LOG_DIRS=" + t.TempDir()}}
	u.fails(exitUsage, "input:1: unknown field topic", "--topics-file", u.file("topic: []"))
	u.fails(exitFailed, "input:1: topic a: ", "--topics-file", u.file("topics: [{name: a, config: {nope: 1}}]"))
	for _, entry := range []string{"bad:x", "bad!:1:1", "__consumer_offsets"} {
		user{t, slices.Concat(u.environ, []string{envCreateTopics + "=a," + entry})}.fails(exitUsage, envCreateTopics)
	}
	u.fails(exitFailed, "connection refused", "health", "--wait", "--timeout", "1s")
	u.fails(exitFailed, "metrics.listeners is not set", "health", "--wait", "--in-sync")

	node := exec.Command(os.Args[0], "--topics-file", u.file("topics: [{name: a, partitions: 2}]"))
	node.Env = append(u.environ, asProgram+"=1", envCreateTopics+"=a:5:1, b:3:1:compact,c,wide:1:3")
	var log strings.Builder
	node.Stderr = &log
	running := testkit.Run(t, node)
	u.prints("ready\n", "health", "--wait", "--timeout", "2m")
	u.prints("topics:\n  - name: a\n    partitions: 2\n    replicas: 1\n  - name: b\n    partitions: 3\n    replicas: 1\n"+
		"    config:\n      cleanup.policy: compact\n  - name: c\n    partitions: 1\n    replicas: 1\nusers: []\nquotas: []\n", "export")
	u.execute("produce", "wide", "-v", "x", "--timeout", "2s")
	u.fails(client.ExitNotFound, "wide", "topic", "describe", "wide") // it must not appear with one replica
	u.run(exitOK, "apply", "-f", u.file("acls: []"))                  // there is no authorizer
	_ = running.Kill()                                                // it may have exited
	if strings.Contains(log.String(), cannotCreate) || strings.Contains(log.String(), "is ignored") {
		t.Error(log.String())
	}
}
