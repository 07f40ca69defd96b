package web

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Cache[int32]
		var loads atomic.Int32
		expect := func(what string, maxWait time.Duration, want int32, wantErr error) {
			t.Helper()
			got, err := g.Get(t.Context(), time.Minute, maxWait, func(context.Context) (int32, error) {
				defer time.Sleep(time.Second)
				return loads.Add(1), nil
			})
			if got != want || !errors.Is(err, wantErr) {
				t.Errorf("%s: got %d, %v", what, got, err)
			}
		}
		expect("before the first result", time.Millisecond, 0, ErrPending)
		expect("a load in progress is shared", LoadTimeout, 1, nil)
		expect("a fresh value is cached", LoadTimeout, 1, nil)
		time.Sleep(time.Minute)
		expect("a stale value is returned during a load", time.Millisecond, 1, nil)
		g.Invalidate()
		time.Sleep(2 * time.Second)
		expect("a load that started before Invalidate is not cached", LoadTimeout, 3, nil)
		time.Sleep(time.Minute)
		hang := func(ctx context.Context) (int32, error) { <-ctx.Done(); return 0, ctx.Err() }
		if got, err := g.Get(t.Context(), time.Minute, maxOverdue+time.Second, hang); !errors.Is(err, ErrPending) {
			t.Errorf("while a load hangs: got %d, %v", got, err)
		}
		time.Sleep(LoadTimeout)
	})
}
