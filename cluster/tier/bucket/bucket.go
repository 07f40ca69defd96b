// Package bucket is a node's access to the object store of its cluster.
//
// A Bucket adds these things to an objstore.Store. Every call has a deadline, and failures are counted and logged by
// their cause. Nothing is read from a store that lacks the id in the metadata, and a missing object counts only if the
// store still has that id (identity.go). Nothing is written or deleted unless the store has been seen to honour
// conditional writes, and the object "owner" has recently named this cluster (owner.go) and not a copy of it
// (succession.go). That keeps a second cluster on the same prefix from writing, and stops one that a restore has replaced.
package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"kserver/cluster/metadata"
	"kserver/engine/objstore"
	"kserver/internal/clock"
	"kserver/internal/serial"
)

// Config configures a Bucket. All fields are required.
type Config struct {
	Store  objstore.Store
	NodeID int32
	// Timeout is the time after which a call fails if it has not transferred minProgress more bytes.
	Timeout time.Duration
	// Image returns the current metadata. Registered reports whether that has the registration of this process, and Current
	// whether the broker has a session with the controller.
	Image               func() *metadata.MetadataImage
	Registered, Current func() bool
	// Place says where the broker runs. It is the same after a restart, and differs for a clone on other hosts or paths.
	Place string
	// StoppedCleanly is set if the last process on these disks has shut down by itself.
	StoppedCleanly bool
	// Report sends the controller a heartbeat, which has the results of StoreID and Writes.
	Report func()
	Random io.Reader
	Clock  clock.Clock
	// Executor runs the checks of the store, which block.
	Executor serial.Executor
	Logger   *slog.Logger
}

// The errors of a Bucket, besides those of objstore. A write that fails with ErrNotWritable was not sent; the error
// also wraps the reason.
var (
	ErrNotWritable       = errors.New("not writing to the object store")
	ErrIgnoresConditions = errors.New("the store does not honour conditional writes")
	ErrOtherOwner        = errors.New("the store belongs to another cluster")
	ErrWrongStore        = errors.New("this is not the store that the cluster has used")
	ErrOtherCopy         = errors.New("another copy of this cluster has used the store")
	ErrTimeout           = errors.New("the object store did not respond in time")

	errUnchecked = errors.New("its owner has not been checked recently")
	errClosed    = errors.New("the node is stopping")
)

// Bucket implements objstore.Store. All methods are safe for concurrent use.
type Bucket struct {
	cluster string // the argument of Start: any identity without a slash
	cfg     Config

	// Only the executor uses these.
	conditionsHold bool
	ownerVersion   string // as of the last check
	reported       int64  // writes at the last Report
	watched        watch
	caughtUp       time.Time // when the owner was last seen in a known timeline
	displaced      time.Time // when the owner first lacked this broker's place

	writes     atomic.Int64
	identified atomic.Bool // the last look at the store's id has found the right one

	mu         sync.Mutex
	closed     bool
	stopTimer  func()
	calls      map[*call]struct{} // in flight
	id         string             // of the store, as of the last successful check
	generation int64
	leaseEnd   time.Time // writes are allowed until then
	problem    error     // why the last check failed
	stats      Stats
	logged     [len(Causes)]time.Time // when each cause was last logged
}

// New returns a Bucket that refuses writes until Start has checked the store.
func New(cfg Config) *Bucket {
	return &Bucket{cfg: cfg, calls: make(map[*call]struct{}), stopTimer: func() {}}
}

// WithDeadlines gives the calls to a store the deadlines of a Bucket, for a command that checks the owner itself.
func WithDeadlines(store objstore.Store, timeout time.Duration) objstore.Store {
	return timed{New(Config{Store: store, Timeout: timeout, Clock: clock.System, Logger: slog.New(slog.DiscardHandler)})}
}

// Start begins the periodic checks, once the cluster is known. It does not wait for the store.
func (b *Bucket) Start(cluster string) {
	b.cluster, b.caughtUp = cluster, b.cfg.Clock.Now()
	b.postCheck()
}

func (b *Bucket) postCheck() { b.cfg.Executor.Post(b.check) }

// Close ends the checks, and cancels the calls in flight without waiting for them. Later calls fail.
func (b *Bucket) Close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.stopTimer()
	for c := range b.calls {
		c.cancel(errClosed)
	}
	if connections, ok := b.cfg.Store.(io.Closer); ok {
		_ = connections.Close() // nothing is lost with them
	}
}

// Writable returns nil if writes are allowed now, or else an error that wraps ErrNotWritable and the reason.
func (b *Bucket) Writable() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.cfg.Clock.Now().Before(b.leaseEnd):
		return nil
	case b.problem != nil:
		return fmt.Errorf("%w: %w", ErrNotWritable, b.problem)
	}
	return fmt.Errorf("%w: %w", ErrNotWritable, errUnchecked)
}

// Problem returns why the last check has failed, if writes are refused.
func (b *Bucket) Problem() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cfg.Clock.Now().Before(b.leaseEnd) {
		return nil
	}
	return b.problem
}

// StoreID returns the id of the store. It is "" until Writable first returns nil.
func (b *Bucket) StoreID() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.id
}

// Generation returns Owner.Generation of this cluster. It is 0 until Writable first returns nil.
func (b *Bucket) Generation() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.generation
}

// Writes returns the number of calls of Put that were sent.
func (b *Bucket) Writes() int64 { return b.writes.Load() }

// Put implements objstore.Store.
func (b *Bucket) Put(ctx context.Context, key string, body io.ReaderAt, size int64, only objstore.Condition) (string, error) {
	if err := b.Writable(); err != nil {
		return "", err
	}
	defer b.writes.Add(1)
	return timed{b}.Put(ctx, key, body, size, only)
}

// Delete implements objstore.Store.
func (b *Bucket) Delete(ctx context.Context, keys ...string) error {
	if err := b.Writable(); err != nil {
		return err
	}
	return timed{b}.Delete(ctx, keys...)
}

// Get implements objstore.Store. The deadline also applies while the caller reads, so it must not pause for long.
func (b *Bucket) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, objstore.Info, error) {
	if err := b.checkRead(ctx, false); err != nil {
		return nil, objstore.Info{}, err
	}
	body, info, err := timed{b}.Get(ctx, key, offset, length)
	if errors.Is(err, objstore.ErrNotFound) {
		err = cmp.Or(b.checkRead(ctx, true), err)
	}
	return body, info, err
}

// List implements objstore.Store.
func (b *Bucket) List(ctx context.Context, prefix, after string, limit int) ([]objstore.Info, error) {
	if err := b.checkRead(ctx, false); err != nil {
		return nil, err
	}
	found, err := timed{b}.List(ctx, prefix, after, limit)
	if err == nil && len(found) == 0 {
		err = b.checkRead(ctx, true)
	}
	return found, err
}
