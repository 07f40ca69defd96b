package membership

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/internal/clock"
	"kserver/protocol"
)

// TestLogDirs: replicas are assigned together once the broker is registered, and again after a failure.
func TestLogDirs(t *testing.T) {
	now := clock.NewManual(time.Unix(1_000_000, 0))
	epoch := int64(-1)
	var asked []*kmsg.AssignReplicasToDirsRequest
	refusal := protocol.StaleBrokerEpoch
	d := &LogDirs{
		NodeID: 1, BrokerEpoch: func() int64 { return epoch }, Clock: now,
		Controller: &ToController{
			Clock: now, Active: func(int) (peer.Node, bool, bool) { return peer.Node{}, true, true },
			Local: func(req kmsg.Request, done func(kmsg.Response)) {
				asked = append(asked, req.(*kmsg.AssignReplicasToDirsRequest))
				resp := kmsg.NewPtrAssignReplicasToDirsResponse()
				resp.ErrorCode = int16(refusal)
				done(resp)
			},
		},
	}
	one, two := [16]byte{1}, [16]byte{2}
	for i := range int32(4) {
		d.Assign([16]byte{9}, i, [][16]byte{one, two}[i%2])
	}
	d.Assign([16]byte{9}, 0, two) // it has moved
	now.Advance(2 * assignBackoff)
	if len(asked) != 0 {
		t.Fatal("asked before the registration")
	}
	epoch = 77
	now.Advance(assignBackoff)
	refusal = protocol.None
	now.Advance(10 * assignBackoff)
	if len(asked) != 2 {
		t.Fatalf("%d requests", len(asked))
	}
	for _, r := range asked {
		placed := map[[16]byte]int{}
		for _, dir := range r.Directories {
			if len(dir.Topics) != 1 {
				t.Errorf("topics of a directory: %+v", dir.Topics)
			}
			placed[dir.ID] += len(dir.Topics[0].Partitions)
		}
		if r.BrokerEpoch != 77 || placed[one] != 1 || placed[two] != 3 {
			t.Errorf("asked for %+v", r)
		}
	}
}
