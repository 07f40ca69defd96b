//go:build e2e

package cluster

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/txn"
	"kserver/protocol"
)

// Brokers that have only ClusterAction see no transactional id in each other's ListTransactions
// responses. They still abort a hanging transaction, but not one that a coordinator knows.
func TestHangingSearchWithClusterActionOnly(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 2, "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found", "true", "transaction.state.log.num.partitions", "1",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms", "50")
	admin := client(t, nodes[0])
	createOnNodes(t, nodes, admin, "t", 2, 1, nil)
	cl := client(t, nodes[0], kgo.TransactionalID("id"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	for p := range int32(2) {
		if err := cl.ProduceSync(testContext(t), &kgo.Record{Topic: "t", Partition: p, Value: []byte("known")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	awaitMetadata(t, nodes)
	coordinator := nodes[0].topic(t, txn.TopicName).Partitions[0].Leader
	other := nodes[2-coordinator]
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: "hangs", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{other.cfg.Broker.NodeID}}},
	}}
	if resp, err := create.RequestWith(testContext(t), admin); err != nil || resp.Topics[0].ErrorCode != 0 {
		t.Fatal(resp, err)
	}
	// From here on, only a user that does not exist may describe transactional ids.
	acls := kadm.NewACLs().TransactionalIDs("*").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:nobody").Operations(kadm.OpDescribe)
	if r, err := kadm.NewClient(admin).CreateACLs(testContext(t), acls); err != nil || r[0].Err != nil {
		t.Fatal(r, err)
	}
	awaitMetadata(t, nodes)

	appendTxn(t, other, "hangs", 1<<40, 0, false, "hangs")
	waitFor(t, "the abort of the hanging transaction", func() bool {
		p, _ := other.replicas.Partition("hangs", 0)
		return len(p.Log().OpenTxns()) == 0
	})
	open := other.replicas.OpenTxns()
	if len(open) != 1 || open[0].Partition.Topic != "t" {
		t.Errorf("open after the search: %v, want the transaction on t", open)
	}
}

// The report to an inquiry bypasses the ACLs of transactional ids and topics, so it needs ClusterAction.
func TestInquiryNeedsClusterAction(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir(), "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
	defer stopBroker(t, b)
	c := dialRaw(t, b)
	defer c.Close()
	resp := kmsg.NewPtrListTransactionsResponse()
	c.send(1, txn.NewInquiry(nil))
	c.receive(1, resp)
	if _, ok := txn.ReportOf(resp); ok || protocol.ErrorCode(resp.ErrorCode) != protocol.ClusterAuthorizationFailed {
		t.Errorf("an inquiry without ClusterAction gets %+v", resp)
	}
}
