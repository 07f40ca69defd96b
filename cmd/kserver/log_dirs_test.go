//go:build e2e

package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/cluster/configs"
)

func TestLogDirCommands(t *testing.T) {
	t.Parallel()
	first, second := t.TempDir(), t.TempDir()
	c := startCluster(t, configs.FlagSetting("log.dirs", first+","+second))
	logDirs := func(args ...string) []string { return append([]string{"cluster", "log-dirs"}, args...) }
	expect := func(inFirst, inSecond, moving int) {
		t.Helper()
		var dirs []struct {
			Dir        string
			Partitions int
			MovingIn   int `json:"moving_in"`
		}
		out, _ := c.run(0, logDirs("--output", "json")...)
		err := json.Unmarshal([]byte(out), &dirs)
		if err != nil || dirs[0].Dir != first || dirs[0].Partitions != inFirst || dirs[1].Partitions != inSecond ||
			dirs[0].MovingIn+dirs[1].MovingIn != moving {
			t.Fatalf("%s, %v", out, err)
		}
	}
	c.run(0, "topic", "create", "t", "--partitions", "6")
	c.run(0, logDirs("move", "t", "--to", first)...)
	expect(6, 0, 0)
	c.fails(client.ExitNotFound, "it has "+first, logDirs("move", "t", "--to", "/nowhere")...)
	c.fails(client.ExitNotFound, "broker 7 is unknown", logDirs("balance", "--broker", "7")...)

	if out, _ := c.run(0, logDirs("balance", "--dry-run")...); strings.Count(out, first+" -> "+second) != 3 {
		t.Error(out)
	}
	expect(6, 0, 0)
	c.run(0, logDirs("balance")...)
	expect(3, 3, 0)
	c.prints("broker 1: no replica has to move\n", logDirs("balance")...)

	producer, err := kgo.NewClient(kgo.SeedBrokers(strings.SplitN(c.environ[0], "=", 2)[1]),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	for range 120 {
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	const rate = "replica.alter.log.dirs.io.max.bytes.per.second"
	c.run(0, "config", "set", "broker", "1", rate+"=1")
	if _, notes := c.run(0, logDirs("empty", second, "--no-wait")...); strings.Contains(notes, "metadata log") {
		t.Error(notes)
	}
	expect(3, 3, 3)
	c.prints("broker 1: 3 moves cancelled\n", logDirs("cancel")...)
	expect(3, 3, 0)
	c.fails(client.ExitFailed, "is cordoned", logDirs("move", "t", "--to", second)...)
	c.fails(client.ExitFailed, "no other log directory", logDirs("empty", first)...)

	c.run(0, "config", "unset", "broker", "1", rate, "cordoned.log.dirs")
	if _, notes := c.run(0, logDirs("empty", first)...); !strings.Contains(notes, first+" keeps the metadata log") {
		t.Error(notes)
	}
	expect(0, 6, 0)
}
