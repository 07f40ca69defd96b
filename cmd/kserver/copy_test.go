package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kserver/client/cli"
)

func TestCopyKeepsPartitions(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, "topic", "create", "source", "copy", "-p", "3")
	for p := range 3 {
		u.run(exitOK, "produce", "source", "-p", fmt.Sprint(p), "-k", "same", "-v", fmt.Sprint(p), "-H", "h=1")
	}
	dump := func(topic string) string {
		text, _ := u.run(exitOK, "consume", topic, "-e", "-o", "json")
		return strings.Join(slices.Sorted(strings.Lines(strings.ReplaceAll(text, topic, "t"))), "")
	}
	file := u.file(dump("source"))
	if _, stderr := u.run(exitOK, "produce", "copy", "-i", "json", "-f", file, "--keep-partitions"); stderr != "" {
		t.Error(stderr)
	}
	if source, copied := dump("source"), dump("copy"); source != copied {
		t.Errorf("%s became\n%s", source, copied)
	}
	if _, stderr := u.run(exitOK, "produce", "small", "-i", "json", "-f", file); strings.Count(stderr, "--keep-partitions") != 1 {
		t.Errorf("want one warning: %s", stderr)
	}
	u.fails(exitFailed, "has no partition 1", "produce", "small", "-i", "json", "-f", file, "--keep-partitions")
	u.fails(exitFailed, `needs the field "partition"`, "produce", "copy", "-i", "json", "-f", u.file("{}"), "--keep-partitions")
}
