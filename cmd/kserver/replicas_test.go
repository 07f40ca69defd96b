//go:build e2e

package main

import (
	"strings"
	"testing"

	"kserver/client"
	"kserver/cluster/configs"
)

// A second broker joins a single node. The commands warn about partitions with one replica until topic
// alter adds more.
func TestAlterReplicas(t *testing.T) {
	t.Parallel()
	u := startCluster(t, configs.FlagSetting("default.replication.factor", "1"))
	_, address, _ := strings.Cut(u.environ[0], "=")
	says := func(want bool, text string, args ...string) {
		t.Helper()
		u.settle()
		if _, stdout, stderr := u.execute(args...); strings.Contains(stdout+stderr, text) != want {
			t.Errorf("kserver %s: %q is there: %v\n%s%s", strings.Join(args, " "), text, !want, stdout, stderr)
		}
	}
	doctor := []string{"doctor", "--listeners", "PLAINTEXT://" + address, "--log.dirs", t.TempDir()}
	u.run(exitOK, "topic", "create", "a", "b", "-p", "2")
	says(true, "4 (ok)", "cluster")
	says(false, "single replica", doctor...)
	u.fails(client.ExitFailed, "2 replicas need as many brokers, but the cluster has 1 broker running", "topic", "alter", "a", "-r", "2")
	u.fails(client.ExitNotFound, "there is no topic c", "topic", "alter", "c", "-r", "1")
	for _, args := range [][]string{{"a", "-r", "0"}, {"-r", "2"}, {"a", "--all", "-r", "2"}, {"--all", "-p", "3"}, {"a", "-r", "2", "-p", "3"}} {
		u.run(client.ExitUsage, append([]string{"topic", "alter"}, args...)...)
	}

	u.start(2, "broker")
	u.run(exitOK, "topic", "create", "c", "-r", "2")
	says(true, "5 (4 with a single replica)", "cluster")
	says(true, "partitions with a single replica: 4", doctor...)
	says(true, "replicas of a/1  1 -> 1,2", "topic", "alter", "a", "-r", "2", "--dry-run")
	u.prints("topic a altered, 2 partitions, 2 replicas each\n", "topic", "alter", "a", "-r", "2")
	u.prints("topic a is unchanged, 2 partitions, 2 replicas each\n", "topic", "alter", "a", "-r", "2")
	says(true, "new topics still get 1 replica", "topic", "alter", "--all", "-r", "2")
	says(true, "topic a has more than 1 replica and is skipped", "topic", "alter", "--all", "-r", "1")
	says(true, "5 (ok)", "cluster")
	says(false, "single replica", doctor...)

	u.run(exitOK, "topic", "alter", "a", "-c", "min.insync.replicas=2")
	u.fails(client.ExitFailed, "topic a: min.insync.replicas=2 needs more than 1 replica", "topic", "alter", "a", "b", "-r", "1")
	says(true, "5 (2 with a single replica)", "cluster")
}
