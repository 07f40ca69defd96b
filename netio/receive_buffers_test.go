package netio

import "testing"

func TestFitBuffers(t *testing.T) {
	t.Parallel()
	const small = 4096
	c := &Conn{}
	steps := []struct {
		name              string
		n                 int // bytes of each receive
		times             int
		change            bool // after the last of them
		wantsLargeBuffers bool
	}{
		{"a little", 100, 1000, false, false},
		{"a full buffer", small, 1, true, true},
		{"much more", 10 * small, 10, false, true},
		{"a few little ones", small - 1, maxSmallReceives - 1, false, true},
		{"much between them", small, 1, false, true},
		{"only little ones", 100, maxSmallReceives, true, false},
		{"a little more", 100, 10, false, false},
	}
	for _, s := range steps {
		var change bool
		for i := range s.times {
			if change = c.fitBuffers(s.n, small); change && i < s.times-1 {
				t.Errorf("%s: a change after %d receives", s.name, i+1)
			}
		}
		if change != s.change || c.io.wantsLargeBuffers != s.wantsLargeBuffers {
			t.Errorf("%s: change %v, much %v", s.name, change, c.io.wantsLargeBuffers)
		}
	}
}

// When many connections receive at once, each is refused a few times, however many others wait.
func TestRefusedReceivesWaitInLine(t *testing.T) {
	t.Parallel()
	runTransport(t, transport{Backend: BackendUring}, func(t *testing.T, b transport) {
		for _, n := range []int{50, 400} {
			s := serve(t, b, Config{RingBuffers: 64, RingBufferBytes: 64}, &testHandler{})
			clients := make([]*client, n)
			for i := range clients {
				clients[i] = s.dial()
			}
			eventually(t, "all are open", func() bool { return s.h.opens.Load() == int64(n) })
			sent := make(chan struct{})
			s.loops[0].Post(func() { <-sent })
			for i, c := range clients {
				c.send(pattern(i, 5000))
			}
			close(sent)
			for i, c := range clients {
				c.expect(pattern(i, 5000))
			}
			refused := s.Stats().BufferExhausted
			if t.Logf("%d connections: %d refused receives", n, refused); refused == 0 || refused > int64(3*n) {
				t.Errorf("want 1 to %d", 3*n)
			}
		}
	})
}
