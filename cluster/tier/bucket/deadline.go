package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kserver/engine/objstore"
	"kserver/internal/clock"
)

// minProgress is the number of bytes that a call must transfer in each period of its timeout. A fixed deadline
// would be too short for a large segment, or too long for a dead connection.
const minProgress = 256 << 10

// maxDeleted is the number of objects that one call deletes, and so within one deadline.
const maxDeleted = 250

// call is one request to the store, with its deadline.
type call struct {
	bucket *Bucket
	ctx    context.Context
	cancel context.CancelCauseFunc
	moved  atomic.Int64 // bytes in the current period

	mu        sync.Mutex
	stopTimer func()
}

func (b *Bucket) begin(ctx context.Context) *call {
	c := &call{bucket: b, stopTimer: func() {}}
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	b.mu.Lock()
	b.calls[c] = struct{}{}
	b.stats.Requests++
	if b.closed {
		c.cancel(errClosed)
	}
	b.mu.Unlock()
	c.watch(b.cfg.Clock, b.cfg.Timeout)
	return c
}

// watch cancels the call at the end of the first period without enough progress.
func (c *call) watch(clock clock.Clock, period time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return
	}
	c.stopTimer = clock.AfterFunc(period, func() {
		if c.moved.Swap(0) < minProgress {
			c.cancel(fmt.Errorf("%w (%v)", ErrTimeout, period))
		}
		c.watch(clock, period)
	})
}

// failed counts the error of an operation, unless the node gave up the call itself. It returns the error to report.
func (c *call) failed(op, key string, err error) error {
	if cause := context.Cause(c.ctx); errors.Is(cause, ErrTimeout) {
		err = fmt.Errorf("%s %s: %w", op, key, cause)
	} else if errors.Is(cause, errClosed) || errors.Is(cause, context.Canceled) {
		return err
	}
	c.bucket.report(err)
	return err
}

// finish ends the call, and returns the error to report. It may be called again.
func (c *call) finish(op, key string, err error) error {
	if err != nil {
		err = c.failed(op, key, err)
	}
	c.cancel(nil)
	c.mu.Lock()
	c.stopTimer()
	c.mu.Unlock()
	c.bucket.mu.Lock()
	defer c.bucket.mu.Unlock()
	delete(c.bucket.calls, c)
	return err
}

// timed is the store of a Bucket with deadlines and counters, but without the check of the owner.
type timed struct{ *Bucket }

func (t timed) Put(ctx context.Context, key string, body io.ReaderAt, size int64, only objstore.Condition) (string, error) {
	c := t.begin(ctx)
	version, err := t.cfg.Store.Put(c.ctx, key, upload{c, body}, size, only)
	return version, c.finish("put", key, err)
}

func (t timed) Delete(ctx context.Context, keys ...string) error {
	for batch := range slices.Chunk(keys, maxDeleted) {
		c := t.begin(ctx)
		if err := c.finish("delete", batch[0], t.cfg.Store.Delete(c.ctx, batch...)); err != nil {
			return err
		}
	}
	return nil
}

func (t timed) List(ctx context.Context, prefix, after string, limit int) ([]objstore.Info, error) {
	c := t.begin(ctx)
	infos, err := t.cfg.Store.List(c.ctx, prefix, after, limit)
	return infos, c.finish("list", prefix, err)
}

func (t timed) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, objstore.Info, error) {
	c := t.begin(ctx)
	body, info, err := t.cfg.Store.Get(c.ctx, key, offset, length)
	if err != nil {
		return nil, info, c.finish("get", key, err)
	}
	return download{c, key, body}, info, nil
}

// upload is the body of a Put. Reading it counts as progress.
type upload struct {
	call *call
	body io.ReaderAt
}

func (u upload) ReadAt(p []byte, offset int64) (int, error) {
	n, err := u.body.ReadAt(p, offset)
	u.call.moved.Add(int64(n))
	return n, err
}

// download is the body of a Get. The call lasts until it is closed.
type download struct {
	call *call
	key  string
	body io.ReadCloser
}

func (d download) Read(p []byte) (int, error) {
	n, err := d.body.Read(p)
	d.call.moved.Add(int64(n))
	if err != nil && err != io.EOF {
		err = d.call.failed("get", d.key, err)
	}
	return n, err
}

func (d download) Close() error { return d.call.finish("get", d.key, d.body.Close()) }
