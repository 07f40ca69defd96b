// Package loader loads the metadata log on every node. It replays committed batches into an image,
// and applies each change to the node before requests can see the new image.
//
//	quorum -> Committed -> image -> Config.Publish: partitions, coordinators, settings
//	                                       |
//	                      Image, Await  <--+
//
// Committed only replays records. Slow work runs on a separate executor, so that a slow disk delays
// only this node. The package does not know where the batches come from, or what Publish does.
package loader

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

// Config holds the parameters of a MetadataLoader. All fields are required.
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

// MetadataLoader maintains this node's metadata image. Its methods may be called from any goroutine.
type MetadataLoader struct {
	cfg       Config
	published atomic.Pointer[metadata.MetadataImage]
	metrics   Metrics

	mu      sync.Mutex
	latest  *metadata.MetadataImage // with every committed record
	stored  *metadata.MetadataImage // see Stored; nil until a batch reaches StoredEnd, and again after it is published
	sealed  bool                    // latest was returned to a caller, so the next batch must build a new image
	changes []*metadata.Delta       // not published yet, in order
	openAt  int64                   // set by OpenAt; publishing begins when latest reaches this offset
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

// Metrics holds the counters of a MetadataLoader since startup.
type Metrics struct {
	Records  atomic.Int64 // records applied
	Failures atomic.Int64 // changes that this node failed to apply
}

// maxChanges limits the queue of changes that are published one by one. When the queue is full, new
// batches are merged into the last change.
const maxChanges = 64

// New returns a MetadataLoader with an empty image.
func New(cfg Config) *MetadataLoader {
	l := &MetadataLoader{cfg: cfg, latest: metadata.NewImage(""), openAt: math.MaxInt64, topics: map[string][]func(error){}}
	l.published.Store(l.latest)
	return l
}

// Image returns the published image, which requests see. Every change in it has been applied to this node.
func (l *MetadataLoader) Image() *metadata.MetadataImage { return l.published.Load() }

// Latest returns the image with all committed records, published or not.
func (l *MetadataLoader) Latest() *metadata.MetadataImage {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sealed = true
	return l.latest
}

// Stored returns the committed image built from this node's own log, before any records arrived
// from other nodes. It is meant for the first call of Config.Publish.
func (l *MetadataLoader) Stored() *metadata.MetadataImage {
	l.mu.Lock()
	defer l.mu.Unlock()
	return cmp.Or(l.stored, l.latest)
}

// Metrics returns the loader's counters.
func (l *MetadataLoader) Metrics() *Metrics { return &l.metrics }

// Committed replays the next committed batch of the log.
func (l *MetadataLoader) Committed(c metadata.Committed) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failed {
		return
	}
	if l.stored == nil && !l.open && c.LastOffset >= l.cfg.StoredEnd {
		l.stored, l.sealed = l.latest, true
	}
	if n := len(l.changes); n == 0 || (l.open || planted.Is(planted.PublishedTooSoon)) && (l.sealed || n < maxChanges) {
		l.changes = append(l.changes, metadata.NewDelta(l.latest))
	} else if l.sealed { // the first change holds everything up to OpenAt
		l.changes[n-1].Continue()
	}
	l.sealed = false
	d := l.changes[len(l.changes)-1]
	skipped, err := d.Replay(c)
	if err != nil {
		l.failed = true
		l.cfg.Failed(err)
		return
	}
	if len(skipped) > 0 {
		l.cfg.Logger.Warn("skipping metadata records that conflict with earlier records (all nodes skip them): "+
			"an earlier release wrote them based on a change that it had discarded",
			"offset", c.BaseOffset, "records", len(skipped), "first", skipped[0])
	}
	l.latest = d.Next
	l.metrics.Records.Add(int64(len(c.Records)))
	l.publish()
}

// OpenAt starts publishing once the loader has the record at offset, which means that this node
// has caught up with the cluster. Before that, the image may be stale and must not cause anything
// to be created or deleted.
func (l *MetadataLoader) OpenAt(offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.openAt = min(l.openAt, offset)
	l.publish()
}

// publish posts the next change, if any, to the executor. The caller holds mu.
func (l *MetadataLoader) publish() {
	l.open = l.open || l.latest.Version >= l.openAt && !l.failed
	if !l.open || l.busy || len(l.changes) == 0 {
		return
	}
	l.busy = true
	d := l.changes[0]
	l.changes = l.changes[1:]
	if len(l.changes) == 0 {
		l.changes = nil
		l.latest = d.Image() // the next change begins a Delta of its own
	}
	l.cfg.Executor.Post(func() {
		image := d.Image()
		err := l.cfg.Publish(d, image)
		if err != nil {
			l.metrics.Failures.Add(1)
			l.cfg.Logger.Error("failed to apply a metadata change", "offset", image.Version, "err", err)
		}
		l.published.Store(image)
		l.mu.Lock()
		l.busy, l.stored = false, nil
		due := append(l.due(image.Version), l.found(image)...)
		l.publish()
		l.mu.Unlock()
		for _, w := range due {
			w.done(err)
		}
	})
}

// due removes and returns the waiters for offsets up to and including offset. The caller holds mu.
func (l *MetadataLoader) due(offset int64) []waiter {
	n := 0
	for n < len(l.waiting) && l.waiting[n].offset <= offset {
		n++
	}
	due := l.waiting[:n:n]
	l.waiting = l.waiting[n:]
	return due
}

// Await calls done when the published image has reached offset, with the error from applying that
// change, if any. done must not block.
func (l *MetadataLoader) Await(offset int64, done func(error)) {
	l.mu.Lock()
	if l.published.Load().Version >= offset {
		l.mu.Unlock()
		done(nil)
		return
	}
	at := len(l.waiting)
	for at > 0 && l.waiting[at-1].offset > offset {
		at--
	}
	l.waiting = append(l.waiting, waiter{})
	copy(l.waiting[at+1:], l.waiting[at:])
	l.waiting[at] = waiter{offset, done}
	l.mu.Unlock()
}

// AwaitTopic calls done when the published image contains the topic. done must not block.
func (l *MetadataLoader) AwaitTopic(name string, done func(error)) {
	l.mu.Lock()
	if _, ok := l.published.Load().Topic(name); ok {
		l.mu.Unlock()
		done(nil)
		return
	}
	l.topics[name] = append(l.topics[name], done)
	l.mu.Unlock()
}

// found removes and returns the waiters for topics that image contains. The caller holds mu.
func (l *MetadataLoader) found(image *metadata.MetadataImage) (due []waiter) {
	for _, name := range slices.Sorted(maps.Keys(l.topics)) {
		if _, ok := image.Topic(name); ok {
			for _, done := range l.topics[name] {
				due = append(due, waiter{done: done})
			}
			delete(l.topics, name)
		}
	}
	return due
}

// Close fails all waiters and stops publishing. It calls done on the executor after the change in
// progress, if any, is complete.
func (l *MetadataLoader) Close(done func()) {
	l.mu.Lock()
	l.failed, l.open, l.openAt = true, false, math.MaxInt64
	waiting := l.waiting
	l.waiting = nil
	for _, name := range slices.Sorted(maps.Keys(l.topics)) {
		for _, done := range l.topics[name] {
			waiting = append(waiting, waiter{done: done})
		}
	}
	l.topics = map[string][]func(error){}
	l.mu.Unlock()
	for _, w := range waiting {
		w.done(errClosed)
	}
	l.cfg.Executor.Post(done)
}

var errClosed = errors.New("the broker is shutting down")
