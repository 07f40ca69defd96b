package testkit

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"
)

// Node is a node in the test's process, such as a cluster.Broker.
type Node interface {
	Start() error
	Stop(context.Context) error
	Listening() []string
}

// Serve starts a node, and returns the address of its first listener. The node runs until stop is called or the test ends.
func Serve(t testing.TB, n Node) (address string, stop func()) {
	t.Helper()
	stop = sync.OnceFunc(func() { Stop(t, n) })
	t.Cleanup(stop)
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	_, address, _ = strings.Cut(n.Listening()[0], "://")
	return address, stop
}

// Stop stops a node, which must succeed within ten seconds.
func Stop(t testing.TB, n Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := n.Stop(ctx); err != nil {
		t.Errorf("Stop: %v", err)
	}
}
