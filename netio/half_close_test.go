package netio

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// kernelWorkers counts the threads that io_uring has started in this process for operations that block.
func kernelWorkers() (n int) {
	names, _ := filepath.Glob("/proc/self/task/*/comm") // the pattern is valid
	for _, name := range names {
		if comm, err := os.ReadFile(name); err == nil && strings.HasPrefix(string(comm), "iou-wrk") {
			n++
		}
	}
	return n
}

// A half-closed client that does not read costs neither turns nor threads, and later gets its whole response.
func TestHalfCloseWithFullSocket(t *testing.T) {
	const size = 1 << 20
	for name, inMemory := range map[string]int{"file": 0, "memory": size, "memory before a file": maxBlock - lengthBytes} {
		t.Run(name, func(t *testing.T) {
			eachTransport(t, func(t *testing.T, b transport) {
				src := newSource(t, 1, size, true)
				s := serve(t, b, Config{SendBufferBytes: 16 << 10}, &testHandler{request: func(r *Request) {
					r.Response().Write(src.data[:inMemory])
					if inMemory < size {
						r.Response().File(src, int64(inMemory), size-inMemory)
					}
					r.Respond()
				}})
				c := s.dial()
				c.send(nil)
				c.endWrites()
				eventually(t, "the socket is full and half-closed", func() (ok bool) {
					l := s.loops[0]
					onLoop(t, l, func() { ok = l.stalled.len == 1 && l.stalled.head.input.eof })
					return ok
				})
				before := s.Stats().Turns
				time.Sleep(50 * time.Millisecond) // a loop that spins makes thousands of turns
				if turns, workers := s.Stats().Turns-before, kernelWorkers(); turns > 50 || workers > 0 {
					t.Errorf("%d turns and %d kernel threads for a client that does nothing", turns, workers)
				}
				c.expect(src.data)
				c.expectEnd()
			})
		})
	}
}

type oneWayPeer bool

func (p oneWayPeer) SendsOneWay() bool { return bool(p) }

func TestGraceSparesTheRequestsOfAOneWayPeer(t *testing.T) {
	for _, oneWay := range []bool{false, true} {
		eachTransport(t, func(t *testing.T, b transport) {
			requests := make(chan *Request, 2)
			s := serve(t, b, Config{}, &testHandler{request: func(r *Request) {
				r.Conn().Attachment = oneWayPeer(oneWay)
				r.Keep()
				r.Hold()
				requests <- r
			}})
			c, l := s.dial(), s.loops[0]
			c.send([]byte("first"))
			c.send([]byte("second"))
			c.endWrites()
			first := wait(t, requests)
			eventually(t, "the grace has begun", func() (ok bool) {
				onLoop(t, l, func() { ok = first.Conn().grace != nil })
				return ok
			})
			onLoop(t, l, func() {
				first.Conn().grace.Stop()
				first.Conn().endGrace()
				if first.Conn().Closed() == oneWay {
					t.Errorf("one way: %t, closed: %t", oneWay, first.Conn().Closed())
				}
				first.NoResponse()
			})
			if oneWay {
				second := wait(t, requests)
				onLoop(t, l, second.NoResponse)
			}
			c.expectEnd()
		})
	}
}
