package controller

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// beatWith sends a heartbeat with a report. As a broker does, it asks to be fenced if a disk hangs.
func (f *fleet) beatWith(id int32, report metadata.BrokerReport) *kmsg.BrokerHeartbeatResponse {
	req := &kmsg.BrokerHeartbeatRequest{BrokerID: id, BrokerEpoch: f.epochs[id], CurrentMetadataOffset: f.epochs[id]}
	req.WantFence = report.Stalled.Any() || report.Full.All
	report.Encode(&req.UnknownTags)
	return serve[*kmsg.BrokerHeartbeatResponse](f.node, req)
}

func (f *fleet) beatStalled(id int32) *kmsg.BrokerHeartbeatResponse {
	return f.beatWith(id, metadata.BrokerReport{Stalled: metadata.DirSet{All: true}})
}

// dirOf returns the log directory with which a broker joins.
func dirOf(broker byte) metadata.DirSet { return metadata.DirSet{IDs: []metadata.UUID{{broker}}} }

func TestFullBrokerLeadsWhereNobodyElseCanWrite(t *testing.T) {
	c := newDamageCase(t, 2, 2, 3, 4)
	c.topic("single", 2)
	for _, id := range []byte{2, 3, 4} {
		if c.beatWith(int32(id), metadata.BrokerReport{Full: dirOf(id)}).IsFenced {
			t.Errorf("broker %d is fenced", id)
		}
		c.expect("t", "3 1 [2 3 4]")
		c.expect("single", "2 0 [2]")
	}
	c.beat(2, c.epochs[2], false)
	c.expect("t", "3 1 [2 3 4]")
	c.beat(4, c.epochs[4], false)
	c.expect("t", "2 2 [2 3 4]")
	c.topic("new", 3, 4, 2)
	c.expect("new", "4 1 [3 4 2]")
}

func TestFollowerOutOfSpaceLeavesTheISR(t *testing.T) {
	c := newDamageCase(t, 2, 2, 3, 4)
	c.topic("idle", 2, 3, 4)
	report := func(leaderEpoch int32) {
		follower := metadata.LogEnd{PartitionID: metadata.PartitionID{TopicID: c.t.ID}, LeaderEpoch: leaderEpoch}
		c.beatWith(3, metadata.BrokerReport{Full: dirOf(3), OutOfSpace: []metadata.LogEnd{follower}})
	}
	report(7)
	c.expect("t", "2 0 [2 3 4]")
	report(0)
	c.expect("t", "2 0 [2 4]")
	c.expect("idle", "2 0 [2 3 4]")
}

// TestMoveOffAFullDiskDoesNotWaitForOthers: the followers can catch up only after such moves have freed their disks.
func TestMoveOffAFullDiskDoesNotWaitForOthers(t *testing.T) {
	c := newDamageCase(t, 2, 2, 3)
	c.setISR(2)
	c.mustMove(4, 3)
	c.setISR(2, 4)
	c.expect("t", "2 0 [2 4] +[4] -[2]")
	c.beatWith(2, metadata.BrokerReport{Full: dirOf(2)})
	c.expect("t", "4 1 [4]")
}

func TestStalledDirectoryAffectsOnlyItsReplicas(t *testing.T) {
	f := newFleet(t)
	f.topic("t", 2, 3)
	if f.beatWith(2, metadata.BrokerReport{Stalled: dirOf(99)}).IsFenced {
		t.Error("a broker with a good disk is fenced")
	}
	f.expect("t", "2 0 [2 3]")
	f.beatWith(2, metadata.BrokerReport{Stalled: dirOf(2)})
	f.expect("t", "3 1 [3]")
	f.gone(2)
	if f.beatWith(2, metadata.BrokerReport{Stalled: dirOf(99)}).IsFenced {
		t.Error("a broker with a good disk stays fenced after its session has expired")
	}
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
