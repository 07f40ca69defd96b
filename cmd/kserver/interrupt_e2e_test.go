//go:build e2e

package main

import (
	"bufio"
	"io"
	"net"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster/configs"
)

// relay is a proxy at the broker's advertised address. Once silent, it forwards nothing, like a broker that hangs.
type relay struct {
	net.Listener
	edit   func([]byte) // if not nil, it may change the bytes that pass
	mu     sync.RWMutex
	silent bool
}

func newRelay(t *testing.T) *relay {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &relay{Listener: l}
	t.Cleanup(func() { l.Close() })
	return r
}

// serve passes the bytes of each connection on to the broker.
func (r *relay) serve(broker string) {
	for {
		cl, err := r.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", broker)
		if err != nil {
			cl.Close()
			continue
		}
		go r.pass(server, cl)
		go r.pass(cl, server)
	}
}

func (r *relay) pass(to, from net.Conn) {
	defer to.Close()
	buf := make([]byte, 64<<10)
	for {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		r.mu.RLock()
		silent := r.silent
		r.mu.RUnlock()
		if silent {
			continue
		}
		if r.edit != nil {
			r.edit(buf[:n])
		}
		if _, err := to.Write(buf[:n]); err != nil {
			return
		}
	}
}

func (r *relay) hang() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.silent = true
}

// follow runs a command that follows a topic and returns once it has printed the first record. reader gets the rest.
func (u user) follow(args ...string) (reader *os.File, done <-chan int) {
	u.t.Helper()
	reader, writer, err := os.Pipe()
	if err != nil {
		u.t.Fatal(err)
	}
	u.t.Cleanup(func() { reader.Close(); writer.Close() })
	ended := make(chan int, 1)
	go func() { ended <- run(args, u.environ, writer, io.Discard) }()
	if line, err := bufio.NewReader(reader).ReadString('\n'); line != "first\n" {
		u.t.Fatalf("%q, %v", line, err)
	}
	return reader, ended
}

// TestConsumeForNobody checks that consume exits when its output pipe is closed, even if no further
// record arrives. A group member leaves its group first.
func TestConsumeForNobody(t *testing.T) {
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, "produce", "t", "-v", "first")
	for _, group := range []string{"", "g"} {
		reader, done := u.follow("consume", "t", "--group", group)
		reader.Close()
		if code := <-done; code != exitOK {
			t.Errorf("group %q: exit code %d", group, code)
		}
	}
	if text, _ := u.run(exitOK, "group", "describe", "g"); !strings.Contains(text, "members      0\nlag          0\n") {
		t.Error(text)
	}
}

// TestInterruptWhileBrokerHangs checks that a signal ends consume within its timeout, and a second
// signal ends it immediately.
func TestInterruptWhileBrokerHangs(t *testing.T) {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGINT) // late signals must not kill the test binary
	defer signal.Reset(syscall.SIGINT)
	for _, c := range []struct {
		line  string
		again bool
		want  int
	}{
		{"consume t", false, exitOK},
		{"consume t --group g --timeout 1s", false, client.ExitUnreachable},
		{"consume t --group g", true, client.ExitInterrupted},
	} {
		r := newRelay(t)
		broker := startBroker(t, configs.FlagSetting("advertised.listeners", "PLAINTEXT://"+r.Addr().String()))
		go r.serve(broker)
		u := user{t, []string{cli.EnvBootstrap + "=" + broker}}
		u.run(exitOK, "produce", "t", "-v", "first")
		_, done := u.follow(strings.Fields(c.line)...)
		r.hang()
		raise(syscall.SIGINT)()
		var again <-chan time.Time
		if c.again {
			ticker := time.NewTicker(20 * time.Millisecond)
			defer ticker.Stop()
			again = ticker.C
		}
		for code := -1; code < 0; {
			select {
			case code = <-done:
				if code != c.want {
					t.Errorf("%s: exit code %d, want %d", c.line, code, c.want)
				}
			case <-again:
				raise(syscall.SIGINT)()
			}
		}
	}
}
