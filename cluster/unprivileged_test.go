package cluster

import (
	"errors"
	"runtime"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/handlers"
	"kserver/protocol"
)

// A broker with nothing but ClusterAction creates the topics that it needs. The same permission lets no
// client create a topic.
func TestBrokerWithClusterActionCreatesTopics(t *testing.T) {
	c := newRestartable(t, "PLAINTEXT", []string{"controller", "broker"}, append(openACLs, "offsets.topic.num.partitions", "1")...)
	c.start(1, 2)
	cl := client(t, c.nodes[1])
	admin := kadm.NewClient(cl)
	closed := kadm.NewACLs().Allow("User:other").AllowHosts("*").Topics("*").Operations(kadm.OpRead)
	if _, err := admin.CreateACLs(testContext(t), closed.ResourcePatternType(kadm.ACLPatternLiteral)); err != nil {
		t.Fatal(err)
	}
	allowOnCluster(t, admin, []kadm.ACLOperation{kadm.OpClusterAction}, "User:ANONYMOUS")
	awaitMetadata(t, c.nodes)
	created := make(chan error, 1)
	c.nodes[1].ensureTopic("__consumer_offsets", func(err error) { created <- err })
	if err := <-created; err != nil {
		t.Errorf("the broker: %v", err)
	}
	if _, err := admin.CreateTopic(testContext(t), 1, 1, nil, "t"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a client: %v", err)
	}
}

// ListTransactions needs no permission, and a few bytes of a pattern can stand for a large program.
func TestCostlyPatternsAreRefused(t *testing.T) {
	c := newRestartable(t, "PLAINTEXT", []string{"broker,controller"})
	c.start(1)
	for _, pattern := range []string{strings.Repeat("a{1000}", 2000), "(" + strings.Repeat("a?", 1500) + "){1000}"} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		answer := make(chan kmsg.Response, 1)
		req := &kmsg.ListTransactionsRequest{Version: 2, TransactionalIDPattern: &pattern}
		c.nodes[0].Requests().Serve(req, &handlers.Client{From: handlers.Clients}, func(resp kmsg.Response) { answer <- resp })
		code := protocol.ErrorCode((<-answer).(*kmsg.ListTransactionsResponse).ErrorCode)
		runtime.ReadMemStats(&after)
		if mb := (after.TotalAlloc - before.TotalAlloc) >> 20; code != protocol.InvalidRegularExpression || mb > 100 {
			t.Errorf("a pattern of %d bytes: %v after %d MiB", len(pattern), code, mb)
		}
	}
}
