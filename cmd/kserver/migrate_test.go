package main

import (
	"testing"

	"kserver/client"
	"kserver/internal/testkit/testport"
)

// The tests in interop run these commands against Apache Kafka.

func TestMigrateCheckOfAFile(t *testing.T) {
	t.Parallel()
	u := user{t, nil}
	const node = "process.roles=broker\nnode.id=2\ncontroller.quorum.voters=1@c:9093\nlisteners=PLAINTEXT://:9092\nlog.dirs=/data\n"
	check := func(lines string) string { return "migrate check --config " + u.file(node+lines) }
	u.contains(exitOK, check("metric.reporters=com.example.Reporter"), "warning: ", "input:6: metric.reporters=com.example.Reporter has no effect",
		"unchecked: the running cluster", "note: log.flush.interval.messages is not set", "no blocker found")
	u.contains(exitFailed, check("principal.builder.class=com.example.Builder\nnum.partitions=x")+" -o json",
		`"ready": false`, `"level": "blocker"`, "input:6: principal.builder.class", "input:7: num.partitions=x", "the migration is blocked")
	u.contains(exitFailed, check("config.providers=vault\nconfig.providers.vault.class=com.example.Vault"),
		"blocker: ", "com.example.Vault", "kserver link", "docs/link.md")
	u.contains(exitUsage, "migrate check --config /missing", "cannot read the configuration file")
	u.contains(exitUsage, "migrate status --controller-config /missing", "--controller-config")
	u.contains(exitUsage, "migrate status now", "unexpected argument")
	u.contains(client.ExitUnreachable, check("")+" -b "+testport.Address(t), "no broker at")
}
