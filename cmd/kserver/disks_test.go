//go:build e2e

package main

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kserver/client/cli"
	"kserver/internal/testkit"
	"kserver/internal/testkit/slowtest"
)

// serveWith runs a broker with some settings, as key, value, key, ..., until stop is called or the test ends.
func serveWith(t *testing.T, settings ...string) (u user, stop func()) {
	t.Helper()
	slowtest.SkipIfShort(t)
	cfg, err := parseSettings(append([]string{"listeners", "PLAINTEXT://127.0.0.1:0"}, settings...)...)
	if err != nil {
		t.Fatal(err)
	}
	n, err := composeCluster(t.Context(), cfg, slog.New(slog.NewTextHandler(t.Output(), nil)))
	if err != nil {
		t.Fatal(err)
	}
	address, stop := testkit.Serve(t, n)
	return user{t, []string{cli.EnvBootstrap + "=" + address}}, stop
}

// Commands say that a disk is full.
func TestCommandsOnAFullDisk(t *testing.T) {
	dir := t.TempDir()
	u, stop := serveWith(t, "log.dirs", dir, "log.dir.reserve.bytes", fmt.Sprint(1<<62))
	defer stop()
	u.run(exitOK, "topic", "create", "t", "-p", "2")
	u.fails(exitFailed, "the disk of "+dir+" of broker 1 is full", "produce", "t", "-v", "x", "--timeout", "1s")
	u.contains(exitFailed, "cluster health", "broker 1 has a full log directory")
	for _, test := range [][]string{
		{"2 on a full disk", "topic", "list"},
		{"partitions  2 (2 on a full disk)", "cluster"},
		{"0 B   full", "cluster", "log-dirs"},
		{`"full": true`, "cluster", "log-dirs", "-o", "json"},
	} {
		if got, _ := u.run(exitOK, test[1:]...); !strings.Contains(got, test[0]) {
			t.Errorf("%q does not say %q:\n%s", test[1:], test[0], got)
		}
	}
}

// With a failed disk, commands report what is offline and continue with the rest.
func TestCommandsWithABrokenDisk(t *testing.T) {
	good, bad := t.TempDir(), filepath.Join(t.TempDir(), "bad")
	dirs := []string{"log.dirs", good + "," + bad}
	u, stop := serveWith(t, dirs...)
	u.run(exitOK, "topic", "create", "t", "-p", "2")
	for _, partition := range []string{"0", "1"} {
		u.run(exitOK, "produce", "t", "-p", partition, "-v", "x")
	}
	stop()
	if err := os.Rename(bad, bad+".saved"); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(bad, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	u, stop = serveWith(t, dirs...)
	defer stop()
	text, _ := u.run(exitOK, "topic", "describe", "t", "-o", "json")
	var described []struct {
		Partitions []struct {
			Leader int
			End    *int64 `json:"end_offset"`
		} `json:"partition_details"`
	}
	if err := json.Unmarshal([]byte(text), &described); err != nil || len(described) != 1 || len(described[0].Partitions) != 2 {
		t.Fatal(err, text)
	}
	dead, alive := "0", "1"
	if described[0].Partitions[0].Leader >= 0 {
		dead, alive = alive, dead
	}
	for i, p := range described[0].Partitions {
		if isDead := fmt.Sprint(i) == dead; isDead != (p.Leader < 0) || isDead != (p.End == nil) {
			t.Errorf("partition %d: %+v", i, p)
		}
	}
	if got, _ := u.run(exitOK, "topic", "list"); !strings.Contains(got, "1 without leader") {
		t.Error(got)
	}
	if got, _ := u.run(exitOK, "cluster", "log-dirs"); !strings.Contains(got, "KAFKA_STORAGE_ERROR") {
		t.Error(got)
	}
	u.fails(exitFailed, "t/"+dead+" has no leader, "+bad+" of broker 1 is offline", "produce", "t", "-p", dead, "-v", "x", "--timeout", "1s")
	u.fails(exitFailed, "t/"+dead+" has no leader", "consume", "t", "-e")
	u.prints("x\n", "consume", "t", "-p", alive, "-e")

	// Records may wait in the offline partition, which the group has never committed.
	u.run(exitOK, "group", "reset-offsets", "g", "--topic", "t:"+alive, "--to-earliest", "--execute")
	u.says("unknown in 1 partition", "group", "list", "--lag")
	u.says("unknown in 1 partition", "group", "describe", "g")
	u.says(`"partition": `+dead, "group", "describe", "g", "-o", "json")
	u.says(`"unknown_partitions": 1`, "group", "list", "--lag", "-o", "json")
	u.says(`"unknown_partitions": 1`, "group", "describe", "g", "-o", "json")
}
