//go:build e2e

package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/protocol"
)

func linkTarget(t *testing.T) user { return user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}} }

// linkTargetFor starts a broker with an authorizer, whose links can log in as ann.
func linkTargetFor(ann user) user {
	_, home, _ := strings.Cut(ann.environ[0], "=")
	return user{ann.t, []string{cli.EnvBootstrap + "=" + startBroker(ann.t,
		configs.FlagSetting(configs.LinkDirKey, filepath.Join(home, ".config/kserver/profiles")),
		configs.FlagSetting(configs.AuthorizerClass, "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		configs.FlagSetting("super.users", "User:ANONYMOUS"))}}
}

// namesOmissions checks that all commands name the same omissions of the link prod. A promotion exits with code.
func (u user) namesOmissions(code int, texts ...string) {
	u.t.Helper()
	u.contains(code, "link promote prod --dry-run", texts...)
	if u.t.Failed() {
		u.t.FailNow()
	}
	for _, text := range texts {
		u.awaitOutput(text, words("link status prod")...)
	}
	u.contains(exitOK, "link verify prod", texts...)
	u.contains(exitOK, "link failover prod --dry-run", texts...)
}

func TestLinkAcceptsLists(t *testing.T) {
	t.Parallel()
	_, address, _ := linkSource(t)
	u := linkTarget(t)
	u.contains(exitOK, "link create prod --dry-run --topics .* --exclude-topics orders,users --source "+address, "mirrors no topic")
	u.contains(exitOK, `link create prod --topics orders{1,2},users --groups a\,b,[c,d],(e,f) --source `+address,
		"mirrors 2 topics", `a\,b [c,d] (e,f)`)
	u.run(exitOK, "link", "failover", "prod", "--dry-run", "--topics", "orders, users")
	u.awaitMirrored(6)
	u.contains(exitOK, "link verify prod --topics orders,users", "orders 0 equal", "users 0 equal")
	u.run(exitUsage, words("link failover prod --topics ,")...)
}

func TestLinkNamesOmissions(t *testing.T) {
	t.Parallel()
	source, address, stop := linkSource(t)
	for i := range 12 {
		source.run(exitOK, "topic", "create", fmt.Sprint("x", i))
	}
	source.prints("a\n", words("consume orders --group billing -n 1")...)
	u := linkTarget(t)
	u.run(exitOK, words("link create prod --topics orders --exclude-topics pii --start-time 1h --source "+address)...)
	u.awaitOutput("1 group, as of", words("link status prod")...)
	u.run(exitOK, words("link alter prod --exclude-groups billing --exclude-groups typo")...)
	const stale = "group billing: topic orders: it is no longer selected"
	u.namesOmissions(exitOK, stale, "group billing: it is excluded", "topic users: it is excluded, or", "3 more like these",
		"matches pii", "matches typo", "any ACLs", "topic orders: its records before --start-time")
	stop()
	u.awaitOutput("state of the source is unknown", words("link status prod")...)
	u.contains(exitOK, "link failover prod", stale, "topic users: ", "state of the source is unknown")
}

func TestLinkNamesARehearsedTopic(t *testing.T) {
	t.Parallel()
	_, address, _ := linkSource(t)
	u := linkTarget(t)
	u.run(exitOK, words("link create prod --topics .* --source "+address)...)
	u.awaitMirrored(6)
	u.run(exitOK, words("link failover prod --topics orders")...)
	u.run(exitOK, words("topic delete orders")...)
	u.namesOmissions(exitFailed, "topic orders: it was promoted and then deleted")
	u.run(exitOK, words("link alter prod --exclude-topics orders")...)
	u.run(exitOK, words("link create again --topics orders --source "+address)...)
	u.prints("a\nb\nc\n", words("consume orders -n 3")...)
	u.run(exitOK, words("link promote prod")...)
}

func TestLinkNamesWhatFollowsAnEarlyPromotion(t *testing.T) {
	t.Parallel()
	source, address, _ := linkSource(t)
	u := linkTarget(t)
	u.run(exitOK, words("link create prod --topics .* --source "+address)...)
	u.awaitMirrored(6)
	u.run(exitOK, words("link failover prod --topics orders")...)
	source.run(exitOK, words("topic delete orders")...)
	source.run(exitOK, words("topic create orders")...)
	texts := []string{"topic orders: the source has created it again", "topic orders: any offsets that groups have committed"}
	u.contains(exitOK, "link promote prod --dry-run", texts...)
	u.awaitOutput(texts[0], words("link status prod")...)
	u.contains(exitOK, "link status prod", texts...)
}

func TestLinkFromASourceWithFewACLs(t *testing.T) {
	t.Parallel()
	source := imitate(t, listing("allow User:app read prefixed topic e-pii", "allow User:shop read prefixed topic e-or"))
	u := authorizingTarget(t)
	for _, topic := range words("e-open e-orders") {
		source.real.run(exitOK, "topic", "create", topic)
	}
	said, _ := u.run(exitOK, words("link create prod --acls --topics e-.* --exclude-topics e-pii-.* --source "+source.leader.String())...)
	if !strings.Contains(said, "topic e-open: it has no ACL") || strings.Contains(said, "topic e-orders: it has no ACL") ||
		!strings.Contains(said, "topic e-pii: PREFIXED ACLs") {
		t.Error(said)
	}
	u.prints("[]\n", words("acl list --user app -o json")...)
}

func TestLinkNamesAGroupThatWouldSkip(t *testing.T) {
	t.Parallel()
	source, address, _ := linkSource(t)
	for _, group := range words("trial moved") {
		source.prints("a\n", words("consume orders -n 1 --group "+group)...)
	}
	u := linkTarget(t)
	u.run(exitOK, words("link create prod --topics orders --source "+address)...)
	u.awaitOutput("2 groups, as of", words("link status prod")...)
	for _, group := range words("trial moved") {
		u.prints("b\n", words("consume orders -n 1 --group "+group)...)
	}
	u.namesOmissions(exitFailed, "group trial: it would skip records", "group moved: it would skip records")
	u.run(exitOK, words("group delete trial")...)
	u.run(exitOK, words("link alter prod --exclude-groups moved")...)
	u.run(exitOK, words("link promote prod")...)
	u.prints("b\n", words("consume orders -n 1 --group trial")...)
	u.prints("c\n", words("consume orders -n 1 --group moved")...)
}

func TestLinkNamesPermissionsAndACLs(t *testing.T) {
	t.Parallel()
	source, ann := adminAndAnn(t)
	u := linkTargetFor(ann)
	source.run(exitOK, words("produce orders -v a")...)
	source.run(exitOK, words("acl add --user ann --topic orders describe")...)
	const create = "link create prod --source-config ann.properties --topics orders.*,_.* --acls"
	u.contains(exitFailed, create+" --dry-run",
		"Describe on all groups", "Describe on the cluster", "Read on the topic", "DescribeConfigs on the topic")
	for _, acl := range []string{
		"ann --group * describe", "ann --cluster describe", "ann --topic orders read describe_configs",
		"app --topic orders-dlq write", "app --topic orders-app --prefixed all", "eve --topic orders-local read", "eve --topic x read",
		"eve --topic _schemas write", "eve --topic __transaction_state read",
	} {
		source.run(exitOK, words("acl add --user "+acl)...)
	}
	u.run(exitOK, words("topic create orders-local")...)
	u.run(exitOK, words(create)...)
	u.awaitMirrored(1)
	u.contains(exitOK, "acl list", "orders-dlq", "orders-app")
	u.prints("[]\n", words("acl list --user eve -o json")...)
	u.namesOmissions(exitOK, "topic orders-local: LITERAL ACLs", "topic x: LITERAL ACLs")
}

func TestLinkPassesACanary(t *testing.T) {
	t.Parallel()
	const canary = "__amazon_msk_canary"
	source, address, _ := linkSource(t)
	source.run(exitOK, "produce", canary, "-v", "a")
	u := linkTarget(t)
	u.contains(exitOK, "link create prod --topics .* --source "+address, "mirrors 2 topics", "not copied: topic "+canary)
	u.contains(exitOK, "link alter prod --topics .*|"+canary, "mirrors 3 topics")
	u.awaitMirrored(7)
	source.run(exitOK, "topic", "delete", canary) // an obstacle that does not depend on timing
	u.contains(exitFailed, "link promote prod", "topic "+canary, "--exclude-topics")
	u.run(exitOK, words("link alter prod --exclude-topics "+canary)...)
	u.contains(exitFailed, "link promote prod --topics "+canary, "topic "+canary)
	u.contains(exitOK, "link promote prod", "3 topics promoted", "topic "+canary+": it is excluded")
	u.contains(exitOK, "link status prod", canary+" 1 promoted by failover", "orders 1 promoted -")
	u.run(exitOK, words("link delete prod")...)
}

func TestLinkPassesAGroupListedTwice(t *testing.T) {
	t.Parallel()
	s, u := linkOddSource(t, "delete")
	s.change(func() {
		s.edit = func(response kmsg.Response) {
			switch resp := response.(type) {
			case *kmsg.MetadataResponse:
				resp.Brokers = append(resp.Brokers, resp.Brokers[0])
				resp.Brokers[1].NodeID = 1
			case *kmsg.ListGroupsResponse:
				resp.Groups = []kmsg.ListGroupsResponseGroup{{Group: "billing"}}
			case *kmsg.OffsetFetchResponse:
				partitions := []kmsg.OffsetFetchResponseTopicPartition{{Offset: 1}}
				resp.Topics = []kmsg.OffsetFetchResponseTopic{{Topic: "orders", Partitions: partitions}}
			}
		}
	})
	u.run(exitOK, words("link promote prod")...)
	u.contains(exitOK, "group describe billing", "orders 0 1 1")
}

func TestLinkPassesAnOfflineCoordinator(t *testing.T) {
	t.Parallel()
	s, u := newOddSource(t, "delete", 0), linkTarget(t)
	s.change(func() {
		s.edit = func(response kmsg.Response) {
			switch resp := response.(type) {
			case *kmsg.MetadataResponse:
				offline := []kmsg.MetadataResponseTopicPartition{{Leader: -1}}
				resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: new(protocol.ConsumerOffsetsTopic), Partitions: offline})
			case *kmsg.ListGroupsResponse:
				resp.ErrorCode = int16(protocol.CoordinatorLoadInProgress)
			}
		}
	})
	u.contains(exitOK, "link create prod --topics orders --source "+s.address.String(), "no coordinator")
	u.awaitMirrored(1)
	u.namesOmissions(exitFailed, "no coordinator", "the groups of broker 0 are unknown")
	u.run(exitOK, words("link failover prod")...)
}

func TestLinkPassesConsumersThatMovedFirst(t *testing.T) {
	t.Parallel()
	source, address, _ := linkSource(t)
	source.prints("a\n", words("consume orders -n 1 --group billing")...)
	own := startBroker(t)
	u := user{t, []string{cli.EnvBootstrap + "=" + own}}
	u.run(exitOK, words("link create prod --topics orders --source "+address)...)
	u.awaitOutput("1 group, as of", words("link status prod")...)
	consumer, err := kgo.NewClient(kgo.SeedBrokers(own), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close()
	records := consumer.PollRecords(t.Context(), 1).Records()
	if err := consumer.CommitRecords(t.Context(), records...); err != nil || len(records) != 1 || records[0].Offset != 1 {
		t.Fatal(records, err)
	}
	u.contains(exitOK, "link promote prod", "group billing: it has consumed on this cluster")
}

func TestLinkNamesATopicThatOnlyItsACLsShow(t *testing.T) {
	t.Parallel()
	source, ann := adminAndAnn(t)
	u := linkTargetFor(ann)
	source.run(exitOK, words("topic create orders")...)
	source.run(exitOK, words("acl add --user app --topic orders read")...)
	source.run(exitOK, words("acl add --user app --topic pay- --prefixed read")...)
	source.run(exitOK, words("acl add --user ann --cluster describe")...)
	u.contains(exitOK, "link create prod --source-config ann.properties --topics .* --groups billing --acls --dry-run",
		"topic orders: it has ACLs at the source", "topic pay-: it has ACLs at the source")
}

func TestPausedLinkDoesNotKnowItsOmissions(t *testing.T) {
	t.Parallel()
	_, u := linkOddSource(t, "delete")
	u.awaitOutput("groups, as of", words("link status prod")...)
	u.run(exitOK, words("link pause prod")...)
	u.contains(exitOK, "link failover prod", "state of the source is unknown")
}

// A long list loses its end, and every mirror of a link may have a start time.
func TestLinkListsFaultsBeforeStartTimes(t *testing.T) {
	t.Parallel()
	_, address, _ := linkSource(t)
	u := linkTarget(t)
	u.run(exitOK, words("topic create users")...)
	u.run(exitOK, words("link create prod --topics .* --start-time 1h --source "+address)...)
	const fault = "has a topic of that name"
	u.awaitOutput(fault, words("link status prod")...)
	if status, _ := u.run(exitOK, words("link status prod")...); strings.Index(status, fault) > strings.Index(status, "before --start-time") {
		t.Error(status)
	}
}
