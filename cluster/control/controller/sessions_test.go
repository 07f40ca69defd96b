package controller

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/internal/clock"
)

const testSession = 1500 * time.Millisecond

// withSession returns a controller in virtual time with broker 2, whose epoch is 0.
func withSession(t *testing.T, fenced bool) (*stepped, *clock.Manual) {
	now := clock.NewManual(time.Unix(1_000_000, 0))
	cfg := testConfig()
	cfg.Clock, cfg.SessionTimeout = now, testSession
	return newStepped(t, cfg, &metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 2, Fenced: fenced}}), now
}

func (s *stepped) expectFenced(t *testing.T, want bool, when string) {
	t.Helper()
	if b, _ := s.draft.Broker(2); b.Fenced != want {
		t.Errorf("%s: fenced is %t", when, b.Fenced)
	}
}

// TestOwnPauseIsNoSilence: heartbeats that a frozen controller could not read do not count as missed.
func TestOwnPauseIsNoSilence(t *testing.T) {
	for _, pause := range []time.Duration{testSession - 100*time.Millisecond, 2 * time.Second, time.Hour} {
		s, now := withSession(t, false)
		now.Advance(100 * time.Millisecond)
		now.Pause(pause)
		now.Advance(200 * time.Millisecond)
		s.expectFenced(t, false, "after a pause of "+pause.String())
		now.Advance(testSession)
		s.expectFenced(t, true, "after real silence")
	}
}

// TestSlowAnswerIsNoSilence: a broker sends no heartbeat while the response to its previous one waits
// for a commit.
func TestSlowAnswerIsNoSilence(t *testing.T) {
	s, now := withSession(t, true)
	s.Serve(&kmsg.BrokerHeartbeatRequest{BrokerID: 2}, func(kmsg.Response) {})
	now.Advance(3*testSession - time.Millisecond)
	s.decide(nil)
	now.Advance(testSession / 2)
	s.expectFenced(t, false, "after a slow commit")
	now.Advance(testSession)
	s.expectFenced(t, true, "after real silence")
}
