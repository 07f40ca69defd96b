package coordinator

import (
	"errors"
	"slices"
	"sync"
	"time"

	"kserver/engine/vfs"
	"kserver/internal/loglimit"
	"kserver/protocol"
)

// State is one shard's state machine. The runtime calls its methods with the shard locked, or
// during the load, before the state is shared. They must not block or call the Runtime.
type State interface {
	// Check decodes a record that is about to be appended, and changes nothing.
	// Replay must accept every record that Check accepts.
	Check(r Record) error
	// Replay applies one record of the log. An unknown record type is not an error: a newer broker
	// may have written it.
	Replay(r ReplayedRecord) error
	// ReplayEndTransaction applies a transaction marker found in the log.
	ReplayEndTransaction(producerID int64, producerEpoch int16, commit bool) error
	// Loaded is called after the last record is replayed, when the shard starts to accept events.
	// The state starts its timers here.
	Loaded(ev *Event)
	// Unloaded is called before the state is discarded. It fails all parked requests with code, and
	// must not write.
	Unloaded(ev *Event, code protocol.ErrorCode)
}

// Runtime runs the shards of one internal topic. All methods may be called
// from any goroutine.
type Runtime struct {
	cfg     Config
	metrics Metrics
	// shortages limits the warnings about loads that will be retried.
	shortages loglimit.Limiter[struct{}]

	mu      sync.RWMutex
	shards  map[int32]*shard // guarded by mu
	closed  bool             // guarded by mu
	queue   []func()         // guarded by mu; loads waiting for a loader
	loaders int              // guarded by mu; running loader goroutines
	idle    sync.WaitGroup   // running loader goroutines
}

// NewRuntime returns a runtime that owns no partitions yet.
func NewRuntime(cfg Config) (*Runtime, error) {
	cfg.EnsureDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	return &Runtime{cfg: cfg, shards: make(map[int32]*shard)}, nil
}

// Do runs fn as an event of the partition's shard, on the caller's goroutine. If the shard does not
// accept events, Do calls refused instead, with COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR or
// COORDINATOR_NOT_AVAILABLE (the runtime is closed, or too many responses are queued). Do does not
// wait for the disk. Callbacks passed to Event.Answer may run before or after Do returns.
func (r *Runtime) Do(partition int32, fn func(ev *Event, s State), refused func(code protocol.ErrorCode)) {
	r.run(partition, true, fn, refused)
}

// Continue is like Do, for the next step of an operation that the coordinator has started, such as
// handling another broker's response. Config.MaxWaiting does not apply, because no client would
// retry the step. The event is rejected only if the state that started the operation is gone or
// about to be replaced.
func (r *Runtime) Continue(partition int32, fn func(ev *Event, s State), refused func(code protocol.ErrorCode)) {
	r.run(partition, false, fn, refused)
}

func (r *Runtime) run(partition int32, limited bool, fn func(ev *Event, s State), refused func(code protocol.ErrorCode)) {
	r.mu.RLock()
	sh, closed := r.shards[partition], r.closed
	r.mu.RUnlock()
	code := protocol.NotCoordinator
	switch {
	case closed:
		code = protocol.CoordinatorNotAvailable
	case sh != nil:
		code = sh.do(limited, fn)
	}
	if code != protocol.None {
		r.metrics.Refused.Add(1)
		refused(code)
		return
	}
	r.metrics.Events.Add(1)
}

// Partitions returns the partitions that have a shard, including loading and failed shards, in
// ascending order.
func (r *Runtime) Partitions() []int32 {
	r.mu.RLock()
	defer r.mu.RUnlock()
	out := make([]int32, 0, len(r.shards))
	for p := range r.shards {
		out = append(out, p)
	}
	slices.Sort(out)
	return out
}

// Load starts the shard of a partition that this broker leads as of leaderEpoch, and replays its
// log in the background. If the shard is already loading or active, Load only updates its epoch. If
// epochs were skipped, Load reloads the shard, because another broker may have been the leader in
// between. A failed shard is also reloaded.
func (r *Runtime) Load(partition, leaderEpoch int32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return
	}
	old := r.shards[partition]
	if old != nil && !old.hasFailed() && leaderEpoch <= old.epoch.Load()+1 {
		old.epoch.Store(max(leaderEpoch, old.epoch.Load()))
		return
	}
	sh := r.newShard(partition, leaderEpoch)
	r.enqueue(func() {
		if old != nil {
			old.close(statusClosed, protocol.NotCoordinator)
		}
		r.load(sh)
	})
}

// Unload closes the shard of a partition that this broker no longer leads as of leaderEpoch. A
// shard with a newer epoch is kept, unless leaderEpoch is -1 (the topic was deleted). Parked
// requests fail with NOT_COORDINATOR.
func (r *Runtime) Unload(partition, leaderEpoch int32) {
	r.mu.Lock()
	sh := r.shards[partition]
	if sh != nil && leaderEpoch >= 0 && sh.epoch.Load() > leaderEpoch {
		sh = nil
	}
	if sh != nil {
		delete(r.shards, partition)
	}
	r.mu.Unlock()
	if sh != nil {
		sh.close(statusClosed, protocol.NotCoordinator)
		r.cfg.Logger.Info("this broker no longer coordinates a partition", "topic", r.cfg.Topic, "partition", partition)
	}
}

// Close unloads all shards and waits for running loads to end. Later events
// are refused with COORDINATOR_NOT_AVAILABLE.
func (r *Runtime) Close() {
	r.mu.Lock()
	r.closed = true
	shards := r.shards
	r.shards = make(map[int32]*shard)
	r.queue = nil
	r.mu.Unlock()
	for _, sh := range shards {
		sh.close(statusClosed, protocol.NotCoordinator)
	}
	r.idle.Wait()
}

// Metrics returns the runtime's counters.
func (r *Runtime) Metrics() *Metrics { return &r.metrics }

// newShard puts a loading shard in the map; called with mu held.
func (r *Runtime) newShard(partition, epoch int32) *shard {
	sh := &shard{
		topic:     r.cfg.Topic,
		partition: partition,
		storage:   r.cfg.Storage,
		codec:     r.cfg.Codec,
		timer:     r.cfg.Timer,
		clock:     r.cfg.Clock,
		majority:  r.cfg.Majority,
		onFailure: r.failed,
		responses: newResponseQueue(r.cfg.Clock, r.cfg.Timer, r.cfg.WriteTimeout, r.cfg.MaxWaiting),
	}
	sh.epoch.Store(epoch)
	r.shards[partition] = sh
	return sh
}

// enqueue queues job for a loader, and starts a loader if the limit allows; called with mu held.
func (r *Runtime) enqueue(job func()) {
	if r.cfg.Background != nil {
		r.cfg.Background.Post(job)
		return
	}
	r.queue = append(r.queue, job)
	if r.loaders < r.cfg.Loaders {
		r.loaders++
		r.idle.Go(r.loadAll)
	}
}

// next dequeues a job. It returns nil if the queue is empty, and the loader must then exit.
func (r *Runtime) next() func() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.queue) == 0 {
		r.loaders--
		return nil
	}
	job := r.queue[0]
	r.queue = r.queue[1:]
	return job
}

// loadAll is the loader goroutine. It runs jobs until the queue is empty.
func (r *Runtime) loadAll() {
	for job := r.next(); job != nil; job = r.next() {
		job()
	}
}

// failed replaces a shard whose writes were lost with a new shard loaded from the log, unless the
// log is no longer available on this broker. It may be called within an event of the shard, so
// every step that locks the shard runs on a loader.
func (r *Runtime) failed(old *shard, err error) {
	code := AppendError(err)
	if code == protocol.NotCoordinator { // leadership was lost, or the log directory failed and has logged the error
		r.cfg.Logger.Info("this broker no longer coordinates a partition: it has lost leadership, or the log directory has failed",
			"topic", old.topic, "partition", old.partition, "err", err)
	} else {
		r.metrics.Failures.Add(1)
		log := r.cfg.Logger.Error
		if errors.Is(err, ErrFencedLate) {
			log = r.cfg.Logger.Warn
		}
		log("coordinator write failed: reloading the partition; clients will retry",
			"topic", old.topic, "partition", old.partition, "err", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || r.shards[old.partition] != old {
		return // it is being closed anyway
	}
	if code == protocol.NotCoordinator {
		r.enqueue(func() { old.close(statusFailed, code) })
		return
	}
	sh := r.newShard(old.partition, old.epoch.Load())
	r.enqueue(func() {
		old.close(statusClosed, code)
		r.load(sh)
	})
}

// The time between two attempts to load a log.
const (
	reloadPause   = 100 * time.Millisecond // the log is not complete yet
	shortagePause = time.Second            // file descriptors, memory or disk space have run out
)

// reload replaces a shard that is still loading, unless it was unloaded or replaced meanwhile.
func (r *Runtime) reload(old *shard) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || r.shards[old.partition] != old {
		return
	}
	sh := r.newShard(old.partition, old.epoch.Load())
	r.enqueue(func() {
		old.close(statusClosed, protocol.CoordinatorLoadInProgress)
		r.load(sh)
	})
}

// load replays one shard and activates it.
func (r *Runtime) load(sh *shard) {
	start := r.cfg.Clock.Now()
	n, err := r.replay(sh)
	log := r.cfg.Logger.With("topic", sh.topic, "partition", sh.partition)
	const moved = "stopped loading a coordinator partition: it has moved to another broker"
	switch {
	case errors.Is(err, ErrUnloaded):
		log.Info(moved)
	case protocol.CodeOf(err) == protocol.NotLeaderOrFollower: // the replica has learned of the election before Unload
		log.Info(moved)
		sh.close(statusFailed, protocol.NotCoordinator)
	case err != nil && protocol.CodeOf(err) == protocol.CoordinatorLoadInProgress:
		r.cfg.Timer.After(reloadPause, func() { r.reload(sh) })
	case vfs.IsShortage(err), vfs.IsDiskFull(err):
		if r.shortages.Allow(struct{}{}, r.cfg.Clock.Now()) {
			log.Warn("cannot load a coordinator partition: will retry", "err", err)
		}
		r.cfg.Timer.After(shortagePause, func() { r.reload(sh) })
	case err != nil:
		r.metrics.LoadFailures.Add(1)
		log.Error("cannot load a coordinator partition: its groups, transactions or share groups are unavailable", "err", err)
		sh.close(statusFailed, protocol.NotCoordinator)
	default:
		r.metrics.Loads.Add(1)
		log.Debug("coordinator partition loaded", "records", n, "took", r.cfg.Clock.Now().Sub(start))
	}
}
