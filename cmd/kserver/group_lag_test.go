//go:build e2e

package main

import (
	"encoding/json"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/internal/testkit"
	"kserver/internal/testkit/testport"
)

// lagging is a broker with a topic t, on which the commands and the metrics must agree.
type lagging struct {
	user
	address, metrics string
	adm              *kadm.Client
}

func startLagging(t *testing.T, settings ...configs.Setting) *lagging {
	l := &lagging{metrics: "http://" + testport.Address(t)}
	own := testkit.Pairs(configs.FlagSetting, []string{"metrics.listeners", l.metrics, "offsets.topic.num.partitions", "1"})
	l.address = startBroker(t, append(own, settings...)...)
	l.user = user{t, []string{cli.EnvBootstrap + "=" + l.address}}
	l.run(exitOK, words("topic create t --partitions 1")...)
	l.adm = kadm.NewClient(l.connect())
	return l
}

func (l *lagging) connect(opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(l.address))...)
	l.must(err)
	l.t.Cleanup(cl.Close)
	return cl
}

func (l *lagging) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// produce writes n records of an age.
func (l *lagging) produce(cl *kgo.Client, n int, age time.Duration) {
	for range n {
		l.must(cl.ProduceSync(l.t.Context(), &kgo.Record{Topic: "t", Timestamp: time.Now().Add(-age)}).FirstErr())
	}
}

func (l *lagging) commit(group string, offset int64) {
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, offset, -1)
	l.must(l.adm.CommitAllOffsets(l.t.Context(), group, offsets))
}

// exports waits for a scrape that has a text.
func (l *lagging) exports(want string) {
	l.t.Helper()
	poll := testkit.Poll{Timeout: 20 * time.Second, Interval: 50 * time.Millisecond}
	poll.WaitFor(l.t, "a scrape with "+want, func() bool {
		resp, err := http.Get(l.metrics + "/metrics")
		l.must(err)
		body, err := io.ReadAll(resp.Body)
		l.must(err)
		l.must(resp.Body.Close())
		return strings.Contains(string(body), want)
	})
}

func TestLagBeforeTheFirstCommit(t *testing.T) {
	t.Parallel()
	l := startLagging(t)
	l.produce(l.connect(), 7, time.Hour)
	for group, balancer := range map[string]kgo.Opt{"classic": kgo.Balancers(kgo.RangeBalancer()), "consumer": kgo.ServerSideBalancer()} {
		member := l.connect(balancer, kgo.ConsumerGroup(group), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		l.must(member.PollRecords(t.Context(), 1).Err())
		l.says("type         "+group, "group", "describe", group)
		l.says("lag          7\nbehind       -\nnote         7 in partitions without a committed offset\n", "group", "describe", group)
		l.exports(`kserver_group_lag_records{group="` + group + `",topic="t"} 7`)
		l.exports(`kserver_group_uncommitted_records{group="` + group + `",topic="t"} 7`)
	}
	if out, _ := l.run(exitOK, words("group list --lag -o json")...); strings.Count(out, `"lag": 7`) != 2 {
		t.Error(out)
	}
}

func TestEmptyGroupShowsPartitionsWithoutACommit(t *testing.T) {
	t.Parallel()
	l := startLagging(t)
	l.produce(l.connect(), 7, time.Hour)
	_, err := l.adm.UpdatePartitions(t.Context(), 2, "t")
	l.must(err)
	var offsets kadm.Offsets
	offsets.AddOffset("t", 1, 0, -1)
	l.must(l.adm.CommitAllOffsets(t.Context(), "g", offsets))
	l.says("note         7 in partitions without a committed offset\n", "group", "describe", "g")
	l.says(`"committed": null`, words("group describe g -o json")...)
	l.says("7 in partitions without a committed offset\n", "group", "list", "--lag")
}

var openACLs = testkit.Pairs(configs.FlagSetting, testkit.OpenACLs)

// A classic group's assignment names its topics even to a user who may not describe them.
func TestDeniedTopicLeavesTheLagOfOtherGroups(t *testing.T) {
	t.Parallel()
	l := startLagging(t, openACLs...)
	l.produce(l.connect(), 7, time.Hour)
	_, err := l.adm.UpdatePartitions(t.Context(), 2, "t")
	l.must(err)
	var offsets kadm.Offsets
	offsets.AddOffset("t", 1, 0, -1)
	l.must(l.adm.CommitAllOffsets(t.Context(), "g", offsets))

	l.run(exitOK, words("topic create secret --partitions 1")...)
	l.run(exitOK, words("produce secret --value x")...)
	member := l.connect(kgo.ConsumerGroup("other"), kgo.ConsumeTopics("secret"), kgo.DisableAutoCommit())
	l.must(member.PollRecords(t.Context(), 1).Err())
	l.run(exitOK, words("acl add --user ann describe --topic secret")...)

	stdout, stderr := l.run(exitOK, words("group list --lag -o json")...)
	type line struct {
		Name, Note string
		Lag        *int64
		Unknown    int `json:"unknown_partitions"`
	}
	var got []line
	l.must(json.Unmarshal([]byte(stdout), &got))
	want := []line{
		{Name: "g", Lag: new(int64(0)), Note: "7 in partitions without a committed offset"},
		{Name: "other", Unknown: 1, Note: "unknown in 1 partition"},
	}
	if !reflect.DeepEqual(got, want) {
		t.Error(stdout)
	}
	if !strings.Contains(stderr, "the lag is incomplete: topic secret") {
		t.Error(stderr)
	}
	l.contains(exitFailed, "group describe other -o json", "no access to topic secret")
}

// The coordinator refuses to describe a consumer group if the user may not describe one of its topics.
func TestDeniedAssignmentIsReported(t *testing.T) {
	t.Parallel()
	l := startLagging(t, openACLs...)
	l.produce(l.connect(), 1, time.Hour)
	member := l.connect(kgo.ServerSideBalancer(), kgo.ConsumerGroup("g\n\x1b[2J"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
	l.must(member.PollRecords(t.Context(), 1).Err())
	l.run(exitOK, words("acl add --user ann describe --topic t")...)
	l.says(`the lag is incomplete: assignment of group "g\n\x1b[2J": TOPIC_AUTHORIZATION_FAILED`, "group", "list", "--lag")
	l.contains(exitOK, "group list --lag -o json", `"note": "assignment unknown"`, `"unknown_assignment": true`)
}

func TestRecordsExpiredUnread(t *testing.T) {
	t.Parallel()
	l := startLagging(t)
	l.produce(l.connect(), 7, time.Hour)
	l.commit("g", 1)
	l.commit("marker", 4)
	var to kadm.Offsets
	to.AddOffset("t", 0, 5, -1)
	_, err := l.adm.DeleteRecords(t.Context(), to)
	l.must(err)
	l.says("4 expired unread", "group", "list", "--lag")
	l.exports(`kserver_group_expired_records{group="g",topic="t"} 4`)
	l.exports(`kserver_group_expired_records{group="marker",topic="t"} 0`)
	l.exports("kserver_request_fetches_expired_total 0")
	overtaken := l.connect(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"))
	l.must(overtaken.PollRecords(t.Context(), 1).Err())
	l.exports("kserver_request_fetches_expired_total 1")
}

// Aborted records have no age. Later records of the same producer do, also in an open transaction.
func TestLagBehindAnAbortedTransaction(t *testing.T) {
	t.Parallel()
	l := startLagging(t)
	l.commit("g", 0)
	txn := l.connect(kgo.TransactionalID("x"))
	for range 2 {
		l.must(txn.BeginTransaction())
		l.produce(txn, 3, 10*time.Hour)
		l.exports(`kserver_group_lag_seconds{group="g",topic="t"} 36`) // the age of an open transaction must not stay cached
		l.must(txn.EndTransaction(t.Context(), kgo.TryAbort))
	}
	l.exports(`kserver_group_lag_records{group="g",topic="t"} 8`)
	l.exports(`kserver_group_lag_seconds{group="g",topic="t"} 0` + "\n")
	l.says("behind       0s\n", "group", "describe", "g")

	l.must(txn.BeginTransaction())
	l.produce(txn, 1, 2*time.Hour)
	l.exports(`kserver_group_lag_seconds{group="g",topic="t"} 7`)
	l.says("behind       2h", "group", "describe", "g")
	l.must(txn.EndTransaction(t.Context(), kgo.TryCommit))
	l.exports(`kserver_group_lag_records{group="g",topic="t"} 10`)
	l.says("behind       2h", "group", "describe", "g")
}

func TestOffsetPastTheEndIsNamed(t *testing.T) {
	t.Parallel()
	l := startLagging(t)
	l.produce(l.connect(), 10, 0)
	l.commit("app", 100)
	l.contains(exitOK, "group describe app", "committed past the end in 1 partition")
	l.contains(exitOK, "group list --lag", "committed past the end in 1 partition")
}
