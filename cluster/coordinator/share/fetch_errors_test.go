package share

import (
	"testing"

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
