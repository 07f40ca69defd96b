package netio

import (
	"errors"
	"testing"
)

// epoll reports a bad request and an immediate half-close as one event. The connection is closed
// because of the request, so the end of the stream is never read. The loop must not keep returning to
// that connection.
func TestEpollClosedWithUnreadEnd(t *testing.T) {
	t.Parallel()
	s := serve(t, transport{Backend: BackendEpoll}, Config{Loops: 1}, &testHandler{request: func(r *Request) {
		r.NoResponse()
		r.Conn().Close(errors.New("bad request"))
	}})
	c := s.dial()
	l := s.Loops()[0]
	onLoop(t, l, func() { // meanwhile everything below arrives
		if _, err := c.Write(frame([]byte("bad"))); err != nil {
			t.Error(err)
		}
		if err := c.tcp.CloseWrite(); err != nil {
			t.Error(err)
		}
	})
	c.expectEnd()
	onLoop(t, l, func() {}) // the loop turn that handles the event is over
	onLoop(t, l, func() {
		if n := len(l.drv.(*epollDriver).reads); n != 0 {
			t.Errorf("%d connections to read from, none is open", n)
		}
	})
}
