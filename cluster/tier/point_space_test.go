package tier

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/engine"
)

func TestPointKeepsOnlyItsOwnSegments(t *testing.T) {
	for name, free := range map[string]func(*pointWorld){
		"DeleteRecords": func(c *pointWorld) { c.must(c.out.Log().SetLogStartOffset(c.out.HighWatermark())) },
		"retention": func(c *pointWorld) {
			c.config.RetentionMs = 1
			c.host(c.other, "t", topicID, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newPointWorld(t, time.Hour)
			c.other.produce(0, 2, c.clock.Now())
			c.commit(c.offsets, 1)
			c.other.SetRate(10)
			c.run(pointTime)
			c.other.segments(5)
			c.run(0)
			free(c)
			c.run(3 * interval)
			expect(c.world, "the size of the log during the upload", c.out.Log().Size(), 0)
			c.run(30 * time.Second)
			c.expectPoint("after the upload", 0, 2, 1)
		})
	}
}

// Without descriptors, a backup delays the deletion instead of keeping the files open. It yields all the same, and every time.
func TestBackupYieldsBeforeProducersDo(t *testing.T) {
	for _, files := range []int{16, 1000} {
		for _, compacted := range []bool{false, true} {
			t.Run(fmt.Sprint(files, " files, compacted: ", compacted), func(t *testing.T) {
				c := newPointWorld(t, time.Hour, func(cfg *engine.Config) { cfg.MaxOpenFiles = files })
				c.config.SegmentBytes, c.config.MinCleanableRatio = megabyte, 0.1
				b, p := c.other, c.host(c.other, "t", topicID, 0)
				if compacted {
					p = c.host(b, "c", metadata.UUID{2}, 0)
				}
				for range 3 {
					b.SetRate(100)
					b.disk.SetCapacity(100 * megabyte)
					c.fill(p, 4)
					c.run(2 * pointTime)
					c.output.Reset()
					c.fill(p, 4)
					c.fill(p, 1)
					if c.must(p.Log().Seal()); !compacted {
						c.must(p.Log().SetLogStartOffset(p.HighWatermark()))
					}
					c.must(b.logs.RunCompaction())
					c.run(pointTime)
					expect(c.world, "the log has shrunk", p.Log().Size() < 3*megabyte, files > 16)
					free, total, _ := b.disk.FreeBytes("/data")
					b.disk.SetCapacity(total - free + 3*megabyte/2)
					c.run(10 * time.Second)
					expect(c.world, "it yields while the disk has room", strings.Contains(c.output.String(), "giving up"), false)

					b.disk.SetCapacity(total - free + 9*megabyte/8) // producers stop at one
					c.run(10 * time.Second)
					c.must(b.logs.RunCompaction())
					c.expectLogged("giving up a backup")
					expect(c.world, "the log has shrunk", p.Log().Size() < 3*megabyte, true)
					expect(c.world, "files are in use", b.logs.UsesFiles(1), false)
				}
			})
		}
	}
}

func TestAbandonedUploadsSpendNoQuota(t *testing.T) {
	for _, name := range []string{"t", "c"} {
		c := newBackupWorld(t)
		b := c.broker(1)
		b.SetRate(1000)
		p := c.host(b, name, topicID, 0)
		c.fill(p, 2)
		c.must(p.Log().Seal())
		c.run(pointTime)
		expect(c.world, "the upload has its turn", b.quota.Pause(c.clock.Now()) > time.Minute, true)
		c.host(c.broker(2), name, topicID, 1, b)
		expect(c.world, "the wait of the next upload", b.quota.Pause(c.clock.Now()), 0)
	}
}

func TestUploadOfDeletedRecordsSpendsNoQuota(t *testing.T) {
	c := newBackupWorld(t)
	b := c.broker(1)
	b.SetRate(1000)
	p := c.host(b, "t", topicID, 0)
	c.fill(p, 2)
	c.must(p.Log().Seal())
	c.run(interval)
	c.must(p.Log().SetLogStartOffset(2))
	want := b.segments(1)
	c.run(3 * interval)
	c.expectRemote(want)
}
