//go:build e2e

package cluster

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"kserver/engine/vfs"
	"kserver/internal/testkit"
)

// onDisk returns the settings for log directories on a simulated disk, followed by more.
func onDisk(dirs string, more ...string) []string {
	return append([]string{"io.backend", "epoll", "log.dirs", dirs}, more...)
}

// serveOn is start with log directories on fs.
func serveOn(t *testing.T, fs vfs.FS, dirs string, settings ...string) *Broker {
	t.Helper()
	return start(t, Config{FS: fs}, onDisk(dirs, settings...)...)
}

// newOn is serveOn for a node that may refuse its directories. It does not call Start.
func newOn(t *testing.T, fs vfs.FS, dirs string, settings ...string) (*Broker, error) {
	t.Helper()
	return newBroker(configure(t, Config{FS: fs}, onDisk(dirs, settings...)...))
}

// startNode is start for a node of a cluster, which runs until stop is called or the test ends.
func startNode(t *testing.T, id int, settings ...string) (b *Broker, stop func()) {
	t.Helper()
	b = start(t, Config{}, append([]string{"node.id", fmt.Sprint(id), "num.network.threads", "1"}, settings...)...)
	return b, stopLater(t, b)
}

// stopLater stops a node at the end of the test, unless stop is called before.
func stopLater(t *testing.T, b *Broker) (stop func()) {
	stop = sync.OnceFunc(func() { stopBroker(t, b) })
	t.Cleanup(stop)
	return stop
}

// attempt is the start of a node that is not expected to serve, with its log.
type attempt struct {
	testkit.Log
	cancel func()
	ended  chan struct{}
	err    error // of New, after ended is closed
}

// attemptStart calls New in the background, until the end of the test at the latest. If New succeeds, it stops the node.
func attemptStart(t *testing.T, cfg Config) *attempt {
	a := &attempt{ended: make(chan struct{})}
	cfg.Logger = logger(t, cfg.Broker.NodeID, a)
	cfg.Until, a.cancel = context.WithTimeout(context.Background(), startTimeout)
	go func() {
		defer close(a.ended)
		var b *Broker
		if b, a.err = New(cfg); a.err == nil {
			stopBroker(t, b)
		}
	}()
	t.Cleanup(func() { _ = a.giveUp() }) // the test checks the result if it matters
	return a
}

// wait returns the result of New.
func (a *attempt) wait() error {
	<-a.ended
	return a.err
}

// giveUp cancels New, and returns its result.
func (a *attempt) giveUp() error {
	a.cancel()
	return a.wait()
}
