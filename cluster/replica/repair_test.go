package replica_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	. "kserver/cluster/replica"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/protocol/recordbatch"
)

const repairRecords = 10

// repairBroker is broker 1 with the partition t-0, whose other replica is on broker 2.
type repairBroker struct {
	t     *testing.T
	disk  *vfs.Mem
	clock *clock.Manual
	logs  *engine.LogManager
	m     *Manager
	epoch int32
}

// newRepairBroker returns an in-sync follower with a damaged record.
func newRepairBroker(t *testing.T) *repairBroker {
	b := &repairBroker{t: t, disk: vfs.NewMem(), clock: clock.NewManual(time.Unix(1_700_000_000, 0))}
	logs, err := engine.OpenLogManager(engine.Config{Dirs: []string{"/data"}, FS: b.disk, Clock: b.clock, Stepped: true, DiskReserveBytes: -1})
	b.must(err)
	b.logs, b.m = logs, NewManager(Config{
		NodeID: 1, Logs: logs, Clock: b.clock, Logger: slog.New(slog.DiscardHandler), Replication: configs.Replication{Repair: true},
	})
	b.apply(false, 2, 1, 2)
	b.copy(repairRecords)
	b.damage()
	return b
}

func (b *repairBroker) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// apply starts a leader epoch. With repairing, the controller allows a repair in it.
func (b *repairBroker) apply(repairing bool, leader int32, isr ...int32) {
	b.epoch++
	id := metadata.ReplicaID{PartitionID: metadata.PartitionID{TopicID: metadata.UUID{7}}, Broker: 1}
	d := metadata.NewDelta(metadata.NewImage(""))
	b.must(d.ApplyAll([]metadata.Record{metadata.DamageRecord(id, &metadata.DamageNote{Repairing: repairing, Epoch: b.epoch})}))
	state := &metadata.Partition{Leader: leader, LeaderEpoch: b.epoch, PartitionEpoch: b.epoch, Replicas: []int32{1, 2}, ISR: isr}
	topic := &metadata.Topic{Name: "t", ID: id.TopicID, Partitions: []*metadata.Partition{state}}
	b.must(b.m.Apply(topic, Settings{Log: engine.DefaultLogConfig(), MinISR: 1, Image: d.Image()}, false))
	b.logs.Step()
}

func (b *repairBroker) log() *engine.Log {
	p, _ := b.m.Partition("t", 0)
	return p.Log()
}

// copy appends committed records up to the offset end.
func (b *repairBroker) copy(end int64) { b.copyUpTo(end, end) }

func (b *repairBroker) copyUpTo(end, highWatermark int64) {
	for offset := b.log().LogEndOffset(); offset < end; offset++ {
		builder := recordbatch.NewBuilder(recordbatch.BuilderConfig{})
		builder.Append(b.clock.Now().UnixMilli(), nil, []byte("value"))
		batch, err := builder.Build()
		b.must(err)
		batch.SetBaseOffset(offset)
		_, err = b.log().AppendAsFollower(batch, b.epoch)
		b.must(err)
	}
	b.logs.Step()
	b.log().UpdateHighWatermark(highWatermark)
}

func (b *repairBroker) damage() {
	f, err := b.disk.OpenReadWrite("/data/t-0/00000000000000000000.log", false)
	b.must(err)
	_, err = f.WriteAt([]byte{0xff}, recordbatch.HeaderSize+7)
	b.must(err)
	b.logs.RunScrub()
}

// expect checks the log end offset, the state of the replica, and the number of stray directories.
func (b *repairBroker) expect(end int64, want RepairStats, strays int) {
	b.t.Helper()
	entries, err := b.disk.List("/data")
	b.must(err)
	found := 0
	for _, e := range entries {
		if strings.HasSuffix(e.Name, "-stray") {
			found++
		}
	}
	if got := b.m.RepairStats(); b.log().LogEndOffset() != end || got != want || found != strays {
		b.t.Fatalf("end %d, %+v, %d strays; want %d, %+v, %d", b.log().LogEndOffset(), got, found, end, want, strays)
	}
}

func TestUnfinishedRepairIsUndone(t *testing.T) {
	for name, test := range map[string]struct {
		leader int32
		strays int // the part that was copied is kept if its source is gone
	}{"cancelled": {2, 0}, "elected uncleanly": {1, 1}} {
		t.Run(name, func(t *testing.T) {
			b := newRepairBroker(t)
			b.apply(true, 2, 2)
			b.copy(4)
			b.expect(4, RepairStats{Repairing: 1}, 1)
			b.apply(false, test.leader, test.leader)
			b.expect(repairRecords, RepairStats{Damaged: 1}, test.strays)
		})
	}
}

// A recovery of the quorum makes a replica the only member of the ISR, and elects it in a later change.
func TestRepairIsUndoneForALeaderCandidate(t *testing.T) {
	for _, copied := range []int64{4, repairRecords + 1} { // the second is past the old copy's high watermark
		b := newRepairBroker(t)
		b.copyUpTo(repairRecords+2, repairRecords)
		b.apply(true, 2, 2)
		b.copy(copied)
		question := metadata.LogEnd{PartitionID: metadata.PartitionID{TopicID: metadata.UUID{7}}}
		if end := b.m.LogEnds([]metadata.LogEnd{question})[0].Offset; end != repairRecords+2 {
			t.Errorf("with %d records copied, the replica reports the end offset %d", copied, end)
		}
		b.apply(true, metadata.NoLeader, 1)
		b.apply(false, 1, 1)
		b.expect(repairRecords+2, RepairStats{Damaged: 1}, 1)
	}
}

func TestRepairNeverEmptiesALeaderCandidate(t *testing.T) {
	b := newRepairBroker(t)
	b.apply(true, 2, 1, 2)
	b.expect(repairRecords, RepairStats{Damaged: 1}, 0)
}

func TestRepairNeedsRoomForTwoCopies(t *testing.T) {
	b := newRepairBroker(t)
	b.disk.SetCapacity(1)
	b.clock.Advance(time.Minute)
	b.logs.Step()
	b.apply(true, 2, 2)
	b.expect(repairRecords, RepairStats{Damaged: 1}, 0)
	if r := b.m.DamageReports(); len(r) != 1 || !strings.Contains(r[0].Hold, "no room") {
		t.Errorf("%+v", r)
	}
}

func TestRepeatedRepairsBackOff(t *testing.T) {
	b := newRepairBroker(t)
	for i, wait := range []time.Duration{0, 0, time.Minute, 10 * time.Minute} {
		done := int64(i)
		if wait > 0 {
			b.clock.Advance(wait - time.Second)
			b.apply(true, 2, 2)
			b.expect(repairRecords, RepairStats{Damaged: 1, Repaired: done}, 0)
			b.clock.Advance(time.Second)
		}
		b.apply(true, 2, 2)
		b.expect(0, RepairStats{Repairing: 1, Repaired: done}, 1)
		b.copy(repairRecords)
		b.apply(false, 2, 1, 2)
		b.expect(repairRecords, RepairStats{Repaired: done + 1}, 0)
		b.damage()
	}
}
