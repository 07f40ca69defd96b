//go:build e2e

package cluster

import (
	"testing"

	"kserver/engine"
	"kserver/protocol"
)

// Requests that waited for a hung move would take all workers, and so stop the clients of the other disks.
func TestHungMoveBlocksNoRequests(t *testing.T) {
	t.Parallel()
	disk, nodes, cl := startWithFreezable(t)
	b := nodes[0]
	createIn(t, nodes, cl, "/b", "moving", 1)
	createIn(t, nodes, cl, "/a", "other", 1)
	writeVia(t, b, "moving")
	gate := &moveGate{reached: make(chan struct{}), open: make(chan struct{})}
	b.logs.SetMoveListener(gate)
	if err := b.replicas.MoveToDir(engine.TopicPartition{Topic: "moving"}, "/a"); err != nil {
		t.Fatal(err)
	}
	<-gate.reached
	thaw := disk.freeze()
	defer thaw()
	close(gate.open)

	listed, refused := make(chan int, 1), make(chan *protocol.Error, 1)
	go func() { listed <- len(b.logs.Futures()) }()
	go func() { refused <- b.replicas.MoveToDir(engine.TopicPartition{Topic: "other"}, "/c") }()
	waitFor(t, "both responses", func() bool { return len(listed)+len(refused) == 2 })
	if n, err := <-listed, <-refused; n != 1 || err == nil || err.Code != protocol.KafkaStorageError {
		t.Errorf("%d moves are listed, and another gets %v", n, err)
	}
	thaw()
	waitFor(t, "the end of the move", func() bool { return b.logs.MoveStats().Completed == 1 })
}

// moveGate holds a move before its last step, until open is closed.
type moveGate struct{ reached, open chan struct{} }

func (g *moveGate) MoveEnded(*engine.Log) {}

func (g *moveGate) MayMove(*engine.Log) bool {
	select {
	case g.reached <- struct{}{}:
		<-g.open
	case <-g.open:
	}
	return true
}
