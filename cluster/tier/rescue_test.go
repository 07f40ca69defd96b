package tier

import (
	"errors"
	"testing"
)

// While the store is down, a shutdown waits only for deleted records that the store lacks.
func TestShutdownAwaitsNoOrdinaryUpload(t *testing.T) {
	c := newHistoryWorld(t, day)
	c.work(2 * snapshotInterval)
	stored := c.manifest().End()
	c.store.SetOutage(errors.New("down"))
	c.other.produce(0, 2, c.clock.Now())
	c.must(c.out.Log().SetLogStartOffset(stored))
	c.run(snapshotInterval)
	expect(c.world, "uploads to wait for", len(c.other.lastRescues()), 0)
	c.must(c.out.Log().SetLogStartOffset(stored + 1))
	expect(c.world, "uploads to wait for after a deletion", len(c.other.lastRescues()), 1)
}
