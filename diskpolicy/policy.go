package diskpolicy

import "time"

// Policy makes the decisions that depend on a device. The zero value suits a fast local disk.
type Policy struct {
	dedicated bool          // the device holds only a journal; see NewJournalSampler
	latency   time.Duration // of a small write without a queue
	delay     time.Duration // of the average write in the last sample
	unqueued  int           // samples since the device last had a queue
	readRate  float64       // bytes per second; 0 until reads have delayed commits
	budget    budget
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

	// slowLatency is the latency from which it pays to overlap rounds and to save operations.
	slowLatency = 500 * time.Microsecond
	// MaxFramesInFlight bounds the rounds that overlap.
	MaxFramesInFlight = 4
	// samplesPerFrame is how many samples must find no queue at the device before one more frame may be in flight.
	samplesPerFrame = 8

	// MinStepSyncs and MaxStepSyncs bound a step. Its syncs run together, and share a write to the file system's own journal.
	MinStepSyncs = 8
	MaxStepSyncs = 64
	// stepLatency is the latency from which steps grow, so that they keep up with the producers.
	stepLatency = 4 * time.Millisecond
)

// asSmallWrite estimates how long a small write would have taken in place of one of so many bytes.
func asSmallWrite(took time.Duration, bytes int64) time.Duration {
	return took * deviceWriteBytes / time.Duration(deviceWriteBytes+bytes)
}

func (w write) asSmall() time.Duration { return asSmallWrite(w.took/w.trips, w.bytes) }

// delayOf returns how much longer a write took than its size explains.
func (p Policy) delayOf(w write) time.Duration {
	return max(0, w.took-w.trips*p.latency*time.Duration(deviceWriteBytes+w.bytes)/deviceWriteBytes)
}

// afterSample returns the policy after a sample.
func (p Policy) afterSample(s sample) Policy {
	if 0 < s.atMost && s.atMost < p.latency {
		p.latency -= (p.latency - s.atMost) / 4
	} else if s.atLeast > p.latency {
		p.latency += p.latency / 64 // slowly, so that a queue is not taken for latency
	}
	p.delay = 0
	if s.took > 0 {
		p.delay = time.Duration(s.delays / s.took * float64(time.Second))
	}
	p.unqueued++
	if p.delay > p.latency {
		p.unqueued = 0
	}
	idle := p.budget.syncs == 0
	p.readRate, p.budget = p.nextReadRate(s), p.budget.afterSample(s.traffic, s.elapsed, p.latency)
	if idle && s.read > 0 && p.readRate != minReadRate { // reads give way before syncs are spent
		p.budget.syncs = 0
	}
	return p
}

// slow reports whether the device is like a cloud volume, and not like a local disk.
func (p Policy) slow() bool { return p.latency >= slowLatency }

// latencyBytes returns the bytes that take as long to write as one latency, within limits.
func (p Policy) latencyBytes(least int64) int64 {
	return min(max(least, int64(p.latency.Seconds()*modestBandwidth)), maxSyncBytes)
}

// WorthJournaling reports whether a log's new bytes should be written twice to save some syncs. If the round syncs other
// segments anyway, these syncs would share their flush of the device, and cost less.
func (p Policy) WorthJournaling(syncs int, bytes int64, syncsAnyway bool) bool {
	if syncsAnyway && !p.dedicated {
		return bytes <= int64(syncs)*p.latencyBytes(MinSoleBytes)
	}
	return bytes <= int64(syncs)*p.latencyBytes(MinSyncBytes)
}

// WorthAFrame reports whether a round should use the journal, which costs one sync itself.
func (p Policy) WorthAFrame(syncsSaved int, bytes int64) bool {
	cheaperThanItsSync := syncsSaved == 1 && bytes <= p.latencyBytes(MinSoleBytes)
	return syncsSaved > 1 || cheaperThanItsSync
}

// FramesInFlight returns how many rounds may run at once. More and smaller frames shorten the wait for a slow device,
// but take more operations, so there is only one while the device has a queue. A fast device gets a second one if several
// threads share the work of a round: it would be idle during that work.
func (p Policy) FramesInFlight(threads int) int {
	if !p.slow() {
		return min(threads, 2)
	}
	return min(1+p.unqueued/samplesPerFrame, 1+int(p.latency/slowLatency), MaxFramesInFlight)
}

// WritebackBytes returns how many bytes a journaled segment collects before they are written back, if a round adds so many.
func (p Policy) WritebackBytes(perRound int64) int64 {
	if p.dedicated || p.slow() {
		return max(2*deviceWriteBytes, writebackRounds*perRound)
	}
	return max(minWritebackBytes, writebackRounds*perRound)
}

// Step returns the most work that a step of writeback or of a flush may do. A commit on the same device may have to wait for one.
func (p Policy) Step() (syncs int, bytes int64) {
	syncs = min(max(MinStepSyncs, int(MinStepSyncs*p.latency/stepLatency)), MaxStepSyncs)
	if p.dedicated {
		syncs = MaxStepSyncs
	}
	return syncs, int64(syncs) * MinSyncBytes
}

// JournalBytes returns the size at which a journal spreads each sync of a flush over enough bytes, if so many logs use it. A
// larger journal would only take longer to replay. A slow device also counts operations, and each sync takes about three small ones.
func (p Policy) JournalBytes(logs int) int64 {
	syncCosts := int64(8)
	if p.slow() {
		syncCosts = 16
	}
	return int64(logs) * syncCosts * p.latencyBytes(MinSyncBytes)
}
