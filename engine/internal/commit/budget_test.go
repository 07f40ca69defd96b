package commit

import (
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	"kserver/internal/clock"
	"kserver/internal/machine"
)

// volumeModel runs rounds on a deviceModel, in virtual time. Producers send batches to random partitions.
type volumeModel struct {
	device   deviceModel
	random   *rand.Rand
	offered  float64 // bytes per second
	inFlight int     // the most batches in a round
	unsynced []int64 // journaled bytes of each partition that await writeback
	// fixed, unless it is negative, replaces the syncs per second that the budget allows.
	fixed float64

	budget                  budget
	now, sampledAt, spentAt time.Duration
	traffic                 machine.Traffic // since sampledAt
	waiting                 float64         // bytes that the producers want to send
}

const modelBatch = 16 << 10

func newVolumeModel(d deviceModel, seed uint64, fixed float64) *volumeModel {
	return &volumeModel{
		device: d, random: rand.New(rand.NewPCG(seed, 0)), offered: 4 << 30, inFlight: 160, unsynced: make([]int64, 48), fixed: fixed,
	}
}

// write begins some writes, and returns when they end.
func (m *volumeModel) write(writes int, bytes int64) time.Duration {
	if writes += int(bytes / deviceWriteBytes); bytes == 0 {
		return m.now
	}
	took := m.device.write(m.now, writes, bytes)
	m.traffic.Operations += int64(writes)
	m.traffic.Written += bytes
	m.traffic.Took += time.Duration(writes) * took
	return m.now + took
}

// round commits some batches, and returns the syncs that it has spent.
func (m *volumeModel) round(batches int) (syncs int) {
	if elapsed := m.now - m.sampledAt; elapsed >= sampleTime {
		m.budget, m.traffic, m.sampledAt = m.budget.afterSample(m.traffic, elapsed), machine.Traffic{}, m.now
	}
	if m.fixed >= 0 {
		m.budget.syncs = m.fixed
	}
	commits := make([]int64, len(m.unsynced))
	for range batches {
		commits[m.random.IntN(len(commits))] += modelBatch
	}
	sizes := slices.Sorted(slices.Values(commits))
	slices.Reverse(sizes)
	if syncs = worthSyncing(sizes[:min(len(sizes), m.budget.allows(m.now-m.spentAt))]); syncs > 0 {
		m.spentAt = m.now
	}
	frame, direct := int64(batches*modelBatch), int64(0)
	for _, size := range sizes[:syncs] {
		i := slices.Index(commits, size)
		frame, direct = frame-size, direct+m.unsynced[i]+size+pageBytes
		commits[i], m.unsynced[i] = 0, 0
	}
	for i, size := range commits {
		if m.unsynced[i] += size; m.unsynced[i] >= 2*deviceWriteBytes {
			m.write(1, m.unsynced[i])
			m.unsynced[i] = 0
		}
	}
	m.now = m.write(1, frame)
	m.now = m.write(syncs, direct)
	m.now = m.write(syncs, int64(syncs)<<10) // the new sizes of the files
	return syncs
}

// outcome describes the second half of a run.
type outcome struct {
	rate    float64 // committed bytes per second
	syncs   int
	longest time.Duration // round
}

func (m *volumeModel) run(d time.Duration) (o outcome) {
	for start := m.now; m.now < start+d; {
		began, batches := m.now, min(m.inFlight, int(m.waiting/modelBatch))
		syncs := m.round(batches)
		m.now += time.Duration(m.random.Int64N(int64(200 * time.Microsecond))) // the work between rounds
		m.waiting = min(m.waiting+m.offered*(m.now-began).Seconds()-float64(batches*modelBatch), float64(m.inFlight*modelBatch))
		if began >= start+d/2 {
			o = outcome{o.rate + float64(batches*modelBatch)/(d/2).Seconds(), o.syncs + syncs, max(o.longest, m.now-began)}
		}
	}
	return o
}

// idleModel returns a model whose budget has seen the device without a queue, as it does when a broker starts.
func idleModel(d deviceModel, seed uint64) *volumeModel {
	m := newVolumeModel(d, seed, -1)
	full := m.offered
	m.offered = 1 << 20
	m.run(time.Second)
	m.offered = full
	return m
}

// bestFixed returns the rates of a full device without spare syncs, and with the best constant number of them.
func bestFixed(d deviceModel) (none, best float64) {
	none = newVolumeModel(d, 0, 0).run(4 * time.Second).rate
	for syncs := d.iops; syncs > d.iops/16; syncs /= 1.25 {
		best = max(best, newVolumeModel(d, 0, syncs).run(4*time.Second).rate)
	}
	return none, max(none, best)
}

var volumes = []struct {
	name string
	deviceModel
	gain float64 // at least, over the journal alone
}{
	{"baseline", deviceModels["cloud"], 1.33},
	{"few operations", deviceModel{latency: 1500 * time.Microsecond, iops: 800, bandwidth: 200 << 20}, 0.97},
	{"little bandwidth", deviceModel{latency: 900 * time.Microsecond, iops: 16_000, bandwidth: 64 << 20}, 1.6},
	{"large", deviceModel{latency: 500 * time.Microsecond, iops: 12_000, bandwidth: 400 << 20}, 1.33},
	{"high latency", deviceModel{latency: 5 * time.Millisecond, iops: 3000, bandwidth: 125 << 20}, 1.33},
	{"small", deviceModels["small"], 0.97},
}

// The rule finds a mix near the best without knowing the limits, and again when they change to those of any other volume.
func TestBudgetFillsAVolume(t *testing.T) {
	for i, first := range volumes {
		for j, second := range volumes {
			m := idleModel(first.deviceModel, uint64(i*len(volumes)+j))
			got, gain, ofBest := m.run(6*time.Second), first.gain, 0.85
			if i != j {
				m.device.iops, m.device.bandwidth = second.iops, second.bandwidth
				got, gain, ofBest = m.run(20*time.Second), 0.97, 0.75
			}
			none, best := bestFixed(deviceModel{latency: first.latency, iops: second.iops, bandwidth: second.bandwidth})
			if got.rate < gain*none || got.rate < ofBest*best {
				t.Errorf("%s, then %s: %.0f MB/s; the journal alone has %.0f, and the best mix %.0f",
					first.name, second.name, got.rate/1e6, none/1e6, best/1e6)
			}
		}
	}
}

// A load that the journal alone cannot carry is committed without a queue. A lighter one goes back to the journal.
func TestBudgetSpendsOnlyWhatALoadNeeds(t *testing.T) {
	m := idleModel(deviceModels["cloud"], 1)
	m.offered = 75e6
	if got := m.run(10 * time.Second); got.rate < 0.99*m.offered || got.longest > 25*time.Millisecond {
		t.Errorf("above the journal's limit: %+v", got)
	}
	m.offered = 40e6
	if got := m.run(10 * time.Second); got.syncs > 0 {
		t.Errorf("below that limit: %+v", got)
	}
}

// Few producers wait for each round, so syncs that are no longer needed slow them down without any queue at the device.
func TestBudgetNoticesMoreBandwidth(t *testing.T) {
	for _, d := range []deviceModel{deviceModels["cloud"], {latency: 2 * time.Millisecond, iops: 16_000, bandwidth: 64 << 20}} {
		m := idleModel(d, 1)
		if m.inFlight = 40; m.run(10*time.Second).syncs == 0 {
			t.Fatal("the device was not full")
		}
		m.device.bandwidth *= 8
		if got := m.run(40 * time.Second); got.syncs > int(d.iops)/10 {
			t.Errorf("%+v, %+v", got, m.budget)
		}
	}
}

// A steady load can look like the limit while the device is slow for another reason. That mistake must not last.
func TestBudgetCorrectsAWrongBandwidth(t *testing.T) {
	m := idleModel(deviceModel{latency: time.Millisecond, iops: 100_000, bandwidth: 1 << 30}, 1)
	m.budget.bandwidth, m.offered = 100e6, 200e6
	if got := m.run(40 * time.Second); got.syncs > 0 {
		t.Errorf("%+v, %+v", got, m.budget)
	}
}

// The counters of a volume at its limit of operations are noisy, and now and then look like a limit of bytes. The spreads are those
// of an emulated volume.
func TestBudgetSpendsNoScarceOperations(t *testing.T) {
	const samples = 6000
	random, spending := rand.New(rand.NewPCG(1, 0)), 0
	b := budget{latency: time.Millisecond}
	for range samples {
		operations, bytes := 1000*(1+0.012*random.NormFloat64()), 130e6*(1+0.08*random.NormFloat64())
		sample := machine.Traffic{Operations: int64(operations), Written: int64(bytes), Took: 10 * time.Second}
		if b = b.afterSample(sample, time.Second); b.syncs > 0 {
			spending++
		}
	}
	if spending > samples/100 {
		t.Errorf("it spent operations after %d of %d samples", spending, samples)
	}
}

// Producers with a fixed rate write the same bytes in every sample, and a local disk's latency easily triples with their size.
func TestBudgetTakesNoFixedRateForTheBandwidth(t *testing.T) {
	b := budget{latency: 100 * time.Microsecond}
	for i := range int64(10) {
		sample := machine.Traffic{Operations: 250 + 30*(i%2), Written: 12e6, Took: sampleTime}
		if b = b.afterSample(sample, sampleTime); b.syncs > 0 {
			t.Fatalf("%+v", b)
		}
	}
}

func TestWorthSyncing(t *testing.T) {
	for _, c := range []struct {
		sizes []int64
		want  int
	}{
		{nil, 0},
		{[]int64{16 << 10, 16 << 10}, 0}, // the file system's journal would take what they save
		{[]int64{16 << 10, 16 << 10, 16 << 10, 8 << 10}, 3},
		{slices.Repeat([]int64{1 << 10}, 1000), 0},
	} {
		if got := worthSyncing(c.sizes); got != c.want {
			t.Errorf("%d of %v, want %d", got, c.sizes, c.want)
		}
	}
}

// meteredBench is a bench whose device has counters.
type meteredBench struct {
	*bench
	traffic machine.Traffic
	failure error
}

// round commits to all logs after the device has done some operations, and returns the logs that were synced directly.
func (b *meteredBench) round(elapsed time.Duration, operations int64, each time.Duration) (synced []int) {
	b.dir.Clock.(*clock.Manual).Advance(elapsed)
	b.traffic.Operations += operations
	b.traffic.Written += 100 << 10
	b.traffic.Took += time.Duration(operations) * each
	for i, l := range b.logs {
		b.append(int64(40+i)<<10, l)
	}
	b.Step()
	for i, l := range b.logs {
		if l.End() != l.appends {
			b.t.Fatalf("log %d is not durable", i)
		} else if l.RecoveryPoint() == l.appends {
			synced = append(synced, i)
		}
	}
	return synced
}

// Rounds read the device's counters, and sync their largest commits while it is at its bandwidth.
func TestRoundsSpendTheBudget(t *testing.T) {
	const queued = 9 * time.Millisecond
	// fill returns the logs that are synced directly in the first round at the limit.
	fill := func(journalDir string) (*meteredBench, []int) {
		b := &meteredBench{bench: newBench(t, 8, MinJournalFiles<<20)}
		b.cfg.JournalDir, b.cfg.Traffic = journalDir, func() (machine.Traffic, error) { return b.traffic, b.failure }
		for i := range int64(5) {
			if synced := b.round(sampleTime, 10+i, time.Millisecond); synced != nil {
				t.Fatalf("without a queue, %v were synced", synced)
			}
		}
		b.round(sampleTime, 10, queued)
		return b, b.round(sampleTime, 15, queued)
	}
	if _, synced := fill("/data"); synced != nil {
		t.Errorf("with the journal on another device, %v were synced", synced)
	}
	for name, next := range map[string]func(*meteredBench) []int{
		"at once":          func(b *meteredBench) []int { return b.round(time.Millisecond, 1, queued) },
		"after a pause":    func(b *meteredBench) []int { return b.round(2*staleTime, 3000, queued) },
		"without counters": func(b *meteredBench) []int { b.failure = syscall.EMFILE; return b.round(sampleTime, 10, queued) },
	} {
		b, synced := fill("")
		if !slices.Equal(synced, []int{5, 6, 7}) || b.Stats().Journal.Bypassed != 3 {
			t.Errorf("at the limit, %v were synced: %+v", synced, b.Stats().Journal)
		}
		if synced := next(b); synced != nil {
			t.Errorf("%s, %v were synced", name, synced)
		}
	}
}
