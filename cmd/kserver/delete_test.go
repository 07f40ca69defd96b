//go:build e2e

package main

import (
	"strings"
	"testing"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/internal/testkit/testport"
)

func TestDeleteRecords(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, "topic", "create", "t", "-p", "2", "-c", "retention.ms=-1")
	u.run(exitOK, "topic", "create", "table", "-c", "cleanup.policy=compact")
	records := u.file(`{"value":"a","timestamp":"2020-01-01 00:00:00Z"} {"value":"b","timestamp":"2021-01-01 00:00:00Z"} {"value":"c"}`)
	u.run(exitOK, "produce", "t", "-p", "0", "-i", "json", "-f", records)
	u.run(exitOK, "produce", "t", "-p", "1", "-i", "json", "-f", records)
	line := func(words string) []string { return strings.Fields("topic delete-records " + words) }
	u.fails(exitUsage, "--before", line("t")...)
	u.fails(exitUsage, "--partition", line("t --before 1")...)
	u.fails(client.ExitNotFound, "no partition 2", line("t --before 1 -p 2")...)
	u.fails(exitFailed, "ends at offset 3", line("t --before 30 -p 0")...)
	u.fails(exitFailed, "cleanup.policy=compact", line("table --before end --dry-run")...)
	u.prints("topic t could be truncated\n  start of partition 0  0 -> 3\n"+
		"  Warning: Topic t loses 3 of its 6 records: records before the new start.\n", line("t --before end -p 0 --dry-run")...)
	u.prints("topic t truncated\n  start of partition 0  0 -> 2\n", line("t --before 2 -p 0")...)
	u.run(exitOK, line("t --before @2020-06-01")...)
	u.prints("c\n", "consume", "t", "-e", "-p", "0")
	u.prints("b\nc\n", "consume", "t", "-e", "-p", "1")
}

func TestDryRunRefusesWhatDeleteRefuses(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ key, value, want string }{
		{"schema.registry.listeners", "http://" + testport.Address(t), "holds the schema registry"},
		{"delete.topic.enable", "false", "TOPIC_DELETION_DISABLED"},
	} {
		u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t, configs.FlagSetting(c.key, c.value))}}
		u.run(exitOK, "topic", "create", "_schemas", "-c", "cleanup.policy=compact", "--if-not-exists")
		u.fails(exitFailed, c.want, "topic", "delete", "_schemas", "--dry-run")
		u.fails(exitFailed, c.want, "topic", "delete", "_schemas")
	}
}

func TestWarningsOfLikelyMistakes(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, "produce", "t", "-v", "x")
	u.run(exitOK, "consume", "t", "-e", "-g", "billing")
	u.fails(exitOK, "if the name is misspelt", "group", "reset", "biling", "-t", "t", "--to-earliest")
	if _, stderr := u.run(exitOK, "group", "reset", "billing", "-t", "t", "--to-earliest", "--execute"); strings.Contains(stderr, "warning") {
		t.Error(stderr)
	}
	const loss = "all groups lose their committed offsets"
	if plan, _ := u.run(exitOK, "topic", "delete", "__consumer_offsets", "--dry-run"); !strings.Contains(plan, loss) {
		t.Error(plan)
	}
	u.fails(exitOK, loss, "topic", "delete", "__consumer_offsets")
}

func TestChangesNameTheInstant(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, words("topic create t")...)
	u.contains(exitOK, "group reset-offsets g -t t --to-datetime 2020-12-30T10:00:00-05:00", "2020-12-30T15:00:00Z")
	u.contains(exitOK, "topic delete-records t --before @2020-12-30T10:00:00-05:00", "2020-12-30T15:00:00Z")
	u.contains(exitUsage, "topic delete --if-exists t*", "not a pattern")
}
