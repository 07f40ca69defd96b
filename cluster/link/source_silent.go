package link

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/serial"
)

// A source may list a broker that never responds. One read of its topics and groups asks that broker several times, and would
// wait for askTimeout each time. So after one timeout the requests fail at once, until the broker responds to a probe.

const (
	// probePause is the time between two probes of a silent broker.
	probePause = time.Second
	// silenceLifetime is how long a broker is probed after the last request for it.
	silenceLifetime = 2 * time.Minute
)

// silence is the state of a broker that has let a request time out.
type silence struct {
	err    error
	wanted time.Time
}

// query is exchange for a request that a broker should answer promptly.
func (s *source) query(t *serial.Task, on channel, req kmsg.Request) (kmsg.Response, error) {
	if known := s.silent[on.broker]; known != nil {
		known.wanted = s.m.now()
		return nil, known.err
	}
	sent := s.m.now().Add(s.pause(on))
	resp, err := s.exchange(t, on, req, askTimeout, nil)
	timedOut := err != nil && s.m.now().Sub(sent) >= askTimeout/2
	if timedOut && on.broker >= 0 && s.silent[on.broker] == nil {
		s.silent[on.broker] = &silence{err, s.m.now()}
		s.m.requests.Go(func(t *serial.Task) { s.awaitResponse(t, on.broker) })
	}
	return resp, err
}

// awaitResponse ends a silence when the broker responds, is no longer listed or needed, or the source is closed.
func (s *source) awaitResponse(t *serial.Task, broker int32) {
	defer delete(s.silent, broker)
	for known := s.silent[broker]; s.m.now().Sub(known.wanted) < silenceLifetime; t.Sleep(probePause) {
		if _, err := s.node(broker); err != nil {
			return
		}
		req := metadataRequest([]string{}, false)
		req.SetVersion(req.MaxVersion())
		if _, err := s.exchange(t, channel{broker, "probe"}, req, askTimeout, nil); err == nil {
			return
		}
	}
}
