package metrics

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kserver/internal/lag"
)

// Topics get their own series up to a limit, and the totals still include those beyond it.
func TestByTopic(t *testing.T) {
	lags := func(topics ...string) (list []lag.Lag) {
		for _, topic := range topics {
			for p := range int32(2) {
				list = append(list, lag.Lag{TopicPartition: lag.TopicPartition{Topic: topic, Partition: p}, Records: int64(p) + 1, Behind: time.Minute})
			}
		}
		return list
	}
	report := lag.Report{Groups: map[string][]lag.Lag{"a": lags("x", "y", "z"), "b": lags("x", "y"), "c": lags("x"), "d": lags("x"), "e": lags("y", "z")}}
	for _, c := range []struct {
		limit, folded int
		want          string
	}{
		{100, 0, "a/x=3,2 a/y=3,2 a/z=3,2 b/x=3,2 b/y=3,2 c/x=3,2 d/x=3,2 e/y=3,2 e/z=3,2"},
		{2, 7, "/=12,2 a/=3,2 a/x=3,2 a/y=3,2 b/=6,2"},
	} {
		sums, folded := byTopic(report, c.limit)
		var words []string
		for pair, s := range sums {
			words = append(words, fmt.Sprintf("%s/%s=%d,%d", pair.group, pair.topic, s.Records, s.MaxRecords))
		}
		slices.Sort(words)
		if got := strings.Join(words, " "); got != c.want || folded != c.folded {
			t.Errorf("limit %d: %s, %d folded; want %s, %d", c.limit, got, folded, c.want, c.folded)
		}
	}
}

// A scrape shows the previous round if the current one is slow, and nothing if the previous one is too old.
func TestLagRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rounds, takes := 0, time.Duration(0)
		r := &lagRounds{read: func(ctx context.Context) (lag.Report, error) {
			rounds++
			name := fmt.Sprint(rounds)
			time.Sleep(takes)
			return lag.Report{Groups: map[string][]lag.Lag{name: nil}}, ctx.Err()
		}}
		check := func(want ...string) {
			t.Helper()
			began := time.Now()
			if got := slices.Sorted(maps.Keys(r.report().Groups)); !slices.Equal(got, want) {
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
