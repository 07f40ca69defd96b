//go:build e2e

package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cluster/configs"
)

// quickBroker starts a broker whose groups notice changes soon.
func quickBroker(t *testing.T) (_ user, address string) {
	u, _ := serveWith(t, "log.dirs", t.TempDir(), "group.initial.rebalance.delay.ms", "0",
		"group.consumer.min.heartbeat.interval.ms", "100", "group.consumer.heartbeat.interval.ms", "100",
		"group.share.min.heartbeat.interval.ms", "100", "group.share.heartbeat.interval.ms", "100")
	_, address, _ = strings.Cut(u.environ[0], "=")
	return u, address
}

func readAndCommit(t *testing.T, cl *kgo.Client, read <-chan int64, want ...int64) {
	t.Helper()
	expectOffsets(t, read, want...)
	if err := cl.CommitUncommittedOffsets(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// awaitCommitted waits for the offset of billing in orders.
func (u user) awaitCommitted(offset int64) {
	u.t.Helper()
	u.awaitOutput(fmt.Sprintf("orders  0          %d ", offset), words("group describe billing")...)
}

func TestMembersYieldToTheSource(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]kgo.Opt{
		"eager": {kgo.Balancers(kgo.RangeBalancer())}, "cooperative": nil, "consumer": {kgo.ServerSideBalancer()},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			options = append(options, kgo.HeartbeatInterval(time.Second/10))
			source, address, _ := linkSource(t)
			source.prints("a\n", words("consume orders --group billing -n 1")...)
			u, target := quickBroker(t)
			u.run(exitOK, words("link create prod --topics orders --forward orders --source "+address)...)
			here, readHere := member(t, target, options...)
			readAndCommit(t, here, readHere, 1, 2)
			source.awaitCommitted(3)
			u.awaitOutput("offsets at source   1 group, as of", words("link status prod")...)

			there, readThere := member(t, address, options...)
			source.awaitOutput("Stable", words("group describe billing")...)
			source.run(exitOK, words("produce orders -v d")...)
			expectOffsets(t, readHere, 3)
			readAndCommit(t, there, readThere, 3)
			u.awaitOutput("it still has members at the source", words("group describe billing")...)
			u.awaitCommitted(4)

			source.run(exitOK, words("produce orders -v e")...)
			readAndCommit(t, there, readThere, 4)
			there.Close()
			source.run(exitOK, words("produce orders -v f")...)
			expectOffsets(t, readHere, 5)
		})
	}
}

func TestTheWayBackNeedsRead(t *testing.T) {
	t.Parallel()
	source, ann := adminAndAnn(t)
	_, home, _ := strings.Cut(ann.environ[0], "=")
	u := userOf(t, startBroker(t, configs.FlagSetting("cluster.link.config.dir", filepath.Join(home, ".config/kserver/profiles"))))
	source.run(exitOK, "produce", "orders", "-k", "k", "--file", source.file("a\nb\n"))
	source.prints("a\n", words("consume orders --group billing -n 1")...)
	source.run(exitOK, words("acl add --user ann --group * describe")...)
	source.run(exitOK, words("acl add --user ann --topic orders read write describe_configs")...)
	const create = "link create prod --source-config ann.properties --topics orders"
	const denied = "group billing: the offsets that it commits here are not copied back to the source: " +
		"the source denies the link's user Read on the group"
	if text, _ := u.run(exitOK, words(create+" --dry-run")...); strings.Contains(text, "copied back") {
		t.Errorf("a link that does not forward needs no Read on groups: %s", text)
	}
	u.contains(exitOK, create+" --forward orders --dry-run", denied)
	u.run(exitOK, words(create+" --forward orders")...)
	u.prints("b\n", words("consume orders --group billing -n 1")...)
	u.awaitOutput(denied, words("link status prod")...)
	u.contains(exitOK, "link status prod", "the offsets of 1 group are not copied back")

	source.run(exitOK, words("acl add --user ann --group billing read")...)
	u.awaitOutput("offsets at source   1 group, as of", words("link status prod")...)
	source.prints("", words("consume orders --group billing -e")...)
	if text, _ := u.run(exitOK, words("link alter prod --rate 1MiB --dry-run")...); strings.Contains(text, "copied back") {
		t.Error(text)
	}
}

func TestAMovedGroupWaitsForALaterMirror(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]kgo.Opt{
		"classic":  nil,
		"consumer": {kgo.ServerSideBalancer()},
		"pattern":  {kgo.ServerSideBalancer(), kgo.ConsumeRegex()},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, address, _ := linkSource(t)
			source.run(exitOK, words("produce users -k k -v d")...)
			u, target := quickBroker(t)
			u.run(exitOK, words("link create prod --topics orders --source "+address)...)
			topics := []kgo.Opt{kgo.ConsumeTopics("orders", "users"), kgo.MetadataMinAge(time.Second / 10), kgo.MetadataMaxAge(time.Second)}
			here, readHere := member(t, target, slices.Concat(options, topics)...)
			readAndCommit(t, here, readHere, 0, 1, 2)
			there, readThere := member(t, address, kgo.ConsumeTopics("users"))
			readAndCommit(t, there, readThere, 0, 1, 2, 3)

			u.run(exitOK, words("link alter prod --topics orders,users")...)
			u.awaitOutput("it still has members at the source", words("group describe billing")...)
			source.run(exitOK, words("produce users -k k -v e")...)
			readAndCommit(t, there, readThere, 4)
			there.Close()
			source.run(exitOK, words("produce users -k k -v f")...)
			expectOffsets(t, readHere, 5)
		})
	}
}

// Another application at the source uses the same group for another topic. The source refuses the link's commits meanwhile.
func TestAGroupIDOfTwoApplications(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]kgo.Opt{"classic": nil, "consumer": {kgo.ServerSideBalancer()}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, address, _ := linkSource(t)
			source.prints("a\n", words("consume orders --group billing -n 1")...)
			_, readThere := member(t, address, append(options, kgo.ConsumeTopics("users"))...)
			expectOffsets(t, readThere, 0)
			u, target := quickBroker(t)
			u.run(exitOK, words("link create prod --topics .* --forward .* --source "+address)...)
			here, readHere := member(t, target)
			readAndCommit(t, here, readHere, 1, 2)
			here.Close()
			u.awaitOutput("1 topic promoted", words("link promote prod --topics orders")...)
			u.awaitCommitted(3)
		})
	}
}
