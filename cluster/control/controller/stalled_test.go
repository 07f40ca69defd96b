package controller

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

func (f *fleet) beatStalled(id int32) *kmsg.BrokerHeartbeatResponse {
	req := &kmsg.BrokerHeartbeatRequest{BrokerID: id, BrokerEpoch: f.epochs[id], CurrentMetadataOffset: f.epochs[id], WantFence: true}
	req.UnknownTags.Set(protocol.TagStalled, []byte{})
	return serve[*kmsg.BrokerHeartbeatResponse](f.node, req)
}

func TestStalledBrokerKeepsWhatOnlyItHas(t *testing.T) {
	f := newFleet(t)
	led := f.topic("led", 2, 3)
	f.topic("followed", 4, 2)
	f.topic("single", 2)
	if f.beatStalled(2).IsFenced {
		t.Error("the only in-sync replica of a partition is fenced")
	}
	f.expect("led", "3 1 [3]")
	f.expect("followed", "4 0 [4]")
	f.expect("single", "2 0 [2]")

	rejoin := func() protocol.ErrorCode {
		return protocol.ErrorCode(f.alter(led, 3, 1, f.partition("led").PartitionEpoch, 3, 2).ErrorCode)
	}
	if code := rejoin(); code != protocol.IneligibleReplica {
		t.Errorf("a stalled broker joins an ISR: %v", code)
	}
	f.beat(2, f.epochs[2], false)
	if code := rejoin(); code != protocol.None {
		t.Errorf("after the stall: %v", code)
	}
	if !f.beatStalled(3).IsFenced {
		t.Error("a stalled broker that others can replace everywhere is not fenced")
	}
}

// TestBlockedControllerFencesNobody: heartbeats wait unread while the event loops are blocked on a disk.
func TestBlockedControllerFencesNobody(t *testing.T) {
	s, now := withSession(t, false)
	blocked, handedOver := true, false
	s.cfg.Blocked, s.cfg.HandOver = func() bool { return blocked }, func() { handedOver = true }
	now.Advance(time.Minute)
	s.expectFenced(t, false, "while blocked")
	if !handedOver {
		t.Error("no other voter was asked to take over")
	}
	blocked = false
	now.Advance(2 * testSession)
	s.expectFenced(t, true, "after real silence")
}
