//go:build e2e

package cluster

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"time"
)

// lateFrames is a proxy between clients and brokers. It delays, duplicates and reorders some requests,
// as a bad network and client retries do. A seed and the earlier requests determine what happens to
// each request:
//
//	held      the client loses its connection, and the request arrives after later ones
//	repeated  the request arrives, and once more after later ones
//	unheard   the request arrives, and the client loses its connection instead of getting the answer
type lateFrames struct {
	t    *testing.T
	keys map[int16]bool // API keys of the requests that it may disturb
	// The percentages of requests that are held, repeated and unheard, and the maximum number of
	// requests that overtake a late one.
	held, repeated, unheard, missed int

	mu     sync.Mutex
	rand   *rand.Rand
	passed int // requests seen with one of those keys
	late   []lateFrame
	done   map[string]int
}

type lateFrame struct {
	address string
	frame   []byte
	due     int // delivered when passed reaches this value
}

func newLateFrames(t *testing.T, seed uint64, keys ...int16) *lateFrames {
	l := &lateFrames{t: t, keys: map[int16]bool{}, held: 5, repeated: 5, unheard: 5, missed: 20, rand: rand.New(rand.NewPCG(seed, 0)), done: map[string]int{}}
	for _, k := range keys {
		l.keys[k] = true
	}
	return l
}

// dial is for kgo.Dialer.
func (l *lateFrames) dial(ctx context.Context, network, address string) (net.Conn, error) {
	var d net.Dialer
	broker, err := d.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	client, inner := net.Pipe()
	go func() {
		defer inner.Close()
		defer broker.Close()
		for n := 0; ; n++ {
			frame, err := readFrame(inner)
			if err != nil || !l.pass(address, frame, broker, n > 1) {
				return
			}
		}
	}()
	go func() {
		defer inner.Close()
		_, _ = io.Copy(inner, broker)
	}()
	return client, nil
}

// pass forwards or disturbs a request, and returns false to close the connection. A connection that
// has served no request yet must stay open, or the client would assume that it has to authenticate.
func (l *lateFrames) pass(address string, frame []byte, broker net.Conn, mayEnd bool) bool {
	if !l.keys[int16(binary.BigEndian.Uint16(frame[4:]))] {
		_, err := broker.Write(frame)
		return err == nil
	}
	for _, f := range l.fallDue() {
		l.deliver(f)
	}
	what := l.decide(address, frame, mayEnd)
	if what == "held" {
		return false
	}
	if what == "unheard" {
		l.deliver(lateFrame{address: address, frame: frame})
		return false
	}
	_, err := broker.Write(frame)
	return err == nil
}

func (l *lateFrames) decide(address string, frame []byte, mayEnd bool) (what string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch n := l.rand.IntN(100); {
	case n < l.held:
		what = "held"
	case n < l.held+l.repeated:
		what = "repeated"
	case n < l.held+l.repeated+l.unheard:
		what = "unheard"
	default:
		return ""
	}
	if !mayEnd {
		what = "repeated"
	}
	if l.done[what]++; what != "unheard" {
		l.late = append(l.late, lateFrame{address, frame, l.passed + 1 + l.rand.IntN(l.missed)})
	}
	return what
}

// fallDue counts a request, and returns the late requests that must be delivered before it.
func (l *lateFrames) fallDue() (due []lateFrame) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.passed++
	var later []lateFrame
	for _, f := range l.late {
		if f.due <= l.passed {
			due = append(due, f)
		} else {
			later = append(later, f)
		}
	}
	l.late = later
	return due
}

// deliver sends a request over a new connection and waits for the response, which the client never sees.
func (l *lateFrames) deliver(f lateFrame) {
	conn, err := net.Dial("tcp", f.address)
	if err == nil {
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
		if _, err = conn.Write(f.frame); err == nil {
			_, err = readFrame(conn)
		}
	}
	if err != nil {
		l.t.Errorf("a late request of key %d gets no answer: %v", binary.BigEndian.Uint16(f.frame[4:]), err)
	}
}

// deliverAll delivers all remaining late requests and returns their number.
func (l *lateFrames) deliverAll() int {
	l.mu.Lock()
	late := l.late
	l.late = nil
	l.mu.Unlock()
	for _, f := range late {
		l.deliver(f)
	}
	return len(late)
}

// readFrame reads a request or a response, including its length prefix.
func readFrame(r io.Reader) ([]byte, error) {
	head := make([]byte, 4)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(head)
	if n > 1<<24 {
		return nil, fmt.Errorf("a frame of %d bytes", n)
	}
	frame := append(head, make([]byte, n)...)
	_, err := io.ReadFull(r, frame[4:])
	return frame, err
}
