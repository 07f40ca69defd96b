//go:build e2e

package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cluster/coordinator/txn"
	"kserver/protocol"
)

// Transactions across three brokers stay atomic when their coordinator's broker goes down, and none stays open.
func TestTransactionsSurviveTheirCoordinator(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3)
	addresses := kgo.SeedBrokers(nodes[0].address(), nodes[1].address(), nodes[2].address())
	cl := client(t, nodes[0], addresses, kgo.TransactionalID("id"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.RetryTimeout(20*time.Second))
	createOnNodes(t, nodes, client(t, nodes[0], addresses), "t", 6, 3, minInSync(2))
	var want []string
	send := func(i int) {
		commit := i%4 != 3
		var values []string
		for j := range 6 {
			values = append(values, fmt.Sprintf("%d.%d", i, j))
		}
		transact(t, cl, "t", kgo.TransactionEndTry(commit), values...)
		if commit {
			want = append(want, values...)
		}
	}
	for i := range 10 {
		send(i)
	}
	state, _ := nodes[0].image().Topic(txn.TopicName)
	coordinator := state.Partitions[protocol.CoordinatorPartition("id", int32(len(state.Partitions)))].Leader
	if err := nodes[coordinator-1].Close(); err != nil {
		t.Fatal(err)
	}
	nodes[coordinator-1] = nil
	for i := 10; i < 20; i++ {
		send(i)
	}
	left := nodes[slices.IndexFunc(nodes, func(b *Broker) bool { return b != nil })]
	got := committedValues(t, left, "t", len(want))
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("committed: %q, want %q", got, want)
	}
}
