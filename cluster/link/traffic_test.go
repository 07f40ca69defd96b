package link

import (
	"encoding/json"
	"testing"
	"time"

	"kserver/protocol/operations"
)

func TestRecentTrafficOfSeveralPartitions(t *testing.T) {
	const unknown = operations.Unknown
	type recent = operations.RecentTraffic
	busy := &recent{ForwardedRate: 5, DirectRate: 1, WatchedMs: 60_000, LastDirectMs: 4000}
	for other, want := range map[recent]recent{
		{ForwardedRate: 2, WatchedMs: 9000, LastDirectMs: unknown}: {ForwardedRate: 7, DirectRate: 1, WatchedMs: 9000, LastDirectMs: 4000},
		{DirectRate: 2, WatchedMs: 9000, LastDirectMs: 10}:         {ForwardedRate: 5, DirectRate: 3, WatchedMs: 9000, LastDirectMs: 10},
		{ForwardedRate: unknown, DirectRate: unknown, WatchedMs: 500, LastDirectMs: unknown}: {
			ForwardedRate: unknown, DirectRate: unknown, WatchedMs: 500, LastDirectMs: unknown,
		},
	} {
		if got := addRecent(busy, &other); *got != want {
			t.Errorf("with %+v: %+v, want %+v", other, got, want)
		}
	}
	var old progress
	if err := json.Unmarshal([]byte(`{"partition":0,"quiet_ms":9000}`), &old); err != nil || addRecent(busy, old.Recent) != nil {
		t.Errorf("a report of release 0.9 does not make the sum unknown: %v", err)
	}
}

// The promotion must still take such a batch for a direct one.
func TestBatchWithoutAResponseIsNoDirectRecord(t *testing.T) {
	f := forwarding{traffic: new(traffic), forwards: true}
	for second := range int64(10) {
		f.saw(100, time.Unix(1+second, 0))
	}
	now := time.Unix(10, 0)
	floor := f.send()
	f.saw(101, now)
	f.watch.doubt(now)
	f.answered(floor, offsetRange{}, now)
	if r := f.watch.recent(now); r.LastDirectMs != operations.Unknown || r.WatchedMs != 0 || f.quietMs(now) != 0 {
		t.Errorf("%+v, and quiet for %d ms", r, f.quietMs(now))
	}
}
