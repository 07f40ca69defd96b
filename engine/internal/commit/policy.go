package commit

import "time"

// policy makes the decisions of the commit path that depend on the device. It is a value, and its methods are pure:
// the journal feeds it with the times that writes have taken. The zero value suits a fast local disk.
//
// It needs no figures for IOPS or bandwidth, which a volume with a burst budget hides until they are used up. Instead,
// background work is done in steps, one at a time, so a commit waits for at most one step whatever the limit is. Once the
// bandwidth is used up, budget takes commits out of the journal.
type policy struct {
	away    bool          // the journal has a device of its own
	latency time.Duration // of a small write to an idle device: a low percentile of the frames
	recent  time.Duration // the same measure, averaged over the last few frames
	calm    int           // frames since the device last had a queue
	extra   int           // syncs that a step may have beyond MinStepSyncs
}

const (
	// modestBandwidth, in bytes per second, converts a latency into the bytes that cost as much. It is the
	// baseline of a cloud volume.
	modestBandwidth = 128 << 20
	// deviceWriteBytes is the largest write that such a volume counts as one operation.
	deviceWriteBytes = 256 << 10
	// MinSyncBytes is the cost of syncing a grown file on a local disk: a metadata write and a device flush. Measured
	// with 16 KiB batches and values of 32, 128 and 512 KiB: 228, 315 and 305 MB/s for 4 partitions; 257, 382 and
	// 342 MB/s for 100 partitions.
	MinSyncBytes = 128 << 10
	maxSyncBytes = 512 << 10
	// MinSoleBytes is the cost of that metadata write alone: a 4 KiB sync took 0.19 ms in allocated blocks, and
	// 0.29 ms in a growing file.
	MinSoleBytes = 32 << 10
	// minWritebackBytes bounds the I/O that a small round on a local disk may wait for: at 8 MB/s in 4 KiB requests
	// over 16 partitions, p99 was the same for 16 to 64 KiB and doubled at 256 KiB.
	minWritebackBytes = 64 << 10
	// writebackRounds: with 16 KiB batches at full speed, writeback after 8 rounds raised throughput by 15 % at the
	// same p99. A value of 32 added no throughput and nearly doubled p99.
	writebackRounds = 8

	// slowLatency is the latency from which it pays to overlap rounds and to save operations. Below it, a hand-off
	// between goroutines costs too much of a round.
	slowLatency       = 500 * time.Microsecond
	maxFramesInFlight = 4
	// calmFrames is how many frames must find no queue at the device before one more may be in flight.
	calmFrames = 64

	// The syncs of a step run together, and share a write to the file system's own journal.
	MinStepSyncs = 8
	maxStepSyncs = 64
	// A step should take at most stepLatencies, of which it needs three on an idle device, or minStepTime.
	stepLatencies = 6
	minStepTime   = 2 * time.Millisecond
	// awayStepTime is the limit if commits do not wait for steps, because they use another device.
	awayStepTime = 50 * time.Millisecond
)

// asSmallWrite estimates how long a small write would have taken in place of one of so many bytes.
func asSmallWrite(took time.Duration, bytes int64) time.Duration {
	return took * deviceWriteBytes / time.Duration(deviceWriteBytes+bytes)
}

// lowPercentile returns the estimate of a device's latency after another sample. It is 0 before the first.
func lowPercentile(latency, sample time.Duration) time.Duration {
	switch {
	case latency == 0:
		return sample
	case sample < latency:
		return latency - (latency-sample)/8
	}
	return latency + min(sample-latency, latency)/256 // slowly, so that a queue is not taken for latency
}

// afterFrame returns the policy after the write of a journal frame.
func (p policy) afterFrame(took time.Duration, bytes int64) policy {
	sample := asSmallWrite(took, bytes)
	if p.latency == 0 {
		p.recent = sample
	}
	p.latency = lowPercentile(p.latency, sample)
	p.recent += (sample - p.recent) / 8
	if p.calm = min(p.calm+1, maxFramesInFlight*calmFrames); p.recent > 2*p.latency {
		p.calm = 0
	}
	return p
}

// afterStep returns the policy after a step of background work. full says that there was work for a larger step.
func (p policy) afterStep(took time.Duration, full bool) policy {
	limit := max(minStepTime, stepLatencies*p.latency)
	if p.away {
		limit = awayStepTime
	}
	switch {
	case took > limit:
		p.extra /= 2
	case full:
		p.extra = min(p.extra+1, maxStepSyncs-MinStepSyncs)
	}
	return p
}

// slow reports whether the device is like a cloud volume, and not like a local disk.
func (p policy) slow() bool { return p.latency >= slowLatency }

// latencyBytes returns the bytes that take as long to write as one latency, within limits.
func (p policy) latencyBytes(least int64) int64 {
	return min(max(least, int64(p.latency.Seconds()*modestBandwidth)), maxSyncBytes)
}

// worthJournaling reports whether a log's new bytes should be written twice to save some syncs. If the round syncs other
// segments anyway, these syncs would share their flush of the device, and cost less.
func (p policy) worthJournaling(syncs int, bytes int64, syncsAnyway bool) bool {
	if syncsAnyway && !p.away {
		return bytes <= int64(syncs)*p.latencyBytes(MinSoleBytes)
	}
	return bytes <= int64(syncs)*p.latencyBytes(MinSyncBytes)
}

// worthAFrame reports whether a round should use the journal, which costs one sync itself.
func (p policy) worthAFrame(syncsSaved int, bytes int64) bool {
	return syncsSaved > 1 || syncsSaved == 1 && bytes <= p.latencyBytes(MinSoleBytes)
}

// framesInFlight returns how many rounds may run at once. More and smaller frames shorten the wait for a slow device,
// but take more operations, so there is only one while the device has a queue. A fast device gets a second one if several
// threads share the work of a round: it would be idle during that work.
func (p policy) framesInFlight(threads int) int {
	if !p.slow() {
		return min(threads, 2)
	}
	return min(1+p.calm/calmFrames, 1+int(p.latency/slowLatency), maxFramesInFlight)
}

// writebackBytes returns how many bytes a journaled segment collects before they are written back, if a round adds so many.
func (p policy) writebackBytes(perRound int64) int64 {
	if p.away || p.slow() {
		return max(2*deviceWriteBytes, writebackRounds*perRound)
	}
	return max(minWritebackBytes, writebackRounds*perRound)
}

// step returns the most work that a step of writeback or of a flush may do.
func (p policy) step() (syncs int, bytes int64) {
	syncs = MinStepSyncs + p.extra
	return syncs, int64(syncs) * MinSyncBytes
}

// journalBytes returns the size at which a journal spreads each sync of a flush over enough bytes, if so many logs use it. A
// larger journal would only take longer to replay. A slow device also counts operations, and each sync takes about three small ones.
func (p policy) journalBytes(logs int) int64 {
	syncCosts := int64(8)
	if p.slow() {
		syncCosts = 16
	}
	return int64(logs) * syncCosts * p.latencyBytes(MinSyncBytes)
}

// flushPace tells a flush how far it should be, so that it takes no more of the device than it must. The journal had room
// bytes when the flush began, and rounds have used some since. The keeper works until the part due is done. If not even
// the part overdue is, the rounds help.
func flushPace(used, room int64) (due, overdue float64) {
	part := float64(used) / float64(max(room, 1))
	return part / 0.7, (part - 0.2) / 0.7
}
