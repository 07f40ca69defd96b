//go:build e2e

package console

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"kserver/internal/testkit"
)

// TestGroups checks that a group's lag is shown in records and in time, for any group name.
func TestGroups(t *testing.T) {
	b := open(t)
	admin := b.admin()
	if _, err := admin.CreateTopics(t.Context(), 1, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(b.address))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for range 3 {
		old := &kgo.Record{Topic: "orders", Value: []byte("x"), Timestamp: time.Now().Add(-2*time.Hour - time.Minute)}
		if err := client.ProduceSync(t.Context(), old).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	const hostile = `<script>alert("1")</script>/../?a=b&c#d`
	for name, offset := range map[string]int64{hostile: 1, "done": 3, "..": 0} {
		if err := admin.CommitAllOffsets(t.Context(), name, kadm.OffsetsFromRecords(kgo.Record{Topic: "orders", Offset: offset - 1, LeaderEpoch: -1})); err != nil {
			t.Fatal(err)
		}
	}
	page := b.get(http.StatusOK, "/groups")
	shows(t, page, "&lt;script&gt;alert(&#34;1&#34;)", "2 h 1 min")
	_, address, _ := strings.Cut(page, `<a href="/group?name=%3c`)
	address, _, _ = strings.Cut(address, `"`)
	if name, err := url.QueryUnescape("%3c" + address); name != hostile {
		t.Errorf("the page leads to group %q, %v", name, err)
	}
	if strings.Contains(page, "<script>alert") {
		t.Error("the name of a group is part of the page's code")
	}
	shows(t, b.get(http.StatusOK, "/group?name="+url.QueryEscape(hostile)), "<dt>Lag (records)</dt><dd>2</dd>", "2 h 1 min", `"/topic?name=orders"`)
	shows(t, b.get(http.StatusOK, "/group?name=done"), "<dt>Lag (records)</dt><dd>0</dd>", "<dt>Lag (time)</dt><dd>0 s</dd>")
	shows(t, b.get(http.StatusOK, "/group?name=.."), "<dt>Lag (records)</dt><dd>3</dd>")
	shows(t, b.get(http.StatusOK, "/group?name=.."), `<span class="warn">2 h 1 min`, "partition=0&amp;from=0&amp;order=old")
	b.get(http.StatusNotFound, "/group?name=nobody")
	shows(t, b.get(http.StatusOK, "/"), "2 groups have a lag of more than 5 min.")
}

// Partitions without a committed offset are reported wherever lag is shown. Their records count as lag
// if a consumer holds them.
func TestUncommittedPartitions(t *testing.T) {
	b := open(t, "num.partitions", "3")
	b.produce(&kgo.Record{Topic: "clicks"}, &kgo.Record{Topic: "clicks"}, &kgo.Record{Topic: "orders"}, &kgo.Record{Topic: "unread"})
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 1, 0, -1)
	if err := b.admin().CommitAllOffsets(t.Context(), "billing", offsets); err != nil {
		t.Fatal(err)
	}
	member, err := kgo.NewClient(kgo.SeedBrokers(b.address), kgo.ConsumerGroup("never"), kgo.ConsumeTopics("clicks"), kgo.DisableAutoCommit())
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	if err := member.PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	const some, none = "<small>2 partitions without a committed offset</small>", "2 <small>no committed offsets</small>"
	b.await("/groups", some, none)
	b.await("/topic?name=orders", `href="/group?name=billing"`, some, "<dt>Groups</dt><dd>1</dd>")
	b.await("/topic?name=clicks", `href="/group?name=never"`, none, "<dt>Records</dt><dd>2</dd>")
	b.await("/topic?name=unread", "No group consumes this topic.")
	b.await("/topics?q=clicks", "<td class=\"number\">2</td>", `#groups">1<`, ">0/s<")
	shows(t, b.get(http.StatusOK, "/group?name=billing"), some)
	shows(t, b.get(http.StatusOK, "/group?name=never"), none, "never committed")
}

// The coordinator refuses to describe a consumer group if the user may not describe one of its topics.
func TestDeniedAssignment(t *testing.T) {
	b := open(t, testkit.OpenACLs...)
	b.produce(&kgo.Record{Topic: "secret"}, &kgo.Record{Topic: "open"})
	if err := b.admin().CommitAllOffsets(t.Context(), "g", kadm.OffsetsFromRecords(kgo.Record{Topic: "open"})); err != nil {
		t.Fatal(err)
	}
	member, err := kgo.NewClient(kgo.SeedBrokers(b.address), kgo.ServerSideBalancer(), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("secret"),
		kgo.DisableAutoCommit())
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	if err := member.PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	acl := kadm.NewACLs().Allow("User:ann").Topics("secret").Operations(kadm.OpDescribe).ResourcePatternType(kadm.ACLPatternLiteral)
	if _, err := b.admin().CreateACLs(t.Context(), acl); err != nil {
		t.Fatal(err)
	}
	b.await("/groups", "<small>assignment unknown</small>")
	b.await("/topic?name=open", "<small>assignment unknown</small>")
}

func TestAnOpenTransactionIsShownWhereItBlocks(t *testing.T) {
	t.Parallel() // it waits for stuckAfter
	b := open(t)
	b.kserver("topic create t other --partitions=1")
	b.kserver("group reset-offsets blocked --topic=t --to-earliest --execute")
	b.kserver("group reset-offsets free --topic=other --to-earliest --execute")
	b.transact("pay")
	b.kserver("group reset-offsets jumped --topic=t --to-latest --execute")
	b.produce(&kgo.Record{Topic: "t"})
	const partition = `<a href="/topic?name=t">t</a>/0`
	shows(t, b.get(http.StatusOK, "/transactions"), "Open for", "</td><td>"+partition)
	b.await("/group?name=blocked", `<a href="/transactions?q=pay">pay</a> has been open for`, " in "+partition)
	lacks(t, b.get(http.StatusOK, "/group?name=free"), "has been open")
	overview := b.await("/", `Transaction &#34;pay&#34; has been open for`, `blocks the group &#34;blocked&#34; and 1 other until`,
		`href="/transactions?q=pay"`)
	lacks(t, overview, "No problems found", "&#34;free&#34;")
}

// The consumer commits the same offset again and again.
func TestAStuckGroupIsMarkedAtTheFirstLook(t *testing.T) {
	b := open(t)
	b.kserver("topic create t --partitions=1")
	old := time.Now().Add(-time.Hour)
	b.produce(&kgo.Record{Topic: "t", Timestamp: old}, &kgo.Record{Topic: "t", Timestamp: old})
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.OffsetCommit.Int16(), 1) // the only one in which a client gives the time
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.address), kgo.MaxVersions(versions))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	commit := func(offset int64, ago time.Duration) {
		partitions := []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, Timestamp: time.Now().Add(-ago).UnixMilli()}}
		topic := kmsg.OffsetCommitRequestTopic{Topic: "t", Partitions: partitions}
		req := &kmsg.OffsetCommitRequest{Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{topic}}
		if _, err := req.RequestWith(t.Context(), cl); err != nil {
			t.Fatal(err)
		}
	}
	commit(0, 20*time.Minute)
	commit(0, 0)
	shows(t, b.get(http.StatusOK, "/group?name=g"), "stuck for 2")
	commit(1, 0)
	lacks(t, b.get(http.StatusOK, "/group?name=g"), "stuck for 2")
}
