package tier

import (
	"strings"
	"sync"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/tier/backup"
	"kserver/engine"
	"kserver/engine/objstore/objstoretest"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// pointWorld has two brokers that take recovery points. The first leads the group offsets, and the second the tiered topic.
type pointWorld struct {
	*backupWorld
	taker, other *broker
	offsets, out *replica.Partition
	// before is called ahead of each round on the other broker, and returns whether the request arrives.
	before func(operations.Round) bool
}

func newPointWorld(t *testing.T, timeLimit time.Duration, logs ...func(*engine.Config)) *pointWorld {
	c := &pointWorld{backupWorld: newBackupWorld(t), before: func(operations.Round) bool { return true }}
	c.logs = func(cfg *engine.Config) {
		cfg.DiskReserveBytes = megabyte
		for _, change := range logs {
			change(cfg)
		}
	}
	tune, d := c.tune, metadata.NewDelta(c.image)
	c.tune = func(cfg *Config) {
		tune(cfg)
		cfg.TimeLimit = timeLimit
		cfg.Ask = func(_ int32, req operations.TakePoint, done func(*operations.Obstacle)) {
			c.Post(func() {
				if c.before(req.Round) {
					done(c.other.TakePoint(req))
				} else {
					c.clock.AfterFunc(5*time.Second, func() { done(operations.BrokerObstacle(2, "it does not respond")) })
				}
			})
		}
	}
	for id := range int32(2) {
		broker := metadata.Broker{ID: id + 1, Features: []metadata.FeatureRange{metadata.DeclareStore()}}
		c.must(d.ApplyAll([]metadata.Record{&metadata.RegisterBrokerRecord{Broker: broker}}))
	}
	c.image, c.taker, c.other = d.Image(), c.broker(1), c.broker(2)
	c.offsets, c.out = c.host(c.taker, protocol.ConsumerOffsetsTopic, offsetsID, 0), c.host(c.other, "t", topicID, 0)
	return c
}

// once calls f ahead of the next such round.
func (c *pointWorld) once(round operations.Round, f func()) {
	call := sync.OnceFunc(f)
	c.before = func(r operations.Round) bool {
		if r == round {
			call()
		}
		return true
	}
}

// expectPoint checks what a restore would give: the offsets of the tiered partition, and that of the group.
func (c *pointWorld) expectPoint(when string, start, end, offset int64) {
	c.Helper()
	points, err := backup.LoadPoints(c.Context(), c.store)
	c.must(err)
	expect(c.world, "there is a point "+when, points.Safe != nil, true)
	stored, err := backup.Verify(c.Context(), c.store, first, new(points.Safe.Mark(first)), backup.Downloaded)
	c.must(err)
	commits, err := points.Safe.GroupOffsets(c.Context(), c.store, 0)
	c.must(err)
	expect(c.world, "the point "+when, [3]int64{stored.Start, stored.End, commits[0].Offset}, [3]int64{start, end, offset})
}

const pointTime = snapshotInterval + 10*interval

func TestPointKeepsWhatIsPurgedOrCompactedAfterIt(t *testing.T) {
	c := newPointWorld(t, time.Hour)
	c.other.produce(0, 5, c.clock.Now())
	c.commit(c.offsets, 2)
	c.must(c.out.Log().SetLogStartOffset(2))
	c.once(operations.RoundResume, func() { c.store.SetOutage(objstoretest.ErrInjected) })
	c.taker.SetRate(20)
	c.run(snapshotInterval)
	c.store.SetOutage(nil)
	c.other.segments(1)
	c.commit(c.offsets, 7)
	c.must(c.out.Log().SetLogStartOffset(7))
	c.must(c.offsets.Log().Seal())
	c.must(c.taker.logs.RunCompaction())
	c.other.SetRate(100) // retention comes first
	c.run(20 * time.Second)
	expect(c.world, "the manifest is empty", c.manifest().Empty(), true)
	c.expectPoint("after the purge", 2, 5, 2)

	c.host(c.other, "t", topicID, 1)
	c.run(sweepTime)
	c.expectPoint("after the sweep of the next leader", 2, 5, 2)
	c.run(2 * pointTime)
	c.expectPoint("that follows", 7, 7, 7)
	expect(c.world, "objects of the old point", c.leftovers()+len(c.snapshot(offsetsID).Earlier), 0)
}

func TestPointHoldsOnlyAcknowledgements(t *testing.T) {
	c := newPointWorld(t, time.Hour)
	c.commit(c.offsets, 1)
	c.once(operations.RoundResume, func() {
		info, err := c.out.Append(batchOf(0, 1), replica.AnyEpoch, false, engine.AppendOptions{})
		c.must(err)
		c.run(0)
		acknowledged, _ := c.out.WaitAppended(info, false, ignored{}, 0)
		expect(c.world, "the durable end", c.out.Log().DurableEndOffset(), 1)
		expect(c.world, "a client knows of the record", acknowledged || c.out.HighWatermark() > 0, false)
	})
	c.run(pointTime)
	expect(c.world, "the high watermark", c.out.HighWatermark(), 1)
	c.expectPoint("before the record", 0, 0, 1)
}

type ignored struct{}

func (ignored) Reached(int32, error) {}

func TestSilentBrokerHoldsOnlyThePointBack(t *testing.T) {
	for round, held := range map[operations.Round]time.Duration{operations.RoundPrepare: 0, operations.RoundHold: maxHold} {
		c := newPointWorld(t, 3*snapshotInterval)
		c.commit(c.offsets, 1)
		c.run(pointTime)
		c.before = func(r operations.Round) bool { return r != round }
		c.commit(c.offsets, 2)
		want := c.other.produce(0, 1, c.clock.Now())
		c.run(2*snapshotInterval - pointTime + 3*time.Second)
		expect(c.world, "the delay of acknowledgements", c.taker.Stats().Held, held)
		c.run(3 * snapshotInterval)
		c.expectPoint("without the broker", 0, 0, 1)
		expect(c.world, "the obstacle", c.taker.Stats().Point.HeldBackBy.What, "broker 2")
		expect(c.world, "the end of the newest offsets", c.snapshot(offsetsID).End, 2)
		c.expectRemote(want)
	}
}

func TestPointWaitsForTheOutput(t *testing.T) {
	c := newPointWorld(t, -1)
	c.other.segments(1)
	c.commit(c.offsets, 1)
	c.run(pointTime)
	c.other.beginTxn()
	for offset := range int64(10) {
		c.commit(c.offsets, 2+offset)
		c.run(2 * pointTime)
		c.expectPoint("while the transaction is open", 0, 2, 1)
	}
	expect(c.world, "earlier snapshots", len(c.snapshot(offsetsID).Earlier), 2)
	expect(c.world, "the obstacle", c.taker.Stats().Point.HeldBackBy.What, "t-0")

	c.other.abortTxn(0)
	c.run(2 * pointTime)
	c.expectPoint("after the upload", 0, 4, 11)
	expect(c.world, "the obstacle", c.taker.Stats().Point.HeldBackBy, nil)
}

func TestIdlePartitionsCostAPointNothing(t *testing.T) {
	c := newPointWorld(t, time.Hour)
	c.other.segments(1)
	c.commit(c.offsets, 1)
	c.run(pointTime)
	calls := c.calls()
	c.run(snapshotInterval)
	expect(c.world, "at most the writes of the point", c.calls()-calls <= 3, true)
	expect(c.world, "the point is new", c.taker.Stats().Point.AgeMs < snapshotInterval.Milliseconds(), true)
}

func TestOverduePointIsReportedWithinThreeIntervals(t *testing.T) {
	for _, every := range []time.Duration{snapshotInterval, 10 * time.Second} {
		c := newPointWorld(t, every)
		c.taker.cfg.Interval, c.other.cfg.Interval = 30*time.Second, 30*time.Second
		c.run(10 * every)
		expect(c.world, "a warning while all is well", strings.Contains(c.output.String(), "overdue"), false)
		c.other.beginTxn()
		for c.taker.Stats().Point.AgeMs < 3*every.Milliseconds() {
			c.run(time.Second)
		}
		expect(c.world, "the point is held back", c.taker.Stats().Point.HeldBackBy != nil, true)
		c.expectLogged(`heldBackBy="t-0`)
	}
}

func TestNoUploadDelayStopsThePoints(t *testing.T) {
	for name, lag := range map[string][2]int64{"no maximum delay": {0, -1}, "a lag in time": {3600_000, -1}, "in bytes": {-1, megabyte}} {
		t.Run(name, func(t *testing.T) {
			c := newPointWorld(t, -1)
			c.settings.CopyLagMs, c.settings.CopyLagBytes = lag[0], lag[1]
			c.host(c.other, "t", topicID, 0)
			c.other.segments(1)
			c.other.produce(0, 1, c.clock.Now())
			c.commit(c.offsets, 1)
			c.run(snapshotInterval - time.Second)
			expect(c.world, "the sealed segment waits", c.manifest().Empty(), lag[0] != 0)
			c.run(10 * time.Second)
			c.expectPoint("with the topic", 0, 3, 1)
			expect(c.world, "a warning", strings.Contains(c.output.String(), "remote.copy.lag.ms"), lag[0] != 0)
		})
	}
}

// A restore would otherwise create the topic, and find no marks for it.
func TestPointWithoutADeletedTopicWaitsForThatMetadata(t *testing.T) {
	c := newSlowPoint(t)
	stored := c.image.Version
	c.taker.cfg.StoredMetadata = func() int64 { return stored }
	c.other.cfg.StoredMetadata = c.taker.cfg.StoredMetadata
	c.delete(c.other, topicID)
	d := metadata.NewDelta(c.image)
	c.must(d.ApplyAll([]metadata.Record{&metadata.RemoveTopicRecord{ID: topicID}}))
	c.image = d.Image()
	c.image.Version = stored + 1
	for _, published := range []bool{false, true} {
		c.run(20 * interval)
		expect(c.world, "the point is published", !c.taker.Stats().Point.Taken.IsZero(), published)
		stored++
	}
}
