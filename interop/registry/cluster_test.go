package registry

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/interop/broker"
)

// testTimeout is far above what a test needs, so that a loaded machine fails none.
const testTimeout = 5 * time.Minute

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	return ctx
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// startNodes starts nodes that serve the registry. It shows their logs if the test fails.
func startNodes(t *testing.T, size int, spec broker.Spec) []*broker.Broker {
	spec.Kind, spec.Binary, spec.Dir, spec.Registry = broker.Kserver, os.Getenv("KSERVER_BINARY"), t.TempDir(), true
	if spec.Binary == "" {
		t.Skip("KSERVER_BINARY is not set")
	}
	if size > 1 {
		spec.Settings["offsets.topic.replication.factor"], spec.Settings["min.insync.replicas"] = "3", "2"
	}
	nodes, err := broker.StartCluster(testContext(t), spec, size)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := broker.KillAll(nodes); err != nil {
			t.Error(err)
		}
		for _, node := range nodes {
			if log, _ := node.Output(); t.Failed() {
				t.Logf("the end of the log of node %d:\n%s", node.ID(), log[max(0, len(log)-2000):])
			}
		}
	})
	return nodes
}

func newClient(t *testing.T, nodes []*broker.Broker, opts ...kgo.Opt) *kgo.Client {
	var seeds []string
	for _, node := range nodes {
		seeds = append(seeds, node.Addr())
	}
	client := must(kgo.NewClient(append(opts, kgo.SeedBrokers(seeds...))...))
	t.Cleanup(client.Close)
	return client
}

// eventually calls f until it succeeds.
func eventually(t *testing.T, what string, f func() error) {
	t.Helper()
	for ctx := testContext(t); ; time.Sleep(20 * time.Millisecond) {
		if err := f(); err == nil {
			return
		} else if ctx.Err() != nil {
			t.Fatalf("waiting for %s: %v", what, err)
		}
	}
}
