package interop

import (
	"fmt"
	"maps"
	"os/exec"
	"strings"
	"testing"

	"kserver/interop/broker"
)

// TestTieredUpgrade lets a release fill a bucket. Its nodes are then upgraded one by one, and each step adds
// records. At last all disks are lost, and the bucket is restored.
func TestTieredUpgrade(t *testing.T) {
	if suite.spec.Kind != broker.Kserver {
		t.Skip("the broker under test is not a kserver that was started here")
	}
	t.Parallel()
	for _, release := range releases[1:] {
		t.Run(release, func(t *testing.T) { upgradeTiered(t, release) })
	}
}

func upgradeTiered(t *testing.T, release string) {
	url := "file://" + t.TempDir()
	settings := map[string]string{
		"remote.log.storage.url": url, "log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "0",
		"remote.log.manager.task.interval.ms": "100", "remote.log.backup.interval.ms": "100", "remote.log.upload.max.delay.ms": "200",
	}
	old := buildRelease(t, release)
	nodes := startClusterWith(t, 3, func(spec *broker.Spec) { spec.Binary = old; maps.Copy(spec.Settings, settings) })
	run := func(input, command string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), suite.spec.Binary, strings.Fields(command)...)
		cmd.Env = []string{"KSERVER_BOOTSTRAP=" + addresses(nodes), "KSERVER_REMOTE_LOG_STORAGE_URL=" + url}
		cmd.Stdin, cmd.Stderr = strings.NewReader(input), t.Output()
		out, err := cmd.Output()
		if err != nil && command != "restore list" { // the bucket is empty at first
			t.Fatalf("kserver %s: %v\n%s", command, err, out)
		}
		return string(out)
	}
	run("", "topic create orders -p 1 -c remote.storage.enable=true -c local.retention.ms=1")
	run("", "topic create prices -p 1 -c cleanup.policy=compact")
	var want string
	var records int
	extend := func() {
		t.Helper()
		records++
		value := fmt.Sprintln(records)
		want += value
		for _, topic := range []string{"orders", "prices"} {
			run(value, fmt.Sprint("produce ", topic, " --key ", records))
			eventuallyLines(t, "the upload", func() string { return run("", "restore list") }, fmt.Sprintf(`^%s .* %d +\d{4}-`, topic, records))
			if got := run("", "consume "+topic+" --exit-at-end"); got != want {
				t.Fatalf("%s has %q, want %q", topic, got, want)
			}
		}
	}
	extend()
	for _, b := range nodes {
		if err := b.Terminate(); err != nil {
			t.Fatal(err)
		}
		b.SetBinary(suite.spec.Binary)
		if err := b.Run(testContext(t)); err != nil {
			t.Fatal(err)
		}
		run("", "cluster health --wait --timeout 2m")
		extend()
	}
	if err := broker.KillAll(nodes); err != nil {
		t.Fatal(err)
	}
	nodes = startCluster(t, 3, settings)
	run("", "restore cluster")
	extend()
}
