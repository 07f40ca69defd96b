package controller

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
	"kserver/protocol/operations"
)

func (f *fleet) described() *operations.Status {
	var s operations.Status
	resp := serve[*protocol.DescribeStatusResponse](f.node, &protocol.DescribeStatusRequest{})
	if err := json.Unmarshal(resp.Result, &s); err != nil {
		panic(err)
	}
	return &s
}

// The status combines the metadata with what only the heartbeats tell.
func TestStatusOfBrokers(t *testing.T) {
	f := newFleet(t)
	f.topic("single", 2)
	if s := f.described(); !s.Health.Healthy || s.Node(2).Leaders != 1 {
		t.Errorf("%+v", s)
	}
	f.beatStalled(2)
	f.beatStalled(3)
	f.gone(4)
	s := f.described()
	want := []string{"broker 2 has a stalled log directory", "broker 3 is down", "broker 4 is down"}
	if !slices.EqualFunc(s.Health.Problems, want, strings.HasPrefix) {
		t.Errorf("problems: %q", s.Health.Problems)
	}
	f.beatStalled(3)
	if s := f.described(); s.Node(3).AsBroker != operations.RoleFenced || !s.Node(3).Up || !s.Node(3).StalledLogDir || s.Node(4).Up {
		t.Errorf("a fenced broker that sends heartbeats: %+v", s.Nodes)
	}
	req := &kmsg.BrokerHeartbeatRequest{BrokerID: 2, BrokerEpoch: f.epochs[2], OfflineLogDirs: [][16]byte{{99}}}
	req.UnknownTags.Set(protocol.TagDiskFull, []byte{})
	serve[*kmsg.BrokerHeartbeatResponse](f.node, req)
	if n := f.described().Node(2); n.StalledLogDir || !n.FullLogDir || n.OfflineLogDirs != 1 {
		t.Errorf("a full and a failed disk: %+v", n)
	}
	f.beat(3, f.epochs[3], true)
	if n := f.described().Node(3); n.Up {
		t.Errorf("after its shutdown: %+v", n)
	}
}

// A damaged replica stays in the ISR while its repair waits, but consumers may be unable to read it.
func TestDamageIsUnhealthy(t *testing.T) {
	c := newDamageCase(t, 1, 2)
	c.report(2, damagedAt(5))
	if h := c.described().Health; h.Healthy || !slices.Equal(h.Problems, []string{"1 replica is damaged"}) {
		t.Errorf("%+v", h)
	}
	c.report(2)
	if h := c.described().Health; !h.Healthy {
		t.Errorf("after the damage is gone: %+v", h)
	}
}
