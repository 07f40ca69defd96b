package peer

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"kserver/protocol"
)

// pollingLoop is a Loop that ends after a number of turns.
type pollingLoop struct{ turnsLeft atomic.Int64 }

// calledByLoop reports whether a pollingLoop is on this goroutine's stack.
func calledByLoop() bool { return bytes.Contains(debug.Stack(), []byte("(*pollingLoop).Watch")) }

func (l *pollingLoop) Watch(fd int, readable func() bool) {
	for more := true; more && l.turnsLeft.Add(-1) >= 0; {
		_, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, -1) // a signal only causes an empty turn
		more = readable()
	}
}

// echoNode listens on a socket, and returns a client of it. It answers a SyncGroup with an assignment of as many bytes as the request's
// generation says, and no Heartbeat.
func echoNode(t *testing.T, secure bool) (Pool, Node, *fakeNode) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	to := Node{ID: 7, Host: "127.0.0.1", Port: int32(ln.Addr().(*net.TCPAddr).Port)}
	cfg := Config{ConnectTimeout: time.Minute, ConnectTimeoutMax: time.Minute}
	if secure {
		public, key, _ := ed25519.GenerateKey(nil)
		der, err := x509.CreateCertificate(rand.Reader, new(x509.Certificate), new(x509.Certificate), public, key)
		if err != nil {
			t.Fatal(err)
		}
		ln = tls.NewListener(ln, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}})
		cfg.Protect = func(_ context.Context, conn net.Conn, _ Node) (net.Conn, error) {
			return tls.Client(conn, &tls.Config{InsecureSkipVerify: true}), nil
		}
	}
	n := &fakeNode{t: t, known: []protocol.VersionRange{{Key: 12, Max: 3}, {Key: 14}}, answer: map[int16]func(kmsg.Request) kmsg.Response{
		12: silent,
		14: func(r kmsg.Request) kmsg.Response {
			return &kmsg.SyncGroupResponse{MemberAssignment: assignment(r.(*kmsg.SyncGroupRequest).Generation)}
		},
	}}
	go func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			go n.serve(conn)
		}
	}()
	c := New(cfg)
	t.Cleanup(func() { c.Close(); _ = ln.Close() })
	return c, to, n
}

func assignment(n int32) []byte { return bytes.Repeat([]byte("0123456"), int(n))[:n] }

// Responses of any size arrive whole on the loop. When the loop ends within one, the connection's goroutine reads the rest.
func TestLoopReadsResponses(t *testing.T) {
	for _, secure := range []bool{false, true} {
		t.Run(fmt.Sprint("TLS=", secure), func(t *testing.T) {
			c, to, _ := echoNode(t, secure)
			loop, buffer := new(pollingLoop), new(Buffer)
			loop.turnsLeft.Store(1 << 30)
			ask := func(size int32) (onLoop bool) {
				req := &BufferedRequest{Request: &kmsg.SyncGroupRequest{Generation: size}, Buffer: buffer, Small: true, Loop: loop}
				done := make(chan bool)
				c.Send(to, "fetch", req, time.Hour, func(r kmsg.Response, err error) {
					if err != nil || !bytes.Equal(r.(*kmsg.SyncGroupResponse).MemberAssignment, assignment(size)) {
						t.Errorf("the response of %d bytes is wrong: %v", size, err)
					}
					done <- calledByLoop()
				})
				return <-done
			}
			for _, size := range []int32{0, 1, readBufferBytes - 14, readBufferBytes, loopReadBytes - 14, 3 * loopReadBytes, 5} {
				if !ask(size) {
					t.Errorf("the loop has not read the response of %d bytes", size)
				}
			}
			done := make(chan bool)
			c.Send(to, "fetch", new(kmsg.SyncGroupRequest), time.Hour, func(kmsg.Response, error) { done <- calledByLoop() })
			if <-done {
				t.Error("the loop has called a function that may block")
			}
			loop.turnsLeft.Store(1)
			if ask(4*loopReadBytes) || ask(1) {
				t.Error("the loop has read more than its share of a turn")
			}
		})
	}
}

// A request fails whichever side closes the connection that a loop reads.
func TestLoopNoticesTheEnd(t *testing.T) {
	for name, test := range map[string]struct {
		end  func(Pool, Node)
		want error
	}{
		"the node closes": {nil, ErrDisconnected},
		"abandoned":       {Pool.Abandon, ErrDisconnected},
		"the pool closes": {func(c Pool, _ Node) { go c.Close() }, ErrClosed},
	} {
		c, to, n := echoNode(t, true)
		n.on(12, nil)
		if test.end != nil {
			n.on(12, func(kmsg.Request) kmsg.Response { test.end(c, to); return nil })
		}
		loop, result := new(pollingLoop), make(chan error, 1)
		loop.turnsLeft.Store(1 << 30)
		req := &BufferedRequest{Request: beat(1), Buffer: new(Buffer), Loop: loop}
		c.Send(to, "fetch", req, time.Minute, func(_ kmsg.Response, err error) { result <- err })
		if err := <-result; !errors.Is(err, test.want) {
			t.Errorf("%s: %v, want %v", name, err, test.want)
		}
	}
}
