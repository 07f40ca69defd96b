package txnrouter

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/coordinatortest"
	"kserver/cluster/coordinator/txn"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/engine"
	"kserver/protocol"
)

// imageWith makes an image in which broker 2 leads the only partition of each topic, in epoch 5.
func imageWith(t *testing.T, topics ...string) func() *metadata.MetadataImage {
	d := metadata.NewDelta(metadata.NewImage(""))
	for i, name := range topics {
		id := metadata.UUID{1, byte(i)}
		p := metadata.Partition{Leader: 2, LeaderEpoch: 5, Replicas: []int32{2}, ISR: []int32{2}}
		records := []metadata.Record{&metadata.TopicRecord{Name: name, ID: id}, &metadata.PartitionRecord{TopicID: id, Partition: p}}
		if err := d.ApplyAll(records); err != nil {
			t.Fatal(err)
		}
	}
	image := d.Image()
	return func() *metadata.MetadataImage { return image }
}

// lister is a broker that answers ListTransactions; nil stands for no response.
type lister func(*kmsg.ListTransactionsRequest) *kmsg.ListTransactionsResponse

func (f lister) Send(_ peer.Node, _ string, req kmsg.Request, _ time.Duration, done func(kmsg.Response, error)) {
	if resp := f(req.(*kmsg.ListTransactionsRequest)); resp != nil {
		done(resp, nil)
		return
	}
	done(nil, peer.ErrTimeout)
}

func (lister) Close() {}

// withoutReport answers as Apache Kafka does: producer 7 is listed in each of the states.
func withoutReport(states ...string) lister {
	return func(*kmsg.ListTransactionsRequest) *kmsg.ListTransactionsResponse {
		resp := kmsg.NewPtrListTransactionsResponse()
		for _, state := range states {
			resp.TransactionStates = append(resp.TransactionStates,
				kmsg.ListTransactionsResponseTransactionState{TransactionalID: "x", ProducerID: 7, TransactionState: state})
		}
		return resp
	}
}

// withReport answers from a coordinator without transactions, whose partition was loaded in an epoch.
func withReport(t *testing.T, epoch int32, unreadable error) lister {
	return func(req *kmsg.ListTransactionsRequest) (resp *kmsg.ListTransactionsResponse) {
		storage, clock := coordinatortest.NewStorage(), coordinatortest.NewTime()
		storage.Unreadable(unreadable)
		c, err := txn.New(txn.Config{Partitions: 1, Storage: storage, Cluster: &Router{}, Timer: clock, Clock: clock})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.Load(0, epoch)
		synctest.Wait()
		c.ListTransactions(req, func(r *kmsg.ListTransactionsResponse) { resp = r })
		return resp
	}
}

func TestHangingNeedsProof(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			why         string
			coordinator lister
			hangs       bool
		}{
			{"no response", func(*kmsg.ListTransactionsRequest) *kmsg.ListTransactionsResponse { return nil }, false},
			{"not listed, perhaps because of ACLs", withoutReport(), false},
			{"listed as ongoing", withoutReport("Ongoing"), false},
			{"listed as committing", withoutReport("PrepareCommit"), false},
			{"listed twice", withoutReport("Ongoing", "Empty"), false},
			{"listed without a transaction", withoutReport("CompleteAbort"), true},
			{"not in a complete report", withReport(t, 5, nil), true},
			{"not in the report of an earlier coordinator", withReport(t, 4, nil), false},
			{"not in the report of a coordinator that could not load", withReport(t, 5, protocol.ErrMalformed), false},
		} {
			rt := &Router{
				NodeID: 1, Image: imageWith(t), Latest: imageWith(t, txn.TopicName), Peers: c.coordinator,
				Nodes: func(id int32) (peer.Node, bool) { return peer.Node{ID: id}, true },
			}
			var q *inquiry
			rt.inquire([]int64{7}, func(answered *inquiry) { q = answered })
			if got := q.hangs(txn.OpenPartition{ProducerID: 7, Partition: engine.TopicPartition{Topic: "t"}}); got != c.hangs {
				t.Errorf("%s: hangs is %v", c.why, got)
			}
		}
	})
}

// A coordinator loads while its broker still publishes the image. It must not take the partitions of that image for
// deleted, which would complete their transactions without markers.
func TestUnpublishedPartitionExists(t *testing.T) {
	rt := &Router{Image: imageWith(t), Latest: imageWith(t, "t")}
	if leader, exists := rt.Leader(engine.TopicPartition{Topic: "t"}); !exists || leader != metadata.NoLeader {
		t.Errorf("leader %d, exists %v; want a partition without a leader", leader, exists)
	}
	if _, exists := rt.Leader(engine.TopicPartition{Topic: "deleted"}); exists {
		t.Error("a deleted partition exists")
	}
}
