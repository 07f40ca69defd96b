package metrics

import (
	"fmt"
	"maps"
	"reflect"
	"testing"
	"time"

	"kserver/cluster/api/handlers"
	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/protocol/operations"
)

// Load shows for a LoadWindow. After that its times are unknown, not 0.
func TestLoadWindow(t *testing.T) {
	const ms = time.Millisecond
	now := time.Unix(1e9, 0)
	l := newLoadRecorder(1, &Counters{Waits: Waits{CPU: &operations.CPUShortage{Seconds: 8}}}, now)
	busy := &Counters{Partitions: map[engine.TopicPartition]replica.Bytes{{Topic: "a"}: {In: 30}, {Topic: "b"}: {Out: 60}}, Waits: Waits{
		handlers.ProduceTimes{Requests: 2, Queue: 2 * ms, Local: 4 * ms, Remote: 6 * ms, Throttle: 8 * ms},
		map[string]metadata.Waits{"/fast": {Count: 100, Total: 100 * ms}, "/slow": {Count: 2, Total: 40 * ms}},
		map[int32]metadata.Waits{3: {Count: 2, Total: 10 * ms}}, &operations.CPUShortage{Seconds: 12, Evidence: "a quota"},
	}}
	sample := func(last *Counters) *operations.Usage {
		now = now.Add(operations.HistoryInterval)
		return l.add(last, busy, now)
	}
	u := sample(&Counters{})
	if p := u.Partitions; len(p) != 2 || p[0].Topic != "b" || p[0].BytesOut != 12 {
		t.Errorf("%+v", p)
	}
	for range 5 {
		u = sample(busy)
	}
	want := operations.BrokerLoad{
		Broker: 1, Traffic: &operations.Traffic{BytesIn: 1, BytesOut: 2},
		Produce: &operations.ProduceTime{QueueMs: 1, LocalMs: 2, RemoteMs: 3, ThrottleMs: 4},
		Sync:    operations.Mean{Ms: 20, Count: 2}, Followers: map[int32]operations.Mean{3: {Ms: 5, Count: 2}},
		CPU: &operations.CPUShortage{Seconds: 4, Evidence: "a quota"},
	}
	if !reflect.DeepEqual(u.Brokers[0], want) || len(u.Partitions) > 0 {
		t.Errorf("at the end of the window: %+v", u)
	}
	b := sample(busy).Brokers[0]
	if b.Produce != nil || b.Sync.Count > 0 || len(b.Followers) > 0 || b.Traffic.Bytes() > 0 || *b.CPU != (operations.CPUShortage{}) {
		t.Errorf("after the window: %+v", b)
	}
}

// The past is bounded, loses no bytes, and names the busiest and the throttled users.
func TestPastLoad(t *testing.T) {
	const users, intervals = 40, int(operations.PastLength/operations.PastInterval) + 1
	var p pastLoad
	var rows []operations.PastLoad
	now, last := time.Unix(0, 0), map[string]operations.UserTotals{}
	for range 4 * intervals {
		next := maps.Clone(last)
		for i := range int64(users) {
			next[fmt.Sprint(i)] = last[fmt.Sprint(i)].Plus(operations.UserTotals{BytesIn: i})
		}
		next["0"] = next["0"].Plus(operations.UserTotals{Throttled: 1})
		rows = p.add(last, next, now)
		now, last = now.Add(operations.PastInterval/2), next
	}
	bytes := 0
	for _, r := range rows {
		bytes += int(r.BytesIn)
	}
	if len(rows) != intervals*(pastBusiest+pastThrottled+1) || bytes != intervals*users*(users-1) || rows[0].User != "39" ||
		rows[pastBusiest].User != "0" || !p.since.Equal(rows[0].Start) {
		t.Errorf("%d rows with %d bytes since %v, beginning with %v", len(rows), bytes, p.since, rows[0])
	}
}
