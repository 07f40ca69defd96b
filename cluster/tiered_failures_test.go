package cluster

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A single node keeps its leader epochs over a restart, so the epoch does not show that a replica was replaced.
func TestReplacedOnlyReplicaContinuesFromStore(t *testing.T) {
	t.Parallel()
	const remote = 20
	c := newRestartable(t, "PLAINTEXT", []string{"broker,controller"}, remoteSettings(t.TempDir())...)
	c.start(1)
	cl := client(t, c.nodes[0], kgo.RecordPartitioner(kgo.ManualPartitioner()))
	createOnNodes(t, c.nodes, cl, "t", 1, 1, remoteTopic())
	produceNumbered(t, cl, "t", 0, remote)
	awaitRemote(t, c.nodes[0], "t", 0)
	c.stop(1)
	dir := filepath.Join(c.config(1).Broker.Storage.Dirs[0], "t-0")
	if err := os.Rename(dir, dir+"-delete"); err != nil {
		t.Fatal(err)
	}
	c.start(1)
	r, err := client(t, c.nodes[0]).ProduceSync(testContext(t), &kgo.Record{Topic: "t"}).First()
	if err != nil || r.Offset != remote {
		t.Fatalf("the next record has offset %d, want %d: %v", r.Offset, remote, err)
	}
	consume(t, c.nodes[0], "t", remote+1)
}
