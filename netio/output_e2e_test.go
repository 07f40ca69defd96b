//go:build e2e

package netio

import (
	"testing"
)

// A client that does not read its responses gets no more requests served, however little is queued.
func TestFullSocketStopsDelivery(t *testing.T) {
	t.Parallel()
	eachTransport(t, func(t *testing.T, b transport) {
		answer := pattern(1, 6<<20) // more than the socket buffers of both ends hold
		s := serve(t, b, Config{SendBufferBytes: 4 << 10}, &testHandler{request: func(r *Request) {
			r.Response().Write(answer[:1+int(r.Frame()[0])*(len(answer)-1)])
			r.Respond()
		}})
		c := s.dial()
		c.send([]byte{1})
		eventually(t, "the answer is on its way", func() bool { return s.Stats().Frames == 1 })
		for range 4 { // turns in which the first send could have completed
			onLoop(t, s.loops[0], func() {})
		}
		const more = 20
		size := int64(lengthBytes + 1)
		if b.tls {
			size += recordHeadBytes + 1 + 16 // content type and tag
		}
		received := s.Stats().BytesReceived
		for range more {
			c.send([]byte{0})
		}
		eventually(t, "all requests are received", func() bool { return s.Stats().BytesReceived == received+more*size })
		onLoop(t, s.loops[0], func() {})
		if n := s.Stats().Frames; n != 1 {
			t.Errorf("%d requests served while nobody reads", n)
		}
		c.expect(answer)
		for range more {
			c.expect(answer[:1])
		}
	})
}
