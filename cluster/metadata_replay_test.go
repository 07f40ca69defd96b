//go:build e2e

package cluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cluster/adopt/adopttest"
	"kserver/cluster/metadata"
)

// contradictingLog has the directories of three nodes of release 41a1711 that exit at every start: their
// metadata log deletes topics of a request that was too large to be written. TestMakeContradictingLog makes it.
const contradictingLog = "testdata/contradicting-41a1711.tar.gz"

// TestContradictingLog starts those nodes. They agree on the metadata, have all acknowledged changes,
// and accept new ones.
func TestContradictingLog(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	if err := adopttest.Unpack(contradictingLog, root); err != nil {
		t.Fatal(err)
	}
	// With a different listener name, no node connects to the ports in the stored registrations.
	nodes := startNodes(t, 3, "log.dirs", filepath.Join(root, "%d"), "listeners", "NEW://127.0.0.1:0",
		"inter.broker.listener.name", "NEW", "listener.security.protocol.map", "NEW:PLAINTEXT,CONTROLLER:PLAINTEXT")
	createOnNodes(t, nodes, client(t, nodes[0]), "large-7", 1, 3, nil)
	waitFor(t, "the same metadata on all nodes", func() bool {
		return len(metadata.Changes(nodes[0].image(), nodes[1].image()))+len(metadata.Changes(nodes[0].image(), nodes[2].image())) == 0
	})
	if n := nodes[0].image().TopicCount(); n != 2 {
		t.Errorf("%d topics, want kept and large-7", n)
	}
	consume(t, nodes[1], "kept", 1)
}

// TestMakeContradictingLog makes the archive: MAKE_CONTRADICTING names the executable of release 41a1711.
func TestMakeContradictingLog(t *testing.T) {
	binary := os.Getenv("MAKE_CONTRADICTING")
	if binary == "" {
		t.Skip("MAKE_CONTRADICTING=BINARY makes " + contradictingLog)
	}
	root, addresses := t.TempDir(), freeAddresses(t, 6)
	voters := fmt.Sprintf("1@%s,2@%s,3@%s", addresses[3], addresses[4], addresses[5])
	// start runs the nodes until all have exited by themselves, or for the limit.
	start := func(limit time.Duration) context.Context {
		running, exited := context.WithTimeout(t.Context(), limit)
		var nodes sync.WaitGroup
		for i := range 3 {
			id := fmt.Sprint(i + 1)
			cmd := exec.CommandContext(running, binary, "--listeners", "PLAINTEXT://"+addresses[i], "--log.dirs", filepath.Join(root, id),
				"--override", "node.id="+id, "--override", "controller.quorum.voters="+voters)
			cmd.Stderr = t.Output()
			nodes.Go(func() { t.Logf("node %s: %v", id, cmd.Run()) })
		}
		t.Cleanup(nodes.Wait)
		all, done := context.WithCancel(t.Context())
		go func() { nodes.Wait(); exited(); done() }()
		return all
	}
	running := start(time.Minute)
	cl := clientOf(t, addresses[0])
	admin := kadm.NewClient(cl)
	waitFor(t, "a topic on three nodes", func() bool { _, err := admin.CreateTopic(running, 1, 3, nil, "kept"); return err == nil })
	if err := cl.ProduceSync(running, &kgo.Record{Topic: "kept", Value: []byte("0")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	var names []string
	for i := range 300 {
		names = append(names, fmt.Sprint("large-", i))
	}
	setting := map[string]*string{"leader.replication.throttled.replicas": new(strings.Repeat("0:1,", 7500) + "0:1")}
	var clients sync.WaitGroup
	for _, name := range names[:4] {
		other := kadm.NewClient(clientOf(t, addresses[0]))
		clients.Go(func() {
			for running.Err() == nil {
				_, _ = other.DeleteTopics(running, name) // succeeds only in the controller's draft
			}
		})
	}
	for running.Err() == nil {
		_, _ = admin.CreateTopics(running, 1, 3, setting, names...) // never succeeds
	}
	clients.Wait()
	<-start(10 * time.Second).Done() // an operator tries again
	if out, err := exec.Command("tar", "-C", root, "--exclude=.lock", "-czf", contradictingLog, "1", "2", "3").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// TestBatchLargerThanARequest checks that a small request, whose records exceed socket.request.max.bytes, reaches all
// controllers and a broker-only node.
func TestBatchLargerThanARequest(t *testing.T) {
	t.Parallel()
	small := []string{"socket.request.max.bytes", "65536", "replica.fetch.response.max.bytes", "65536"}
	nodes := startNodes(t, 3, small...)
	broker, _ := startNode(t, 4, append(small, "process.roles", "broker", "controller.quorum.bootstrap.servers", nodes[0].controllerAddress())...)
	var entries []kadm.AlterClientQuotaEntry
	for _, letter := range []string{"a", "b"} { // each of the records repeats the name
		entry := kadm.AlterClientQuotaEntry{Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new(strings.Repeat(letter, 30_000))}}}
		for _, key := range []string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"} {
			entry.Ops = append(entry.Ops, kadm.AlterClientQuotaOp{Key: key, Value: 1000})
		}
		entries = append(entries, entry)
	}
	if r, err := kadm.NewClient(client(t, nodes[0])).AlterClientQuotas(testContext(t), entries); err != nil || r[0].Err != nil {
		t.Fatal(r, err)
	}
	awaitMetadata(t, append(nodes, broker))
}
