package controller

import (
	"testing"
	"time"

	"kserver/protocol"
)

func TestUnregisterVoterThatTheQuorumHasForgotten(t *testing.T) {
	s := newStage(t, 1)
	unregister := func() (err *protocol.Error) {
		s.UnregisterController(time.Minute, 7, func(e *protocol.Error) { err = e })
		s.drain()
		return err
	}
	if err := unregister(); err == nil || err.Code != protocol.ControllerIDNotRegistered {
		t.Errorf("an unknown node: %v", err)
	}
	if s.VoterRemoved(7); unregister() != nil {
		t.Errorf("a voter that was just removed: %v", unregister())
	}
}
