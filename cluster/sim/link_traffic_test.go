package sim

import (
	"math"
	"testing"
	"time"

	"kserver/protocol"
	"kserver/protocol/operations"
)

// traffic returns what the status says about topicName.
func (s *secondSite) traffic() (t *operations.MirrorTraffic) {
	done := false
	askAboutLinks(s.target, &protocol.DescribeLinksRequest{}, operations.DescribeLinks{}, func(r *operations.Links, _ string) {
		done = true
		for i := 0; r != nil && i < len(r.Links[0].Mirrors); i++ {
			if m := r.Links[0].Mirrors[i]; m.Topic == topicName {
				t = m.Forwarding
			}
		}
	})
	s.target.run(recoveryTime, func() bool { return done })
	if t == nil {
		s.target.failf("the status has no traffic")
	}
	return t
}

// expectNoneWatched fails unless the status knows of no direct record, and claims that for no longer than atMost.
func (s *secondSite) expectNoneWatched(when string, atMost time.Duration) {
	r := s.traffic().Recent
	if r == nil || r.LastDirectMs != operations.Unknown || r.DirectRate > 0 || r.WatchedMs > atMost.Milliseconds() {
		s.target.failf("%s, the recent traffic is %+v", when, r)
	}
}

func TestStatusShowsRecentTraffic(t *testing.T) {
	t.Parallel()
	var s secondSite
	s.run(t, func() {
		w := s.target
		w.run(promptly, nil)
		s.write(s.read, 50)
		w.run(promptly, nil)
		s.settings.Forward = []string{topicName}
		s.alter(operations.AlterLink{Action: operations.LinkAlter, Settings: &s.settings})
		w.run(3*time.Second, nil)
		if direct := s.traffic().Direct; direct != 0 {
			w.failf("%d records from before the forwarding count", direct)
		}
		s.expectNoneWatched("when forwarding has begun", 4*time.Second)

		p := s.newPipeline()
		for sequence := range int32(40) {
			next := w.Now().Add(time.Second / 2)
			p.expect(sequence, protocol.None)
			if sequence%2 == 0 {
				s.write(s.read, 1)
			}
			w.run(next.Sub(w.Now()), nil)
		}
		if r := s.traffic().Recent; r == nil || math.Abs(r.ForwardedRate-2) > 0.5 || math.Abs(r.DirectRate-1) > 0.5 {
			w.failf("under load, the recent traffic is %+v", r)
		}
		w.run(20*time.Second, nil)
		if r := s.traffic().Recent; r == nil || r.ForwardedRate != 0 || r.DirectRate != 0 || r.LastDirectMs/5000 != 4 {
			w.failf("20 s later, the recent traffic is %+v", r)
		}

		s.severAll()
		s.write(s.read, 50)
		w.run(time.Minute, nil)
		if r := s.traffic().Recent; r != nil {
			w.failf("without the source, the recent traffic is %+v", r)
		}
		s.heal()
		w.expect("the traffic stays unknown", func() string { return unless(s.traffic().Recent != nil) })
		if r := s.traffic().Recent; r.LastDirectMs == operations.Unknown || r.DirectRate > 0 {
			w.failf("after an outage with direct records, the recent traffic is %+v", r)
		}

		began := w.Now()
		s.restart(w.leaderMachine(s.read), 0)
		w.run(3*time.Second, nil)
		s.expectNoneWatched("with a new leader", w.Now().Sub(began))
	})
}
