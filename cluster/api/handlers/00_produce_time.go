package handlers

import (
	"cmp"
	"sync/atomic"
	"time"
)

// The time of a Produce request is split as in Kafka's RequestMetrics:
//
//	began --queue--> appending --local--> synced --remote--> acknowledged --queue--> response --throttle-->
//
// Unlike in Kafka, the local time includes the leader's sync. The followers work meanwhile, so the remote
// time is only what they need beyond that.
//
// The split costs two clock reads, and a third and a waiter for each partition. So a loop times only the first
// timedEvery requests of each second, and then one in timedEvery, which stands for those that were skipped.
// The number is prime, so that the sample does not fall into step with a few producers that take turns.
const timedEvery = 31

// ProduceTimes is the estimated total time of Requests Produce requests.
type ProduceTimes struct {
	Requests                       int64
	Queue, Local, Remote, Throttle time.Duration
}

// produceTimes holds the ProduceTimes of one event loop.
type produceTimes struct {
	requests, queue, local, remote, throttle atomic.Int64
	// seen counts the requests in the given second, and untimed those since the last timed one. Loop only.
	second, seen, untimed int64
}

// ProduceTimes returns the totals since the start.
func (m *Metrics) ProduceTimes() (sum ProduceTimes) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.shards {
		sum.Requests += s.produce.requests.Load()
		sum.Queue += time.Duration(s.produce.queue.Load())
		sum.Local += time.Duration(s.produce.local.Load())
		sum.Remote += time.Duration(s.produce.remote.Load())
		sum.Throttle += time.Duration(s.produce.throttle.Load())
	}
	return sum
}

// stopwatch times one Produce request. The zero value reads no clock.
type stopwatch struct {
	weight int64 // the number of requests that this one stands for; 0 if it is not timed
	began  time.Time
	// These marks are nanoseconds since began, or 0 until they are reached. That may be after a timeout.
	appending, synced, acknowledged atomic.Int64
	unsynced                        atomic.Int32 // partitions
}

func (w *stopwatch) mark(at *atomic.Int64) {
	if w.weight > 0 {
		at.Store(max(int64(time.Since(w.began)), 1))
	}
}

// BeginProduce decides whether a Produce request is timed. Call it before the handler.
func (s *RequestTimes) BeginProduce(r *Request, began time.Time) {
	p := &s.produce
	if second := began.Unix(); second != p.second {
		p.second, p.seen = second, 0
	}
	p.seen++
	if p.untimed++; p.seen <= timedEvery || p.untimed == timedEvery {
		r.watch.weight, r.watch.began, p.untimed = p.untimed, began, 0
	}
}

// EndProduce records a Produce request that has ended. One that ends early has spent the rest of its time where it was.
func (s *RequestTimes) EndProduce(r *Request, took time.Duration) {
	p, w := &s.produce, &r.watch
	if pause := r.Pause(); pause > 0 {
		p.throttle.Add(int64(pause))
	}
	if w.weight == 0 {
		return
	}
	notAfter := func(at *atomic.Int64, next int64) int64 { return min(cmp.Or(at.Load(), next), next) }
	acknowledged := notAfter(&w.acknowledged, int64(took))
	synced := notAfter(&w.synced, acknowledged)
	if w.watching() {
		synced = acknowledged
	}
	appending := notAfter(&w.appending, synced)
	p.requests.Add(w.weight)
	p.queue.Add(w.weight * (appending + int64(took) - acknowledged))
	p.local.Add(w.weight * (synced - appending))
	p.remote.Add(w.weight * (acknowledged - synced))
}

// watchSyncs times the leader's syncs. The response never waits for that.
func (w *stopwatch) watchSyncs(parts []appended) {
	if w.weight == 0 {
		return
	}
	w.unsynced.Store(int32(len(parts)))
	for i := range parts {
		if a := &parts[i]; !a.partition.WatchSync(a.info.LastOffset+1, w) {
			w.unsynced.Add(-1)
		}
	}
}

// Reached implements purgatory.Reached. Any goroutine.
func (w *stopwatch) Reached(int32, error) {
	w.mark(&w.synced)
	w.unsynced.Add(-1)
}

// watching reports whether a partition may still call Reached.
func (w *stopwatch) watching() bool { return w.unsynced.Load() > 0 }
