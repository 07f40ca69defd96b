//go:build e2e

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/internal/testkit"
)

// expectOwnSettings fails unless a topic has exactly these settings of its own, as key=value in the order of the keys.
func expectOwnSettings(t *testing.T, address, topic, want string) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	described, err := kadm.NewClient(cl).DescribeTopicConfigs(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	var own []string
	for _, c := range described[0].Configs {
		if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			own = append(own, c.Key+"="+c.MaybeValue())
		}
	}
	if got := strings.Join(own, " "); got != want {
		t.Errorf("%s has the settings %q, want %q", topic, got, want)
	}
}

func TestMovedTopicIsAsDurableAsItWas(t *testing.T) {
	t.Parallel()
	from := startBroker(t, configs.FlagSetting("log.flush.interval.messages", "1"))
	source := user{t, []string{cli.EnvBootstrap + "=" + from}}
	source.run(exitOK, words("produce users -v a")...)
	source.run(exitOK, words("topic create orders -c min.insync.replicas=2 -c flush.messages=1 -c index.interval.bytes=100")...)
	source.run(exitOK, words("topic create logs -c write.caching=true -c unclean.leader.election.enable=true -c flush.ms=1000")...)
	to := startBroker(t,
		configs.FlagSetting(configs.DefaultWriteCaching, "true"), configs.FlagSetting("unclean.leader.election.enable", "true"))
	u := user{t, []string{cli.EnvBootstrap + "=" + to}}
	const leftOut = "topic orders: these settings differ here: index.interval.bytes=100"
	u.contains(exitOK, "link create prod --topics .* --source "+from, leftOut)
	u.awaitMirrored(1)
	u.namesOmissions(exitOK, leftOut)

	source.run(exitOK, words("topic alter orders -c min.insync.replicas=3")...)
	u.run(exitOK, words("link promote prod")...)
	expectOwnSettings(t, to, "orders", "flush.messages=1 min.insync.replicas=3 unclean.leader.election.enable=false")
	expectOwnSettings(t, to, "users", "flush.messages=1 unclean.leader.election.enable=false")
	expectOwnSettings(t, to, "logs", "flush.ms=1000 unclean.leader.election.enable=true")
}

func TestLinkObeysAndNamesALowerDurability(t *testing.T) {
	t.Parallel()
	source := imitate(t, func(x exchange) {
		if resp, ok := x.resp.(*kmsg.MetadataResponse); ok && len(resp.Topics) > 0 && len(resp.Topics[0].Partitions) > 0 {
			resp.Topics[0].Partitions[0].Replicas = []int32{1, 2, 3}
		}
		x.describe(configs.WriteCaching, "false", kmsg.ConfigSourceDefaultConfig) // as Redpanda says it
		x.describe("min.insync.replicas", "2", kmsg.ConfigSourceStaticBrokerConfig)
	})
	source.real.run(exitOK, words("produce orders -v a")...)
	u, to := linkTo(t, source.leader.String(), "--topics orders --config write.caching=true")
	u.awaitMirrored(1)
	u.contains(exitOK, "topic describe orders", "min.insync.replicas=2")
	u.run(exitOK, words("topic alter orders -c min.insync.replicas=1")...)
	u.contains(exitOK, "link promote prod", "these settings differ here: flush.messages=1, min.insync.replicas=2",
		"topic orders: it has 3 replicas at the source, and 1 here")
	expectOwnSettings(t, to, "orders", "min.insync.replicas=1 write.caching=true")
}

func TestMovedTopicInheritsWhatItInherited(t *testing.T) {
	t.Parallel()
	from, stop := startNode(t, configs.FlagSetting("log.retention.hours", "1000"))
	source := user{t, []string{cli.EnvBootstrap + "=" + from}}
	source.run(exitOK, words("topic create orders -c segment.ms=604800000")...) // the default
	source.run(exitOK, words("produce orders -v a")...)
	u, to := linkTo(t, from, "--topics orders")
	u.awaitMirrored(1)
	stop()
	u.run(exitOK, words("link failover prod")...)
	expectOwnSettings(t, to, "orders", "retention.ms=3600000000 segment.ms=604800000")
}

// The source keeps an old record because nobody has set its retention. The target's is set.
func TestMovedTopicKeepsItsOldRecords(t *testing.T) {
	t.Parallel()
	from, _ := startNode(t)
	source := user{t, []string{cli.EnvBootstrap + "=" + from}}
	to, _ := startNode(t, configs.FlagSetting("log.retention.hours", "168"), configs.FlagSetting("log.retention.check.interval.ms", "10"),
		configs.FlagSetting("log.initial.task.delay.ms", "0"))
	u := user{t, []string{cli.EnvBootstrap + "=" + to}}
	old := u.file(fmt.Sprintf(`{"timestamp":%d,"value":"old"}`, time.Now().AddDate(0, 0, -30).UnixMilli()))
	source.run(exitOK, words("topic create orders")...)
	source.run(exitOK, words("produce orders --input json --file "+old)...)
	u.run(exitOK, words("link create prod --source "+from+" --topics orders")...)
	u.awaitMirrored(1)
	u.run(exitOK, words("link promote prod")...)
	cl, err := kgo.NewClient(kgo.SeedBrokers(to))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	start := func(topic string) int64 {
		listed, _ := kadm.NewClient(cl).ListStartOffsets(t.Context(), topic)
		return listed[topic][0].Offset
	}
	for _, topic := range []string{"a", "b"} { // two of them prove that a whole check has run
		u.run(exitOK, "topic", "create", topic)
		u.run(exitOK, words("produce "+topic+" --input json --file "+old)...)
		testkit.Slow.Eventually(t, "retention", func() error {
			if at := start(topic); at != 1 {
				return fmt.Errorf("%s starts at %d", topic, at)
			}
			return nil
		})
	}
	if start("orders") != 0 {
		t.Error("the promotion has deleted the record")
	}
}
