package front

import (
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"kserver/cluster/api/handlers"
	"kserver/internal/loglimit"
	"kserver/protocol/operations"
)

// Saturation monitoring shows what clients wait for when the broker cannot keep up. A metric names the
// saturated resource, and the log says when the saturation began and how to fix it. Existing counters
// are sampled once per second, but only while clients send data, so that an idle broker does not wake
// up.

const (
	sampleInterval = time.Second
	// saturatedAfter and recoveredAfter are the numbers of consecutive samples that start and end saturation.
	saturatedAfter = 2
	recoveredAfter = 5
	// saturationLogInterval is the minimum time between two log lines for the same resource.
	saturationLogInterval = 10 * time.Second

	// busyShare is the utilization at which a resource counts as exhausted.
	busyShare = 0.9
	// slowRound is the average commit round duration at which producers count as waiting for the
	// disk. Shorter back-to-back rounds can still absorb more records.
	slowRound = 50 * time.Millisecond
)

// load is a sample of the resource counters, which are cumulative unless noted otherwise.
type load struct {
	received     int64 // bytes from clients
	memory       int64 // charged to requests now, in bytes
	memoryLimit  int64
	memoryPauses int64           // times that reading a connection was paused for lack of memory
	queued       time.Duration   // time during which tasks were waiting for workers
	loops        []time.Duration // busy time of each event loop
	disks        []DiskLoad
	cpu          cpuCounters
	produce      handlers.ProduceTimes
}

// DiskLoad is the cumulative load of one log directory.
type DiskLoad struct {
	Path    string
	Rounds  int64         // completed commit rounds
	Took    time.Duration // total duration of those rounds
	Running time.Duration // duration of the current round so far
}

// load samples the resources.
func (f *Front) load() *load {
	n := f.server.Stats()
	return &load{
		received: n.BytesReceived, memory: n.InputBytes, memoryLimit: f.cfg.Network.RequestMemoryBytes, memoryPauses: n.BudgetPauses,
		queued: f.workers.waited(), loops: f.server.Busy(), disks: f.cfg.Disks(),
		cpu: readCPU(), produce: f.handler.broker.Metrics.ProduceTimes(),
	}
}

// resourceCPU is the index of the CPU in resources. It is judged first, because it overrules others.
const resourceCPU = 0

// resources lists the resources that can be saturated.
var resources = [...]struct {
	name   string
	advice string
	// why describes the evidence of saturation between two samples, or returns "" if there is none.
	why func(was, is *load, d time.Duration) string
	// timed is set if the evidence is a duration, which includes any wait for a CPU.
	timed bool
}{
	resourceCPU: {
		"cpu",
		"the broker waits for a CPU, which also makes its disks and threads look slow: " +
			"raise or remove its CPU limit, give it more cores, or let producers send larger batches",
		cpuShort, false,
	},
	{
		"disk",
		"records arrive faster than they can be synced: " +
			"use faster disks, add directories to log.dirs, or set producer quotas",
		diskBusy, true,
	},
	{
		"request_memory",
		"reading is paused on connections with unfinished requests or unread responses: " +
			"raise queued.max.request.bytes, or set client quotas",
		memoryExhausted, false,
	},
	{
		"workers",
		"requests wait for an I/O thread, and large requests wait for each other: " +
			"raise num.io.threads if CPUs are idle, or set client quotas",
		workersBusy, true,
	},
	{
		"event_loops",
		"connections wait for a network thread: " +
			"raise num.network.threads if CPUs are idle, or set client quotas",
		loopsBusy, true,
	},
}

func diskBusy(was, is *load, d time.Duration) string {
	for i := range min(len(was.disks), len(is.disks)) {
		a, b := &was.disks[i], &is.disks[i]
		// The round that was running at the first sample is now in Took, or still in Running.
		busy := b.Took + b.Running - a.Took - a.Running
		rounds := b.Rounds - a.Rounds
		if b.Running > 0 {
			rounds++
		}
		if each := max(b.Running, (b.Took+b.Running-a.Took)/time.Duration(max(1, rounds))); share(busy, d) >= busyShare && each >= slowRound {
			return fmt.Sprintf("%s is syncing continuously, and each group commit takes %v", b.Path, each.Round(time.Millisecond))
		}
	}
	return ""
}

func memoryExhausted(was, is *load, _ time.Duration) string {
	// When more than three quarters of the memory is in use, connections that hold a lot of memory are
	// paused.
	if pauses := is.memoryPauses - was.memoryPauses; pauses > 0 || is.memory >= is.memoryLimit/4*3 {
		return fmt.Sprintf("%d of %d bytes are in use, %d connections had to wait", is.memory, is.memoryLimit, pauses)
	}
	return ""
}

func workersBusy(was, is *load, d time.Duration) string {
	if s := share(is.queued-was.queued, d); s >= busyShare {
		return fmt.Sprintf("requests were queued %.0f %% of the time", 100*s)
	}
	return ""
}

func loopsBusy(was, is *load, d time.Duration) string {
	for i := range min(len(was.loops), len(is.loops)) {
		if s := share(is.loops[i]-was.loops[i], d); s >= busyShare {
			return fmt.Sprintf("event loop %d was busy %.0f %% of the time", i, 100*s)
		}
	}
	return ""
}

// share returns part/d, capped at 1.
func share(part, d time.Duration) float64 { return min(1, float64(part)/float64(max(1, d))) }

// saturation is the state of one resource.
type saturation struct {
	since time.Time // start of the current period of saturation
	busy  int       // consecutive samples without spare capacity
	spare int       // consecutive samples with spare capacity
	on    bool
}

// saturationMonitor detects saturation by comparing samples while the node is active. It is safe for
// concurrent use.
type saturationMonitor struct {
	logger *slog.Logger
	read   func() *load
	awake  atomic.Bool
	lines  loglimit.Limiter[string] // by resource
	// Heartbeats and the history read these without mu, which is held while the log is written.
	shortOfCPU  atomic.Bool
	cpuShortage atomic.Pointer[operations.CPUShortage] // since the start; nil if the kernel does not show it

	mu     sync.Mutex
	closed bool
	timer  *time.Timer
	was    *load
	at     time.Time // time of the previous sample
	states [len(resources)]saturation
}

func newSaturationMonitor(logger *slog.Logger, read func() *load, knowsCPU bool) *saturationMonitor {
	w := &saturationMonitor{logger: logger, read: read, lines: loglimit.Limiter[string]{Interval: saturationLogInterval}}
	if knowsCPU {
		w.cpuShortage.Store(new(operations.CPUShortage))
	}
	return w
}

// wake starts sampling, which continues until the node is idle.
func (w *saturationMonitor) wake() {
	if w.awake.Load() || !w.awake.CompareAndSwap(false, true) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return
	}
	w.was = nil
	if w.timer == nil {
		w.timer = time.AfterFunc(sampleInterval, w.tick)
		return
	}
	w.timer.Reset(sampleInterval)
}

// tick takes a sample.
func (w *saturationMonitor) tick() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return
	}
	if w.sample(time.Now(), w.read()) {
		w.timer.Reset(sampleInterval)
		return
	}
	w.awake.Store(false)
}

// sample compares a sample with the previous one and reports whether to keep sampling. The caller holds mu.
func (w *saturationMonitor) sample(now time.Time, is *load) bool {
	was, d := w.was, now.Sub(w.at)
	w.was, w.at = is, now
	if was == nil {
		return true
	}
	more := is.received != was.received
	for i := range resources {
		why := resources[i].why(was, is, d)
		s := &w.states[i]
		s.record(now, d, why != "")
		if i == resourceCPU {
			w.publishCPU(d, why)
		}
		mayBeCPU := resources[i].timed && w.states[resourceCPU].busy > 0 // the next sample will tell
		if why != "" && w.reports(i) && !mayBeCPU && w.lines.Allow(resources[i].name, now) {
			w.logger.Warn("saturated", "resource", resources[i].name, "since", s.since.UTC().Format(time.RFC3339),
				"for", now.Sub(s.since).Round(time.Second), "seen", why, "advice", resources[i].advice)
		}
		more = more || s.on || s.busy > 0
	}
	return more
}

// publishCPU updates shortOfCPU and cpuShortage after a sample that covers the duration d. The caller holds mu.
func (w *saturationMonitor) publishCPU(d time.Duration, why string) {
	on := w.states[resourceCPU].on
	w.shortOfCPU.Store(on)
	if total := w.cpuShortage.Load(); total != nil && on && why != "" {
		w.cpuShortage.Store(&operations.CPUShortage{Seconds: total.Seconds + d.Seconds(), Evidence: why})
	}
}

// reports reports whether a resource is saturated, and a lack of CPU does not explain that. The caller holds mu.
func (w *saturationMonitor) reports(resource int) bool {
	overruled := resources[resource].timed && w.states[resourceCPU].on
	return w.states[resource].on && !overruled
}

// record records a sample that covers the duration d before now.
func (s *saturation) record(now time.Time, d time.Duration, spent bool) {
	if spent {
		if s.busy++; s.busy == 1 && !s.on {
			s.since = now.Add(-d)
		}
		s.spare = 0
		s.on = s.on || s.busy >= saturatedAfter
		return
	}
	s.busy = 0
	if s.spare++; s.spare >= recoveredAfter {
		s.on = false
	}
}

// saturated reports, by resource name, whether the resource is saturated. It omits the CPU if that is unknown.
func (w *saturationMonitor) saturated() map[string]bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := make(map[string]bool, len(resources))
	for i := range resources {
		out[resources[i].name] = w.reports(i)
	}
	if w.cpuShortage.Load() == nil {
		delete(out, resources[resourceCPU].name)
	}
	return out
}

// close stops sampling.
func (w *saturationMonitor) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	if w.timer != nil {
		w.timer.Stop()
	}
}
