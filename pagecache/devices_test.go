package pagecache

import (
	"testing"
	"time"
)

func TestPacerOnModels(t *testing.T) {
	var (
		local   = deviceModel{latency: ms, mb: 460, iops: 1e5}
		fast    = deviceModel{latency: ms / 4, mb: 3000, iops: 1e5}
		quota   = deviceModel{latency: ms / 4, mb: 600, iops: 1e5, burst: 100 * ms}
		volume  = deviceModel{latency: ms, mb: 131, iops: 3000, burst: 100 * ms}
		strict  = deviceModel{latency: ms, mb: 131, iops: 3000}
		narrow  = deviceModel{latency: 3 * ms, mb: 50, iops: 3000, burst: 100 * ms}
		fewIOPS = deviceModel{latency: 3 * ms, mb: 250, iops: 500, burst: 100 * ms}
		credits = deviceModel{latency: ms, mb: 131, iops: 3000, burst: time.Minute}
		slower  = deviceModel{latency: ms, mb: 460, iops: 1e5, later: 20 * ms}
	)
	noisy := func(d deviceModel, stall, each time.Duration) deviceModel {
		d.stall, d.each = stall, each
		return d
	}
	for _, c := range []struct {
		name   string
		device deviceModel
		load   loadModel
		want   outcome // the least rates, and the highest p99
	}{
		{"local", local, loadModel{mb: 120, growth: 120, reads: 2}, outcome{119, 238, 10 * ms}},
		{"local, idle topic", local, loadModel{mb: 120, reads: 2}, outcome{119, 238, 10 * ms}},
		{"local, overlapping commits", local, loadModel{mb: 120, rounds: 4, reads: 2}, outcome{119, 238, 10 * ms}},
		{"local, many readers", local, loadModel{mb: 120, reads: 16}, outcome{119, 238, 30 * ms}},
		{"local, restart", local, loadModel{mb: 120, reads: 2, restart: true}, outcome{119, 238, 10 * ms}},
		{"local, saturated", local, loadModel{mb: 1000, window: mib, reads: 4}, outcome{240, 7, 10 * ms}},
		{"frequent stalls", noisy(local, 20*ms, 200*ms), loadModel{mb: 120, growth: 120, reads: 2}, outcome{119, 238, 30 * ms}},
		{"rare stalls", noisy(local, 500*ms, 10*time.Second), loadModel{mb: 120, reads: 2}, outcome{118, 238, 510 * ms}},
		{"jitter", noisy(fast, 3*ms, 50*ms), loadModel{mb: 1, reads: 4}, outcome{0.99, 2100, 5 * ms}},
		{"commits become slow", slower, loadModel{mb: 20, reads: 2}, outcome{19.8, 238, 30 * ms}},
		{"fast", fast, loadModel{mb: 500, reads: 8}, outcome{499, 1750, 3 * ms}},
		{"light load", quota, loadModel{mb: 1, reads: 2}, outcome{0.99, 420, 3 * ms}},
		{"volume", volume, loadModel{mb: 15, twice: true, growth: 15}, outcome{14.9, 70, 10 * ms}},
		{"volume, many readers", volume, loadModel{mb: 15, twice: true, reads: 4}, outcome{14.9, 70, 34 * ms}},
		{"volume, large read-ahead", volume, loadModel{mb: 15, twice: true, growth: 15, ahead: 5}, outcome{14.9, 70, 34 * ms}},
		{"volume without burst", strict, loadModel{mb: 15, twice: true, growth: 15}, outcome{14.9, 30, 10 * ms}},
		{"volume with a long burst", credits, loadModel{mb: 15, twice: true, reads: 4}, outcome{14.9, 70, 34 * ms}},
		{"volume with few IOPS", fewIOPS, loadModel{mb: 15, twice: true}, outcome{14.9, 37, 15 * ms}},
		{"narrow volume", narrow, loadModel{mb: 15, twice: true}, outcome{14.9, 15, 34 * ms}},
		{"volume, saturated", volume, loadModel{mb: 200, growth: 120, reads: 4}, outcome{100, 7, 60 * ms}},
		{"volume, saturated, upkeep", volume, loadModel{mb: 200, why: forUpkeep}, outcome{100, 7, 60 * ms}},
		{"volume, too small for both", volume, loadModel{mb: 55, twice: true, growth: 55, reads: 4}, outcome{54, 7, 100 * ms}},
		{"volume, replica", volume, loadModel{mb: 200, window: mib, why: forReplica, reads: 4}, outcome{45, 67, 60 * ms}},
		{"volume, unsynced topic", strict, loadModel{mb: 0.1, growth: 90, reads: 2}, outcome{0.09, 99, 15 * ms}},
	} {
		for seed := range uint64(2) {
			got := simulate(c.device, c.load, seed)
			report := t.Logf
			if got.produced < c.want.produced || got.read < c.want.read || got.p99 > c.want.p99 {
				report = t.Errorf
			}
			report("%s, seed %d: produced %.1f, read %.0f, p99 %v; want %v", c.name, seed, got.produced, got.read, got.p99, c.want)
		}
	}
}

// With overlapping commits, there may be no moment without one.
func TestReadWaitsForOneOfOverlappingCommits(t *testing.T) {
	bubble(t, Config{}, func(r *rig) {
		c := &r.deviceLocked(1).commits
		first, second := c.Begin(0), c.Begin(0)
		time.AfterFunc(commitYield/4, func() { c.End(first, 0) })
		if took := c.yield(pieceBytes, forConsumer); took != commitYield/4 {
			t.Errorf("the read waited for %v", took)
		}
		c.End(second, 0)
	})
}
