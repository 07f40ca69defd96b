package front

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"kserver/internal/machine"
)

// cpuSecond is what happens to a broker in each second.
type cpuSecond struct {
	throttled          int64         // of 10 periods
	waited             time.Duration // by one thread; 0 if the kernel does not count it
	runs               int64
	queued             time.Duration // by a Produce request
	slowDisk, busyLoop bool
}

func (c cpuSecond) apply(l *load) {
	quota, delay := l.cpu.quotas["pod"], l.cpu.delays[1]
	l.cpu = cpuCounters{quotas: machine.Quotas{"pod": {Cores: 0.5, Periods: quota.Periods + 10, Throttled: quota.Throttled + c.throttled}}}
	if c.waited > 0 {
		l.cpu.delays = machine.RunDelays{1: {Waited: delay.Waited + c.waited, Runs: delay.Runs + c.runs}}
	}
	l.produce.Requests++
	l.produce.Queue += c.queued
	if c.slowDisk {
		l.disks[0].Rounds += 5
		l.disks[0].Took += time.Second
	}
	if c.busyLoop {
		l.loops[0] += time.Second
		l.queued += time.Second
	}
}

func TestShortOfCPU(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		each       cpuSecond
		want, seen string
	}{
		"a low quota":                     {cpuSecond{throttled: 9, waited: 700 * ms, runs: 900}, "cpu", "in 9 of 10 periods"},
		"it overrules disks and threads":  {cpuSecond{throttled: 9, waited: 700 * ms, runs: 900, slowDisk: true, busyLoop: true}, "cpu", ""},
		"a low quota, and no run delays":  {cpuSecond{throttled: 9, slowDisk: true}, "cpu", "quota"},
		"occasional throttling":           {cpuSecond{throttled: 3, waited: 450 * ms, runs: 900}, "", ""},
		"brief throttling in each period": {cpuSecond{throttled: 10, waited: 300 * ms, runs: 900}, "", ""},
		"a slow disk under a quota":       {cpuSecond{throttled: 2, waited: 100 * ms, runs: 900, slowDisk: true}, "disk", "syncing"},
		"busy cores with short waits":     {cpuSecond{waited: 700 * ms, runs: 900, queued: ms}, "", ""},
		"busy cores that delay requests":  {cpuSecond{waited: 900 * ms, runs: 900, queued: 15 * ms}, "cpu", "for a core 90 %"},
		"a slow disk beside busy cores":   {cpuSecond{waited: 700 * ms, runs: 900, slowDisk: true}, "disk", "syncing"},
		"busy cores with long waits":      {cpuSecond{waited: 700 * ms, runs: 30, slowDisk: true}, "cpu", "for a core 70 %"},
		"a loop that lacks a core":        {cpuSecond{waited: 700 * ms, runs: 900, busyLoop: true}, "cpu", "for a core 70 %"},
		"a loop that has its core":        {cpuSecond{waited: 100 * ms, runs: 900, busyLoop: true}, "workers event_loops", "loop 0"},
	} {
		x := newWatched(t)
		for range 5 { // the first has no CPU counters to compare with
			x.second(c.each.apply)
		}
		log, short := x.log.String(), c.want == "cpu"
		if x.on() != c.want || !strings.Contains(log, c.seen) || x.lines() != len(strings.Fields(c.want)) {
			t.Errorf("%s: %q is saturated, want %q; log %q", name, x.on(), c.want, log)
		}
		if total := x.w.cpuShortage.Load(); x.w.shortOfCPU.Load() != short || (total.Seconds == 3) != short {
			t.Errorf("%s: the shortage is %+v", name, total)
		}
	}
}

func TestSlowDiskOutlastsALackOfCPU(t *testing.T) {
	x := newWatched(t)
	for range 5 {
		x.second(cpuSecond{throttled: 9, slowDisk: true}.apply)
	}
	for range recoveredAfter {
		x.second(cpuSecond{slowDisk: true}.apply)
	}
	if x.on() != "disk" || x.w.shortOfCPU.Load() {
		t.Errorf("%q is saturated", x.on())
	}
}

func TestUnknownCPUIsNotReported(t *testing.T) {
	w := newSaturationMonitor(slog.New(slog.DiscardHandler), nil, cpuCounters{}.known())
	if _, reported := w.saturated()["cpu"]; reported || w.cpuShortage.Load() != nil {
		t.Error("a kernel without counters shows that there is enough CPU")
	}
}
