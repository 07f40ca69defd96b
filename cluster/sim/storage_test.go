package sim

import (
	"strings"
	"testing"
	"time"

	"kserver/engine/vfs"
)

// storageStory runs a story with a controller, two brokers, and a topic of ten partitions that no client uses by itself.
func storageStory(t *testing.T, replicas int, story func(c *costRun, m *meter)) {
	t.Parallel()
	r := simulate(Config{}, func(w *world) {
		c, m := &costRun{world: w, topics: []string{costPrefix + "t"}, each: 10}, &meter{cost{}}
		w.checks.off, w.wrapDisk = true, func(disk vfs.FS) vfs.FS { return meteredFS{disk, m} }
		w.overrides.set(costPeriod.Milliseconds(), "log.retention.check.interval.ms")
		w.overrides.set(time.Hour.Milliseconds(), "log.flush.offset.checkpoint.interval.ms")
		w.overrides.set(reserveBytes, "log.dir.reserve.bytes")
		s := plainShape(3)
		s.Roles, s.Replicas, s.MinISR = layout(1, 0, 2), replicas, 1
		w.begin(s)
		c.change(createTopics(newTopic(c.topics[0], c.each, replicas)))
		c.produceAll()
		story(c, m)
	})
	if r.Err != nil {
		t.Fatal(r.Err)
	}
}

// After a crash, the stored high watermark is old.
func TestRetentionAfterACrashNeedsNoClient(t *testing.T) {
	storageStory(t, 1, func(c *costRun, _ *meter) {
		c.restart(func(m *machine) { m.die(false) })
		c.alter("retention.ms", 1)
		c.expectEmpty()
	})
}

// A full follower does not fetch what it cannot store. It still follows DeleteRecords, and catches up when it has space.
func TestFullFollowerFetchesNoRecords(t *testing.T) {
	storageStory(t, 2, func(c *costRun, m *meter) {
		full, leader := c.victim(), c.machine(3)
		full.disk.SetCapacity(reserveBytes / 2)
		c.run(10*time.Second, nil)
		c.produceTo(leader, 1)
		c.run(time.Minute, nil)
		m.cost = cost{}
		c.run(costPeriod, nil)
		for what := range m.cost {
			if n, _ := m.cost.of(what); what.unit == bytesRead && strings.HasSuffix(what.file, ".log") && !strings.Contains(what.file, "metadata") {
				c.failf("%s: %d on an idle cluster", what, n)
			}
		}
		c.deleteRecords()
		c.expectEmpty()
		c.produceTo(leader, 1)
		if c.run(time.Minute, nil); c.degraded() == "" {
			c.failf("the follower is not full")
		}
		full.disk.SetCapacity(100 * reserveBytes)
		c.expect("the follower does not catch up", c.degraded)
	})
}
