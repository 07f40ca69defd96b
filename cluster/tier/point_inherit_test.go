package tier

import (
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/tier/backup"
	"kserver/protocol/recordbatch"
)

// move moves the only replica of a topic to a broker, with its records below an offset.
func (c *pointWorld) move(p *replica.Partition, from, to *broker, end int64) *replica.Partition {
	batches, err := p.Log().ReadBatches(0, 100*megabyte)
	c.must(err)
	name, epoch := p.TopicPartition().Topic, p.Leadership().LeaderEpoch
	t := &metadata.Topic{Name: name, ID: p.TopicID(), Partitions: []*metadata.Partition{
		{Leader: from.id, LeaderEpoch: epoch, PartitionEpoch: epoch, Replicas: []int32{from.id, to.id}, ISR: []int32{from.id}},
	}}
	c.must(to.replicas.Apply(t, replica.Settings{Log: p.Log().Config(), MinISR: 1}, false))
	next, _ := to.replicas.Partition(name, 0)
	for b, rest, err := recordbatch.Next(batches); err == nil && b.BaseOffset() < end; b, rest, err = recordbatch.Next(rest) {
		_, err := next.Log().AppendAsFollower(b, epoch)
		c.must(err)
	}
	return c.host(to, name, t.ID, epoch+1, from)
}

// newSlowPoint returns a world whose pending point waits for both partitions, which have later records.
func newSlowPoint(t *testing.T) *pointWorld {
	c := newPointWorld(t, time.Hour)
	c.other.produce(0, 2, c.clock.Now())
	c.commit(c.offsets, 1)
	c.taker.SetRate(20)
	c.other.SetRate(20)
	c.run(snapshotInterval)
	c.other.produce(0, 2, c.clock.Now())
	c.commit(c.offsets, 3)
	return c
}

func TestNextLeaderFinishesThePoint(t *testing.T) {
	for name, before := range map[string]func(*pointWorld){
		"at once": func(*pointWorld) {},
		"after a crash": func(c *pointWorld) {
			c.run(2 * interval)
			c.other.Close(func() {})
		},
		"after several moves": func(c *pointWorld) {
			c.out = c.move(c.out, c.other, c.taker, 4)
			c.run(2 * interval)
			c.out = c.move(c.out, c.taker, c.other, 4)
			c.run(2 * interval)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newSlowPoint(t)
			before(c)
			c.taker.SetRate(megabyte)
			c.must(c.move(c.out, c.other, c.taker, 4).Log().Seal()) // this segment ends after the point
			c.run(10 * interval)
			c.expectPoint("after the move", 0, 2, 1)
			expect(c.world, "the end of the uploads", c.manifest().End(), 4)
		})
	}
}

func TestFormerLeaderFinishesItsSnapshot(t *testing.T) {
	c := newSlowPoint(t)
	c.must(c.move(c.offsets, c.taker, c.other, 2).Log().Seal())
	c.run(0)
	c.must(c.other.logs.RunCompaction()) // the new leader no longer has the offset of the point
	c.run(30 * interval)
	c.expectPoint("after the move", 0, 2, 1)
	expect(c.world, "files are in use", c.taker.logs.UsesFiles(1), false)
}

func TestNextLeaderGivesUpAPointThatItCannotComplete(t *testing.T) {
	for name, change := range map[string]func(*pointWorld){
		"other records": func(c *pointWorld) {
			c.move(c.out, c.other, c.taker, 1)
			c.taker.produce(0, 3, c.clock.Now())
		},
		"deleted records": func(c *pointWorld) {
			p := c.move(c.out, c.other, c.taker, 4)
			c.run(0)
			c.must(p.Log().SetLogStartOffset(1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newSlowPoint(t)
			c.taker.SetRate(megabyte)
			change(c)
			c.run(10 * interval)
			points, err := backup.LoadPoints(c.Context(), c.store)
			c.must(err)
			expect(c.world, "the point is given up", points.Safe == nil && points.Pending == nil, true)
			c.run(pointTime)
			c.expectPoint("that follows", c.taker.log().LogStartOffset(), 4, 3)
		})
	}
}

// No leader stays for as long as the quota needs for the records.
func TestPointOutlastsMovesUnderAQuota(t *testing.T) {
	c := newSlowPoint(t)
	from, to := c.other, c.taker
	for range 15 {
		c.out, from, to = c.move(c.out, from, to, 4), to, from
		c.run(2 * interval)
	}
	c.expectPoint("during the moves", 0, 2, 1)
}
