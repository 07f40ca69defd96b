//go:build e2e

package netio

import (
	"testing"
)

// Clients that read no responses cannot exceed the memory budget for long. The server stops serving
// them and then closes them, while it serves other clients.
func TestUnreadAnswersAreBounded(t *testing.T) {
	t.Parallel()
	eachTransport(t, func(t *testing.T, b transport) {
		const budget, answer, clients = 4 << 20, 256 << 10, 40
		s := serve(t, b, Config{InputBudgetBytes: budget, SendBufferBytes: 16 << 10}, &testHandler{request: func(r *Request) {
			if string(r.Frame()) == "small" {
				echo(r)
				return
			}
			r.Response().Write(make([]byte, answer))
			r.Respond()
		}})
		for range clients {
			c := s.dial()
			for range 10 {
				if _, err := c.Write(frame([]byte("large"))); err != nil {
					break // closed already
				}
			}
		}
		eventually(t, "unread answers fill the budget", func() bool { return s.Stats().OutputStalled > 0 || s.budget.exhausted() })
		small := s.dial()
		small.send([]byte("small"))
		small.expect([]byte("small"))
		// Each client may have got one extra response before the budget was exhausted.
		if used := s.budget.used.Load(); used > budget+clients*2*answer {
			t.Errorf("%d bytes in use", used)
		}
		eventually(t, "who does not read is closed", func() bool { return s.Stats().OutputStalled > 0 && s.budget.used.Load() < budget*3/2 })
		small.send([]byte("small"))
		small.expect([]byte("small"))
	})
}
