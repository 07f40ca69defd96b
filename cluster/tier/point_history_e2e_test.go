//go:build e2e

package tier

import (
	"bytes"
	"slices"
	"testing"
	"time"
)

func TestBucketLevelsOffInAMonth(t *testing.T) {
	const interval = 20 * time.Minute
	c := newHistoryWorldOf(t, day, interval)
	c.setRetention(3 * day.Milliseconds())
	var objects, size, calls [30]int
	for i := range objects {
		before := c.calls()
		for range 4 {
			c.work(day / 4)
			c.must(c.offsets.Log().Seal())
			c.must(c.taker.logs.RunCompaction())
		}
		objects[i], size[i] = c.size()
		calls[i] = c.calls() - before
	}
	t.Logf("by day:\nobjects %v\nbytes %v\ncalls %v", objects, size, calls)
	for name, n := range map[string][30]int{"objects": objects, "bytes": size, "calls": calls} {
		if slices.Max(n[10:]) > slices.Max(n[:10])*21/20 {
			t.Errorf("the %s keep growing: %v", name, n)
		}
	}
	expect(c.world, "most pieces are merged", c.manifest().Segments() < int(3*day/interval/2), true)
	c.expectAllPoints()
}

func TestWrongRetentionCanBeUndoneTheNextMorning(t *testing.T) {
	c := newHistoryWorldOf(t, day, 5*time.Minute)
	c.work(100 * time.Minute)
	had := len(c.records)
	c.setRetention(1)
	c.work(3 * time.Hour)
	c.host(c.other, "t", topicID, 1) // the next leader must find the segments that the points need
	c.work(6 * time.Hour)

	kept := c.expectAllPoints()
	expect(c.world, "a copy has all records from before the mistake", bytes.HasPrefix(c.copiedRecords(), c.records[:had]), true)
	expect(c.world, "points of more than an hour ago are thinned out", len(kept) <= 12+11+4, true)

	c.work(day)
	expect(c.world, "the records are gone after a day", len(c.store.Keys(first.Prefix()+"00000000000000000000")), 0)
	expect(c.world, "objects of points", len(c.store.Keys("backup/history/")), len(c.points().History))
}
