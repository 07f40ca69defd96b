package diskpolicy

import (
	"slices"
	"testing"
	"time"

	"kserver/internal/machine"
)

const (
	burst     = 100 * ms
	saturated = 4000 // MB/s
)

var (
	local   = volume{latency: ms / 8, mb: 1200, iops: 1e5}
	sata    = volume{latency: ms, mb: 460, iops: 1e5}
	noisy   = volume{latency: ms, mb: 460, iops: 1e5, stall: 20 * ms, each: 200 * ms}
	quota   = volume{latency: ms / 4, mb: 600, iops: 1e5, burst: burst}
	cloud   = volume{latency: ms * 9 / 10, mb: 131, iops: 3000, burst: burst}
	strict  = volume{latency: ms, mb: 131, iops: 3000}
	large   = volume{latency: ms / 2, mb: 420, iops: 12_000, burst: burst}
	narrow  = volume{latency: ms * 9 / 10, mb: 67, iops: 16_000, burst: burst}
	fewIOPS = volume{latency: 3 * ms, mb: 250, iops: 500, burst: burst}
	remote  = volume{latency: 10 * ms, mb: 131, iops: 3000, burst: burst}
)

func TestWorkloads(t *testing.T) {
	for _, c := range []struct {
		name string
		volume
		workload
		want outcome // the least rates, and the highest p99
	}{
		{"local, backlog", local, workload{mb: 80, reads: 4}, outcome{produced: 79, read: 900, p99: 5 * ms}},
		{"local, large batches", local, workload{mb: 200, batch: mib, reads: 2}, outcome{produced: 190, read: 700, p99: 10 * ms}},
		{"slower disk, backlog", sata, workload{mb: 60, reads: 2}, outcome{produced: 59, read: 270, p99: 10 * ms}},
		{"stalls are not the readers' fault", noisy, workload{mb: 60, reads: 2}, outcome{produced: 59, read: 150, p99: 30 * ms}},
		{"light load", quota, workload{mb: 1, reads: 2}, outcome{produced: 0.9, read: 500, p99: 4 * ms}},
		{"cloud", cloud, workload{mb: 40}, outcome{produced: 39, p99: 2 * ms}},
		{"cloud, backlog", cloud, workload{mb: 15, reads: 1}, outcome{produced: 14, read: 85, p99: 12 * ms}},
		{"cloud, many readers", cloud, workload{mb: 40, reads: 4}, outcome{produced: 39, read: 35, p99: 20 * ms}},
		{"cloud, large read-ahead", cloud, workload{mb: 15, reads: 1, ahead: 5}, outcome{produced: 14, read: 70, p99: 34 * ms}},
		{"cloud, large batches", cloud, workload{mb: 40, batch: 256 * kib, reads: 1}, outcome{produced: 38, read: 75, p99: 25 * ms}},
		{"cloud, more than the journal carries", cloud, workload{mb: 75}, outcome{produced: 74, p99: 50 * ms}},
		{"cloud, saturated", cloud, workload{mb: saturated}, outcome{produced: 88, p99: 60 * ms}},
		{"cloud, saturated, backlog", cloud, workload{mb: 200, reads: 4}, outcome{produced: 85, read: 7, p99: 60 * ms}},
		{"cloud, saturated, replica", cloud, workload{mb: 200, reads: 4, why: ForReplica}, outcome{produced: 45, read: 60, p99: 60 * ms}},
		{"no burst, backlog", strict, workload{mb: 15, reads: 1}, outcome{produced: 14, read: 40, p99: 15 * ms}},
		{"few operations, backlog", fewIOPS, workload{mb: 15, reads: 1}, outcome{produced: 14, read: 25, p99: 25 * ms}},
		{"few operations, saturated", fewIOPS, workload{mb: saturated}, outcome{produced: 55, p99: 250 * ms}},
		{"high latency, backlog", remote, workload{mb: 15, reads: 1}, outcome{produced: 14, read: 40, p99: 25 * ms}},
		{"large, saturated", large, workload{mb: saturated}, outcome{produced: 320, p99: 30 * ms}},
		{"narrow, saturated", narrow, workload{mb: saturated}, outcome{produced: 53, p99: 100 * ms}},
	} {
		for seed := range uint64(2) {
			got := newModel(c.volume, c.workload, seed).run(20 * time.Second)
			report := t.Logf
			if got.produced < c.want.produced || got.read < c.want.read || got.p99 > c.want.p99 {
				report = t.Errorf
			}
			report("%s, seed %d: %+v", c.name, seed, got)
		}
	}
}

// A rule stays only if it gains a tenth on some workload.
func TestEachRulePays(t *testing.T) {
	var (
		produced = func(o outcome) float64 { return o.produced }
		read     = func(o outcome) float64 { return o.read }
		p50      = func(o outcome) float64 { return 1 / o.p50.Seconds() }
		p99      = func(o outcome) float64 { return 1 / o.p99.Seconds() }
	)
	for _, c := range []struct {
		rule string
		volume
		workload
		gain    func(outcome) float64
		without func(*Sampler)
	}{
		{"a slow device journals larger commits", remote, workload{mb: 15, batch: 200 * kib}, p50,
			func(s *Sampler) { s.policy.latency = min(s.policy.latency, ms) }},
		{"frames overlap", cloud, workload{mb: 40}, p50, func(s *Sampler) { s.policy.unqueued = 0 }},
		{"but not at a queue", fewIOPS, workload{mb: 15}, p50, func(s *Sampler) { s.policy.unqueued = MaxFramesInFlight * samplesPerFrame }},
		{"spare syncs", cloud, workload{mb: saturated}, produced, func(s *Sampler) { s.policy.budget = budget{} }},
		{"reads have a rate", cloud, workload{mb: 40, reads: 4}, p50, func(s *Sampler) { s.policy.readRate = 0 }},
		{"only a standing delay counts", noisy, workload{mb: 60, reads: 2}, read, func(s *Sampler) { s.previousDelay = time.Hour }},
		{"replicas catch up", cloud, workload{mb: 200, reads: 4, why: ForReplica}, read, func(s *Sampler) { clear(s.reads.credit[:]) }},
		{"consumers catch up", strict, workload{mb: 15, growth: 70, reads: 1}, read, func(s *Sampler) { clear(s.reads.credit[:]) }},
		{"a queue is no latency", cloud, workload{mb: 15, reads: 1}, p99,
			func(s *Sampler) { s.policy.latency = max(s.policy.latency, s.policy.delay) * 101 / 100 }},
	} {
		with, without := newModel(c.volume, c.workload, 1), newModel(c.volume, c.workload, 1)
		without.without = c.without
		a, b := with.run(20*time.Second), without.run(20*time.Second)
		report := t.Logf
		if c.gain(a) < 1.1*c.gain(b) {
			report = t.Errorf
		}
		report("%s: %+v, and without that %+v", c.rule, a, b)
	}
}

// The budget finds a good mix again when a volume's limits change.
func TestBudgetFollowsTheLimits(t *testing.T) {
	for i, first := range []volume{cloud, large, narrow, fewIOPS} {
		for _, second := range []volume{cloud, large, narrow, fewIOPS} {
			second.latency = first.latency
			m, plain := newModel(first, workload{mb: saturated}, uint64(i)), newModel(second, workload{mb: saturated}, 0)
			plain.without = func(s *Sampler) { s.policy.budget = budget{} }
			m.run(6 * time.Second)
			m.volume = second
			m.run(10 * time.Second)
			if got, journal := m.run(12*time.Second), plain.run(8*time.Second); got.produced < 0.9*journal.produced {
				t.Errorf("%+v, then %+v: %.0f MB/s; the journal alone has %.0f", first, second, got.produced, journal.produced)
			}
		}
	}
}

func TestBudgetSpendsOnlyWhatALoadNeeds(t *testing.T) {
	m := newModel(cloud, workload{mb: 75}, 1)
	if m.run(10*time.Second).spent == 0 {
		t.Fatal("the device was not full")
	}
	if m.workload.mb = 40; m.run(20*time.Second).spent > 0 {
		t.Errorf("below the journal's limit: %+v", m.outcome)
	}
}

// Few producers wait for each round, so syncs that are no longer needed slow them down without any queue at the device.
func TestBudgetNoticesMoreBandwidth(t *testing.T) {
	m := newModel(cloud, workload{mb: saturated, inFlight: 40}, 1)
	if m.run(10*time.Second).spent == 0 {
		t.Fatal("the device was not full")
	}
	m.volume.mb *= 8
	if m.run(20 * time.Second); m.run(10*time.Second).spent > int(m.iops)/10 {
		t.Errorf("%+v, %+v", m.outcome, m.sampler.policy)
	}
}

// A steady load can look like the limit while the device is slow for another reason. That mistake must not last.
func TestBudgetCorrectsAWrongBandwidth(t *testing.T) {
	m := newModel(volume{latency: ms, mb: 1000, iops: 1e5}, workload{mb: 200}, 1)
	m.sampler.policy.budget = budget{bandwidth: 100e6, syncs: 1000}
	if m.run(20 * time.Second); m.run(4*time.Second).spent > 0 {
		t.Errorf("%+v, %+v", m.outcome, m.sampler.policy)
	}
}

// Producers with a fixed rate write the same bytes in every sample, and a local disk's latency easily triples with their size.
func TestBudgetTakesNoFixedRateForTheBandwidth(t *testing.T) {
	var b budget
	for i := range int64(10) {
		traffic := machine.Traffic{Operations: 250 + 30*(i%2), Written: 12e6, Took: sampleTime}
		if b = b.afterSample(traffic, sampleTime, ms/10); b.syncs > 0 {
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
		if got := WorthSyncing(c.sizes); got != c.want {
			t.Errorf("%d of %v, want %d", got, c.sizes, c.want)
		}
	}
}

// The estimate is right for small and large commits, and follows a device that changes.
func TestLatency(t *testing.T) {
	for _, batch := range []int64{kib, 16 * kib, 200 * kib} {
		m := newModel(cloud, workload{mb: float64(batch) / 10e3, batch: batch}, 1)
		for _, m.latency = range []time.Duration{ms, 10 * ms, ms / 5} {
			m.run(40 * time.Second)
			if got := m.sampler.Policy().latency; got < m.latency/2 || got > m.latency*5/4 {
				t.Errorf("batches of %d bytes: %v is estimated at %v", batch, m.latency, got)
			}
		}
	}
}

// Steps that run back to back use most of a device, and hold a commit up for a bounded time.
func TestStepsFitTheDevice(t *testing.T) {
	for _, v := range []volume{local, cloud, fewIOPS, remote} {
		m, p := newModel(v, workload{mb: 1}, 1), Policy{latency: v.latency}
		var longest time.Duration
		var written float64
		start := m.now
		for i := range 3000 {
			syncs, bytes := p.Step()
			took := m.transfer(syncs, bytes) - m.now
			m.now, written = m.now+took, written+float64(bytes)
			if i > 200 { // the saved budget is used up
				longest = max(longest, took)
			}
		}
		limit := min(v.mb*1e6, v.iops*MinSyncBytes)
		if rate := written / (m.now - start).Seconds(); rate < 0.8*limit || longest > max(10*ms, 7*v.latency) {
			t.Errorf("%+v: %.0f of %.0f MB/s in steps of up to %v", v, rate/1e6, limit/1e6, longest)
		}
	}
}

func TestASlowDeviceJournalsMore(t *testing.T) {
	for _, c := range []struct {
		latency         time.Duration
		sole, each, not int64 // journaled as the only log; as one of several; never
	}{
		{local.latency, 32 << 10, 128 << 10, 129 << 10},
		{cloud.latency, 100 << 10, 128 << 10, 256 << 10},
		{fewIOPS.latency, 256 << 10, 256 << 10, 512 << 10},
		{remote.latency, 512 << 10, 512 << 10, 513 << 10},
	} {
		p := Policy{latency: c.latency}
		if !p.WorthAFrame(1, c.sole) || p.WorthAFrame(1, 2*c.sole) || !p.WorthJournaling(1, c.each, false) ||
			p.WorthJournaling(1, c.not, false) {
			t.Errorf("%+v", c)
		}
		if !p.WorthJournaling(1, c.sole, true) || p.WorthJournaling(1, 2*c.sole, true) {
			t.Errorf("in a round that syncs segments anyway: %+v", c)
		}
	}
}
