package share

import (
	"testing"

	"kserver/internal/clock"
	"kserver/protocol"
)

// TestMissingCoordinatorIsRetriable: however the share coordinator was last seen to be unavailable, a
// fetch gets the same retriable error.
func TestMissingCoordinatorIsRetriable(t *testing.T) {
	for _, code := range []protocol.ErrorCode{protocol.CoordinatorNotAvailable, protocol.NotCoordinator, protocol.CoordinatorLoadInProgress} {
		if got := forFetch(&protocol.Error{Code: code}).Code; got != protocol.OffsetNotAvailable {
			t.Errorf("%s becomes %s", code, got)
		}
	}
}

// An acknowledgement can reach a Partition just after the share coordinator has fenced it.
func TestAcknowledgeOnFencedPartition(t *testing.T) {
	m := &Manager{cfg: Config{Clock: clock.System, Settings: func(string) (s Settings) { return s }}}
	for _, code := range []protocol.ErrorCode{protocol.FencedStateEpoch, protocol.FencedLeaderEpoch} {
		p := &Partition{m: m, closeErr: &protocol.Error{Code: code}}
		var got protocol.ErrorCode
		p.Acknowledge("member", nil, func(err *protocol.Error) { got = err.Code })
		if got != protocol.NotLeaderOrFollower {
			t.Errorf("%s becomes %s", code, got)
		}
	}
}
