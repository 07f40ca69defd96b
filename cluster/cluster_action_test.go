//go:build e2e

package cluster

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/internal/testkit"
)

// A broker with nothing but ClusterAction creates the topics that it needs. The same permission lets no
// client create a topic.
func TestBrokerWithClusterActionCreatesTopics(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", []string{"controller", "broker"}, append(testkit.OpenACLs, "offsets.topic.num.partitions", "1")...)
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
	c.nodes[1].control.EnsureTopic("__consumer_offsets", func(err error) { created <- err })
	if err := <-created; err != nil {
		t.Errorf("the broker: %v", err)
	}
	if _, err := admin.CreateTopic(testContext(t), 1, 1, nil, "t"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a client: %v", err)
	}
}
