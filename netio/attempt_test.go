package netio

import (
	"sync"
	"testing"
)

// attempting responds to a request with its bytes if work has run, and otherwise with "skipped".
func attempting(work func(frame string)) *testHandler {
	return &testHandler{request: func(r *Request) {
		frame, response := r.Keep(), []byte("skipped")
		r.Hold()
		r.Attempt(func() {
			work(string(frame))
			response = frame
		}, func() {
			r.Response().Write(response)
			r.Respond()
		})
	}}
}

func TestHungAttemptLosesItsLoop(t *testing.T) {
	for _, tls := range []bool{false, true} {
		hangs, thaw := make(chan struct{}), make(chan struct{})
		s := serve(t, transport{BackendEpoll, tls}, Config{}, attempting(func(frame string) {
			if frame == "hang" {
				close(hangs)
				<-thaw
			}
		}))
		release := sync.OnceFunc(func() { close(thaw) })
		defer release()
		stuck, other := s.dial(), s.dial()
		stuck.send([]byte("hang"))
		stuck.send([]byte("skipped"))
		wait(t, hangs)
		other.send([]byte("a second thread must not hang"))
		other.expect([]byte("skipped"))

		release()
		stuck.expect([]byte("hang"))
		stuck.expect([]byte("skipped"))
		eventually(t, "the loop makes attempts again", func() bool {
			other.send([]byte("quick"))
			return string(other.receive()) == "quick"
		})
	}
}

func TestRingMakesNoAttempts(t *testing.T) {
	runTransport(t, transport{BackendUring, false}, func(t *testing.T, b transport) {
		c := serve(t, b, Config{}, attempting(func(string) {})).dial()
		c.send([]byte("quick"))
		c.expect([]byte("skipped"))
		for want, chosen := range map[Backend]Backend{BackendAuto: BackendEpoll, BackendUring: BackendUring} {
			if got, _, _ := chooseBackend(want, "a test"); got != chosen {
				t.Errorf("%s has become %s", want, got)
			}
		}
	})
}
