package commit

import (
	"testing"
	"time"
)

// deviceModel is a volume with a latency and budgets of operations and bytes, of which it saves up 100 ms.
type deviceModel struct {
	latency         time.Duration
	iops, bandwidth float64
	ops, bytes      time.Duration // up to when the budgets are spent
}

var deviceModels = map[string]deviceModel{
	"local":  {latency: 150 * time.Microsecond, iops: 200_000, bandwidth: 1 << 30},
	"cloud":  {latency: 900 * time.Microsecond, iops: 3000, bandwidth: 125 << 20},
	"small":  {latency: 3 * time.Millisecond, iops: 500, bandwidth: 125 << 20},
	"remote": {latency: 10 * time.Millisecond, iops: 3000, bandwidth: 125 << 20},
}

// write returns how long some writes take that begin together at the time now.
func (d *deviceModel) write(now time.Duration, writes int, bytes int64) time.Duration {
	const burst = 100 * time.Millisecond
	d.ops = max(d.ops, now-burst) + time.Duration(float64(writes)/d.iops*float64(time.Second))
	d.bytes = max(d.bytes, now-burst) + time.Duration(float64(bytes)/d.bandwidth*float64(time.Second))
	return d.latency + max(0, d.ops-now, d.bytes-now)
}

// busyRounds keeps as many small frames in flight as the policy allows, and returns the mean of that and of their times.
func busyRounds(d *deviceModel) (p policy, inFlight float64, took time.Duration) {
	const frames, size = 20_000, 16 << 10
	type frame struct{ end, took time.Duration }
	var running []frame
	now := time.Duration(0)
	for range frames {
		for len(running) < p.framesInFlight(1) {
			t := d.write(now, 1, size)
			running = append(running, frame{now + t, t})
		}
		f := running[0]
		inFlight, took = inFlight+float64(len(running))/frames, took+f.took/frames
		now, running, p = max(now, f.end), running[1:], p.afterFrame(f.took, size)
	}
	return p, inFlight, took
}

// Frames overlap where that shortens the wait, and do not build a queue at a device that is short of operations.
func TestPolicyOverlapsFramesWithoutAQueue(t *testing.T) {
	for name, want := range map[string][2]float64{"local": {1, 1}, "cloud": {1.9, 3}, "small": {1, 2.5}, "remote": {3.9, 4}} {
		d := deviceModels[name]
		p, inFlight, took := busyRounds(&d)
		if inFlight < want[0]-0.01 || inFlight > want[1]+0.01 || took > d.latency*3/2 {
			t.Errorf("%s: %.2f frames in flight, each for %v; %+v", name, inFlight, took, p)
		}
		if p.latency < d.latency*3/4 || p.latency > d.latency*3/2 {
			t.Errorf("%s: the latency is estimated at %v", name, p.latency)
		}
	}
}

// Steps that run back to back use most of a device, and hold a commit up for a bounded time.
func TestPolicyFitsStepsToTheDevice(t *testing.T) {
	for name, d := range deviceModels {
		p := policy{latency: d.latency}
		var now, longest time.Duration
		var written int64
		for i := range 3000 {
			syncs, bytes := p.step()
			took := d.write(now, syncs, bytes)
			now, written, p = now+took, written+bytes, p.afterStep(took, true)
			if i > 200 { // the saved budget is used up
				longest = max(longest, took)
			}
		}
		limit := min(d.bandwidth, d.iops*MinSyncBytes)
		if rate := float64(written) / now.Seconds(); rate < 0.8*limit || longest > max(10*time.Millisecond, 7*d.latency) {
			t.Errorf("%s: %.0f of %.0f MB/s in steps of up to %v", name, rate/1e6, limit/1e6, longest)
		}
	}
}

func TestPolicyJournalsMoreOnASlowDevice(t *testing.T) {
	for _, c := range []struct {
		device          string
		sole, each, not int64 // journaled as the only log; as one of several; never
	}{
		{"local", 32 << 10, 128 << 10, 129 << 10},
		{"cloud", 100 << 10, 128 << 10, 256 << 10},
		{"small", 256 << 10, 256 << 10, 512 << 10},
		{"remote", 512 << 10, 512 << 10, 513 << 10},
	} {
		p := policy{latency: deviceModels[c.device].latency}
		if !p.worthAFrame(1, c.sole) || p.worthAFrame(1, 2*c.sole) || !p.worthJournaling(1, c.each, false) ||
			p.worthJournaling(1, c.not, false) {
			t.Errorf("%+v", c)
		}
		if !p.worthJournaling(1, c.sole, true) || p.worthJournaling(1, 2*c.sole, true) {
			t.Errorf("in a round that syncs segments anyway: %+v", c)
		}
	}
}
