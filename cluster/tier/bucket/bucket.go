// Package bucket is a node's access to the object store of its cluster.
//
// A Bucket adds three things to an objstore.Store. Every call has a deadline. Failures are counted and logged by
// their cause. And nothing is written or deleted unless the store has been seen to honour conditional writes, and the
// object "owner" has recently named this cluster. That keeps a second cluster on the same prefix from writing, and
// stops a cluster that a restore has replaced. Reads are always allowed.
package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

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
	Clock   clock.Clock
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
	ErrTimeout           = errors.New("the object store did not respond in time")

	errUnchecked = errors.New("its owner has not been checked recently")
	errClosed    = errors.New("the node is stopping")
)

// Bucket implements objstore.Store. All methods are safe for concurrent use.
type Bucket struct {
	cluster string // the argument of Start: any identity without a slash
	cfg     Config

	// Only the executor uses these two.
	conditionsHold bool
	ownerVersion   string // as of the last check

	mu         sync.Mutex
	closed     bool
	stopTimer  func()
	calls      map[*call]struct{} // in flight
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
	b.cluster = cluster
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

// Generation returns Owner.Generation of this cluster. It is 0 until Writable first returns nil, and then constant.
func (b *Bucket) Generation() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.generation
}

// Put implements objstore.Store.
func (b *Bucket) Put(ctx context.Context, key string, body io.ReaderAt, size int64, only objstore.Condition) (string, error) {
	if err := b.Writable(); err != nil {
		return "", err
	}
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
	return timed{b}.Get(ctx, key, offset, length)
}

// List implements objstore.Store.
func (b *Bucket) List(ctx context.Context, prefix, after string, limit int) ([]objstore.Info, error) {
	return timed{b}.List(ctx, prefix, after, limit)
}
