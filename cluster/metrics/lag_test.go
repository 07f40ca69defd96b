package metrics

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kserver/internal/lag"
)

// A scrape shows the previous round if the current one is slow, and nothing if the previous one is too old.
func TestLagRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rounds, takes := 0, time.Duration(0)
		r := &lagRounds{partitions: true, read: func(ctx context.Context, add func(*lag.GroupLag)) error {
			rounds++
			name := fmt.Sprint(rounds)
			time.Sleep(takes)
			add(&lag.GroupLag{Group: lag.Group{Name: name}, Lags: []lag.Lag{{}}})
			return ctx.Err()
		}}
		check := func(want ...string) {
			t.Helper()
			began := time.Now()
			if got := slices.Sorted(maps.Keys(r.report().Partitions)); !slices.Equal(got, want) {
				t.Errorf("%q, want %q", got, want)
			}
			if d := time.Since(began); d > lagWait {
				t.Errorf("the scrape took %s", d)
			}
		}
		check("1")
		takes = 3 * time.Second
		check("1")
		check("1") // and starts no other round meanwhile
		time.Sleep(takes)
		synctest.Wait()
		takes = 0
		check("3")
		takes = 3 * time.Second
		time.Sleep(lagAge)
		check()
		time.Sleep(takes)
	})
}
