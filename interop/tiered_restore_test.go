package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kserver/interop/broker"
)

// TestTieredRestore restores a tiered and a compacted topic from MinIO into a new cluster. It takes more
// than a minute, because the restore watches the bucket for writes of the old cluster.
func TestTieredRestore(t *testing.T) {
	if suite.spec.Kind != broker.Kserver {
		t.Skip("Apache Kafka has no restore")
	}
	settings := map[string]string{
		"remote.log.storage.url":           s3URL(startMinIO(t).String()),
		"remote.log.storage.access.key.id": s3AccessKey, "remote.log.storage.secret.access.key": s3SecretKey,
		"remote.log.manager.task.interval.ms": "100", "remote.log.backup.interval.ms": "100", "remote.log.upload.max.delay.ms": "200",
	}
	config, properties := filepath.Join(t.TempDir(), "server.properties"), ""
	for key, value := range settings {
		properties += key + "=" + value + "\n"
	}
	if err := os.WriteFile(config, []byte(properties), 0o600); err != nil {
		t.Fatal(err)
	}
	var nodes []*broker.Broker
	run := func(input, command string) string {
		t.Helper()
		args := strings.Fields(command)
		if args[0] == "restore" {
			args = append(args, "--config", config)
		}
		cmd := exec.CommandContext(t.Context(), suite.spec.Binary, args...)
		cmd.Env, cmd.Stdin, cmd.Stderr = []string{"KSERVER_BOOTSTRAP=" + addresses(nodes)}, strings.NewReader(input), t.Output()
		out, err := cmd.Output()
		if err != nil && command != "restore list" { // the bucket is empty at first
			t.Fatalf("kserver %s: %v\n%s", command, err, out)
		}
		return string(out)
	}
	topics := map[string]string{"orders": "remote.storage.enable=true", "prices": "cleanup.policy=compact"}
	nodes = startCluster(t, 3, settings)
	for topic, setting := range topics {
		run("", "topic create "+topic+" -p 1 --config "+setting)
		run("a\nb\n", "produce "+topic+" --key k")
		eventuallyLines(t, "the upload", func() string { return run("", "restore list") }, "^"+topic+` .* 2 +\d{4}-`)
	}
	if err := broker.KillAll(nodes); err != nil {
		t.Fatal(err)
	}

	nodes = startCluster(t, 3, settings)
	run("", "restore cluster")
	for topic := range topics {
		run("c\n", "produce "+topic+" --key k")
		if got := run("", "consume "+topic+" --exit-at-end"); got != "a\nb\nc\n" {
			t.Errorf("%s has %q, want the restored records and a new one", topic, got)
		}
		eventuallyLines(t, "a new upload", func() string { return run("", "restore list") }, "^"+topic+` .* 3 +\d{4}-`)
	}
}
