package console

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestGathered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g gathered[int32]
		var asked atomic.Int32
		expect := func(what string, patience time.Duration, want int32, wantErr error) {
			t.Helper()
			got, err := g.get(t.Context(), time.Minute, patience, func(context.Context) (int32, error) {
				defer time.Sleep(time.Second)
				return asked.Add(1), nil
			})
			if got != want || !errors.Is(err, wantErr) {
				t.Errorf("%s: answer %d, %v", what, got, err)
			}
		}
		expect("before the first answer", gatherPatience, 0, errGathering)
		expect("the question under way is shared", gatherTimeout, 1, nil)
		expect("a young answer is kept", gatherTimeout, 1, nil)
		time.Sleep(time.Minute)
		expect("an old answer stands in", gatherPatience, 1, nil)
		g.forget()
		time.Sleep(2 * time.Second)
		expect("a question from before a change does not count", gatherTimeout, 3, nil)
	})
}
