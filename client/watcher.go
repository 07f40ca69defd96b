package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Watcher records connection errors, which the client otherwise retries silently, and can report them.
// It also records throttling. It is safe for concurrent use.
type Watcher struct {
	errout io.Writer

	mu     sync.Mutex
	report bool   // print errors as they happen
	last   string // the last error, until a connection succeeds
	// downSeeds are the bootstrap servers whose last connection failed.
	downSeeds map[string]bool
	// throttledUntil is when all throttle times of the brokers have passed.
	throttledUntil time.Time
}

// NewWatcher returns a Watcher that reports to errout. Pass it to kgo.WithHooks.
func NewWatcher(errout io.Writer) *Watcher {
	return &Watcher{errout: errout, downSeeds: make(map[string]bool)}
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (w *Watcher) OnBrokerConnect(meta kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	address := net.JoinHostPort(meta.Host, fmt.Sprint(meta.Port))
	if meta.NodeID < 0 {
		w.downSeeds[address] = err != nil
	}
	if err == nil {
		if w.report && w.last != "" {
			fmt.Fprintf(w.errout, "kserver: connected again\n")
		}
		w.last = ""
		return
	}
	if errors.Is(err, context.Canceled) {
		return // cancelled by this process
	}
	before := w.last
	w.last = "cannot connect to " + address + ": " + strings.TrimPrefix(networkReason(err), address+": ")
	if meta.NodeID >= 0 {
		w.last += fmt.Sprintf(" (the address that broker %d advertises)", meta.NodeID)
	}
	if w.report && before == "" {
		fmt.Fprintf(w.errout, "kserver: %s; trying again\n", w.last)
	}
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (w *Watcher) OnBrokerThrottle(_ kgo.BrokerMetadata, pause time.Duration, afterResponse bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if until := time.Now().Add(pause); afterResponse && until.After(w.throttledUntil) {
		w.throttledUntil = until
	}
}

// Throttled returns for how much longer a quota delays the client's requests.
func (w *Watcher) Throttled() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return max(0, time.Until(w.throttledUntil))
}

// ThrottledSince reports whether a quota has delayed the client's requests at any moment after t.
func (w *Watcher) ThrottledSince(t time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.throttledUntil.After(t)
}

// IsDown reports whether the last connection to a bootstrap server failed.
func (w *Watcher) IsDown(seed string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.downSeeds[seed]
}

// Report sets whether the watcher prints connection errors and recoveries from now on.
func (w *Watcher) Report(on bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.report = on
}

// LastError returns the last connection error, or "" if a connection has succeeded since.
func (w *Watcher) LastError() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.last
}
