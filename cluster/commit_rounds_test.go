//go:build e2e

package cluster

import "testing"

// The partitions of a produce request share one commit round.
func TestProduceTakesOneCommitRound(t *testing.T) {
	const partitions, requests = 40, 20
	b := startBroker(t, "epoll", t.TempDir())
	defer stopBroker(t, b)
	createTopic(t, client(t, b), "t", partitions, nil)
	topic, failed := b.replicas.Topic("t")
	if failed != nil {
		t.Fatal(failed)
	}
	c, request, buf := openPipe(t, b), encodeRaw(produceAll("t", topic.ID, partitions), 13, 1), make([]byte, 4096)
	c.talk(request, 1, buf) // loads the logs
	before := b.logs.PartitionDirs()[0].Commits.Rounds
	for range requests {
		c.talk(request, 1, buf)
	}
	// A round is counted after its acknowledgements, and one that has just ended may begin the next early.
	if n := b.logs.PartitionDirs()[0].Commits.Rounds - before; n < requests-1 || n > requests*5/4 {
		t.Errorf("%d commit rounds for %d requests", n, requests)
	}
}
