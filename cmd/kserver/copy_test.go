//go:build e2e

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

func TestProduceSendsAllThatTheTopicAllows(t *testing.T) {
	t.Parallel()
	u, ann := adminAndAnn(t)
	u.run(exitOK, words("acl add --user ann --topic * write")...) // she may not read the limit
	line := func(n int) string { return strings.Repeat("x", n) + "\n" }
	fits := strings.Repeat(line(2000), 600) + line(262144-72) + line(1)
	for topic, producer := range map[string]user{"known": u, "unknown": ann} {
		u.run(exitOK, "topic", "create", topic, "-c", "max.message.bytes=262144")
		producer.contains(exitFailed, "produce "+topic+" -f "+u.file(fits+line(262144)+fits), "record 603", "already sent: 602 records")
		if got, _ := u.run(exitOK, "consume", topic, "-e"); got != fits {
			t.Errorf("%s has %d bytes, want %d", topic, len(got), len(fits))
		}
		producer.run(exitOK, "produce", topic, "-z", "lz4", "-f", u.file(line(300000)))
		producer.fails(exitFailed, "max.message.bytes", "produce", topic, "--acks", "0", "-v", line(300000))
	}

	u.run(exitOK, words("topic create packed -c compression.type=snappy")...)
	u.contains(exitOK, "produce packed --acks 0 -v x", "using --acks 1")

	u.run(exitOK, "produce", "binary", "--whole", "-f", u.file(strings.Repeat("\xff", 900000)))
	dump, _ := u.run(exitOK, words("consume binary -e -o json")...)
	u.run(exitOK, "produce", "copy", "-i", "json", "-f", u.file(dump))
	u.run(exitOK, words("topic create large -c max.message.bytes=2000000")...)
	u.run(exitOK, "produce", "large", "-f", u.file(line(1500000)))
	u.fails(exitFailed, "--max-message-bytes", "produce", "large", "--max-message-bytes", "1024", "-f", u.file(line(1500)))
}

// The second fetch needs three seconds of quota, and a fetch of one partition only one.
func TestConsumeUnderAQuota(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, words("topic create t -p 13")...)
	for p := range 13 {
		u.run(exitOK, "produce", "t", "-p", fmt.Sprint(p), "-v", strings.Repeat("x", 9800))
	}
	u.run(exitOK, words("quota set --client-id kserver consumer_byte_rate=10000")...)
	u.prints(strings.Repeat("0", 13), words("consume t -e -f %o")...)
}
