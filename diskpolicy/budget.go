package diskpolicy

import (
	"math"
	"time"

	"kserver/internal/machine"
)

// budget decides how many commits that suit the journal are synced in their segments instead. A volume limits bytes and operations
// separately. The journal saves operations by writing bytes twice, so it exhausts the bandwidth first. The rule is:
//
//	Sync just so many commits directly that the device stays a little below its bandwidth.
//
// With too few such syncs, the device is at its bandwidth. With too many, it runs out of operations, and transfers less. So the same
// rule finds the best mix at full load, avoids a queue at a lower load, and leaves a light load to the journal.
//
// The bandwidth is known only once the device has been at that limit; see limitOf. Until then nothing changes, and that includes
// devices that run out of operations first, or have no fixed limits. A budget is a value, and its methods are pure.
type budget struct {
	syncs     float64 // per second, that rounds may spend
	bandwidth float64 // in bytes per second, or 0
	raise     float64 // the part by which the bandwidth may have grown since the device was last at that limit
	raises    int     // samples with syncs since then

	last      load
	lastLimit limit
}

// load is what a device has done per second during a sample, for all its users.
type load struct{ bytes, operations float64 }

// limit names a budget of a device.
type limit int

const (
	noLimit limit = iota
	bytesLimit
	operationsLimit
)

const (
	// minQueueTime is how much longer operations must take to show a queue. On a local disk, they vary by less with their sizes.
	minQueueTime = time.Millisecond
	// steadyChange is how much a rate at its limit may differ between two samples.
	steadyChange = 0.03
	// targetUse is the part of the bandwidth to aim at. It leaves room for the bursts of writeback.
	targetUse = 0.92
	// A sample changes the syncs by parts of the device's operations. gain applies to the distance from the target, and must be
	// small against the noise of a sample. gainAtLimit applies at the bandwidth, where that distance cannot grow.
	gain, gainAtLimit = 0.25, 0.2
	// pageBytes is what a sync writes twice anyway, because the next append continues in the last page.
	pageBytes = 4 << 10
)

// afterSample returns the budget after the device has done so much in the elapsed time.
func (b budget) afterSample(t machine.Traffic, elapsed, latency time.Duration) budget {
	bytes := t.Read + t.Written
	if t.Operations <= 0 || bytes <= 0 || t.Took < 0 || elapsed > staleTime { // idle, or a counter has wrapped
		b.syncs, b.last, b.lastLimit = 0, load{}, noLimit
		return b
	}
	now := load{float64(bytes) / elapsed.Seconds(), float64(t.Operations) / elapsed.Seconds()}
	wait := asSmallWrite(t.Took/time.Duration(t.Operations), bytes/t.Operations)
	queue := wait > latency+minQueueTime
	at := noLimit
	if queue {
		at = limitOf(b.last, now)
	}
	confirmed := at == b.lastLimit
	b.last, b.lastLimit = now, at
	if confirmed && at == bytesLimit {
		b.bandwidth = now.bytes
	}
	full := queue && at != operationsLimit && math.Abs(now.bytes-b.bandwidth) < steadyChange*b.bandwidth
	if b.syncs == 0 && !full { // a burst of writeback is no reason to begin
		return b
	}

	// The bandwidth may have been raised, which shows only with fewer syncs. So the target rises until the limit shows again.
	switch {
	case full && at == bytesLimit:
		b.raise, b.raises = 0, 0
	case confirmed && at == operationsLimit:
		b.raise += 0.02 * (1 + b.raise)
	default: // as in TCP's CUBIC, first slowly and then fast: by 8 % within 8 s, and fourfold within 17
		b.raises++
		b.raise += min(math.Pow(float64(b.raises)/500, 3), 0.05) * (1 + b.raise)
	}

	// More syncs than operations cannot have been used, and would come all at once when the load changes.
	b.syncs = min(b.syncs, now.operations)
	if full {
		b.syncs += gainAtLimit * (now.operations - b.syncs)
	}
	use := now.bytes / (b.bandwidth * (1 + b.raise))
	b.syncs = max(0, b.syncs+gain*(use-targetUse)*now.operations)
	return b
}

// limitOf returns the limit that a device with a queue is at, if two samples show it. The rate of a budget that is used up stays
// the same, while the other rate follows the sizes of the writes. A mere maximum would not tell: every load has one, and a
// volume exceeds its limits after a pause.
func limitOf(before, after load) limit {
	bytes, operations := math.Abs(before.bytes/after.bytes-1), math.Abs(before.operations/after.operations-1)
	switch {
	case bytes < min(steadyChange, operations/2):
		return bytesLimit
	case operations < min(steadyChange, bytes):
		return operationsLimit
	}
	return noLimit
}

// WorthSyncing returns how many commits of these sizes, largest first, save bandwidth if their segments are synced. Each sync
// rewrites a page, and all share a write of the file system's own journal.
func WorthSyncing(sizes []int64) (n int) {
	saved := int64(0)
	for ; n < len(sizes) && sizes[n] > 2*pageBytes; n++ {
		saved += sizes[n] - pageBytes
	}
	if saved < MinSoleBytes {
		return 0
	}
	return n
}
