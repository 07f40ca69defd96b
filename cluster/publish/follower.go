// Package publish loads the metadata log on every node. It replays committed batches into an image,
// and applies each change to the node before requests can see the new image.
//
//	quorum -> Follower.Committed -> image -> Config.Publish: partitions, coordinators, settings
//	                                                |
//	             Follower.Image, Follower.Await  <--+
//
// Committed only replays records. Slow work runs on a separate executor, so that a slow disk delays
// only this node.
package publish

import (
	"cmp"
	"errors"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"kserver/cluster/metadata"
	"kserver/internal/planted"
	"kserver/internal/serial"
)

// Config holds the parameters of a Follower. All fields are required.
type Config struct {
	// Publish applies delta, the difference between the previous image and image, to the node. It
	// is called by one goroutine at a time, in log order; the first delta holds the full image. An
	// error is logged and passed to the waiters for the change. The image becomes visible anyway,
	// and the next start publishes it again.
	Publish func(delta *metadata.Delta, image *metadata.MetadataImage) error
	// Failed is called when a committed batch cannot be replayed. This node's metadata then differs
	// from the cluster's, and the node must stop.
	Failed func(error)
	// StoredEnd is the end offset of this node's metadata log at the start; see Stored.
	StoredEnd int64
	Executor  serial.Executor
	Logger    *slog.Logger
}

// Follower maintains this node's metadata image. Its methods may be called from any goroutine.
type Follower struct {
	cfg       Config
	published atomic.Pointer[metadata.MetadataImage]
	metrics   Metrics

	mu      sync.Mutex
	latest  *metadata.MetadataImage // with every committed record
	stored  *metadata.MetadataImage // see Stored; nil until a batch reaches StoredEnd, and once published
	sealed  bool                    // latest was handed out, so the next batch must build a new image
	changes []*metadata.Delta       // not published yet, in order
	openAt  int64                   // OpenAt; publishing begins when latest has this offset
	open    bool
	busy    bool // a change is being published on the executor
	failed  bool
	waiting []waiter // by offset
	topics  map[string][]func(error)
}

// waiter waits for an offset to be published.
type waiter struct {
	offset int64
	done   func(error)
}

// Metrics holds the counters of a Follower since startup.
type Metrics struct {
	Records  atomic.Int64 // applied
	Failures atomic.Int64 // changes that this node failed to apply
}

// maxChanges limits the queue of changes that are published one by one. Beyond it, new batches are
// merged into the last change.
const maxChanges = 64

// New returns a Follower with an empty image.
func New(cfg Config) *Follower {
	f := &Follower{cfg: cfg, latest: metadata.NewImage(""), openAt: math.MaxInt64, topics: map[string][]func(error){}}
	f.published.Store(f.latest)
	return f
}

// Image returns the published image, which requests see. Every change in it has been applied to this node.
func (f *Follower) Image() *metadata.MetadataImage { return f.published.Load() }

// Latest returns the image with all committed records, published or not.
func (f *Follower) Latest() *metadata.MetadataImage {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sealed = true
	return f.latest
}

// Stored returns the committed image built from this node's own log, before any records arrived
// from other nodes. It is meant for the first call of Config.Publish.
func (f *Follower) Stored() *metadata.MetadataImage {
	f.mu.Lock()
	defer f.mu.Unlock()
	return cmp.Or(f.stored, f.latest)
}

// Metrics returns the follower's counters.
func (f *Follower) Metrics() *Metrics { return &f.metrics }

// Committed replays the next committed batch of the log.
func (f *Follower) Committed(c metadata.Committed) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failed {
		return
	}
	if f.stored == nil && !f.open && c.LastOffset >= f.cfg.StoredEnd {
		f.stored, f.sealed = f.latest, true
	}
	if n := len(f.changes); n == 0 || (f.open || planted.Is(planted.PublishedTooSoon)) && (f.sealed || n < maxChanges) {
		f.changes = append(f.changes, metadata.NewDelta(f.latest))
	} else if f.sealed { // the first change holds everything up to OpenAt
		f.changes[n-1].Continue()
	}
	f.sealed = false
	d := f.changes[len(f.changes)-1]
	skipped, err := d.Replay(c)
	if err != nil {
		f.failed = true
		f.cfg.Failed(err)
		return
	}
	if len(skipped) > 0 {
		f.cfg.Logger.Warn("skipping metadata records that contradict the log before them, as every node does: "+
			"an earlier version wrote them after a change that it dropped", "offset", c.BaseOffset, "records", len(skipped), "first", skipped[0])
	}
	f.latest = d.Next
	f.metrics.Records.Add(int64(len(c.Records)))
	f.publish()
}

// OpenAt starts publishing once the follower has the record at offset, which means that this node
// has caught up with the cluster. Before that, the image may be stale and must not cause anything
// to be created or deleted.
func (f *Follower) OpenAt(offset int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.openAt = min(f.openAt, offset)
	f.publish()
}

// publish posts the next change, if any, to the executor. The caller holds mu.
func (f *Follower) publish() {
	f.open = f.open || f.latest.Version >= f.openAt && !f.failed
	if !f.open || f.busy || len(f.changes) == 0 {
		return
	}
	f.busy = true
	d := f.changes[0]
	f.changes = f.changes[1:]
	if len(f.changes) == 0 {
		f.changes = nil
		f.latest = d.Image() // the next change begins a Delta of its own
	}
	f.cfg.Executor.Post(func() {
		image := d.Image()
		err := f.cfg.Publish(d, image)
		if err != nil {
			f.metrics.Failures.Add(1)
			f.cfg.Logger.Error("this broker could not carry out a change of the cluster's metadata", "offset", image.Version, "err", err)
		}
		f.published.Store(image)
		f.mu.Lock()
		f.busy, f.stored = false, nil
		due := append(f.due(image.Version), f.found(image)...)
		f.publish()
		f.mu.Unlock()
		for _, w := range due {
			w.done(err)
		}
	})
}

// due removes and returns the waiters for offsets up to and including offset. The caller holds mu.
func (f *Follower) due(offset int64) []waiter {
	n := 0
	for n < len(f.waiting) && f.waiting[n].offset <= offset {
		n++
	}
	due := f.waiting[:n:n]
	f.waiting = f.waiting[n:]
	return due
}

// Await calls done when the published image has reached offset, with the error from applying that
// change, if any. done must not block.
func (f *Follower) Await(offset int64, done func(error)) {
	f.mu.Lock()
	if f.published.Load().Version >= offset {
		f.mu.Unlock()
		done(nil)
		return
	}
	at := len(f.waiting)
	for at > 0 && f.waiting[at-1].offset > offset {
		at--
	}
	f.waiting = append(f.waiting, waiter{})
	copy(f.waiting[at+1:], f.waiting[at:])
	f.waiting[at] = waiter{offset, done}
	f.mu.Unlock()
}

// AwaitTopic calls done when the published image contains the topic. done must not block.
func (f *Follower) AwaitTopic(name string, done func(error)) {
	f.mu.Lock()
	if _, ok := f.published.Load().Topic(name); ok {
		f.mu.Unlock()
		done(nil)
		return
	}
	f.topics[name] = append(f.topics[name], done)
	f.mu.Unlock()
}

// found removes and returns the waiters for topics that image contains. The caller holds mu.
func (f *Follower) found(image *metadata.MetadataImage) (due []waiter) {
	for _, name := range slices.Sorted(maps.Keys(f.topics)) {
		if _, ok := image.Topic(name); ok {
			for _, done := range f.topics[name] {
				due = append(due, waiter{done: done})
			}
			delete(f.topics, name)
		}
	}
	return due
}

// Close fails all waiters and stops publishing. It calls done on the executor after the change in
// progress, if any, is complete.
func (f *Follower) Close(done func()) {
	f.mu.Lock()
	f.failed, f.open, f.openAt = true, false, math.MaxInt64
	waiting := f.waiting
	f.waiting = nil
	for _, name := range slices.Sorted(maps.Keys(f.topics)) {
		for _, answer := range f.topics[name] {
			waiting = append(waiting, waiter{done: answer})
		}
	}
	f.topics = map[string][]func(error){}
	f.mu.Unlock()
	for _, w := range waiting {
		w.done(errClosed)
	}
	f.cfg.Executor.Post(done)
}

var errClosed = errors.New("publish: the broker stops")
