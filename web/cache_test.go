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
		var asked atomic.Int32
		expect := func(what string, patience time.Duration, want int32, wantErr error) {
			t.Helper()
			got, err := g.Get(t.Context(), time.Minute, patience, func(context.Context) (int32, error) {
				defer time.Sleep(time.Second)
				return asked.Add(1), nil
			})
			if got != want || !errors.Is(err, wantErr) {
				t.Errorf("%s: answer %d, %v", what, got, err)
			}
		}
		expect("before the first answer", time.Millisecond, 0, ErrPending)
		expect("the question under way is shared", LoadTimeout, 1, nil)
		expect("a young answer is kept", LoadTimeout, 1, nil)
		time.Sleep(time.Minute)
		expect("an old answer stands in", time.Millisecond, 1, nil)
		g.Invalidate()
		time.Sleep(2 * time.Second)
		expect("a question from before a change does not count", LoadTimeout, 3, nil)
	})
}
