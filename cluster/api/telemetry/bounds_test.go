package telemetry

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"kserver/protocol"
)

func heapBytes() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// widePayload has 2,000 series that share 23 KB of labels.
func widePayload() []byte {
	var labels, metrics [][]byte
	for i := range 23 {
		labels = append(labels, attr(1, fmt.Sprint("l", i), strings.Repeat("v", maxValueBytes)))
	}
	for i := range 2000 {
		metrics = append(metrics, gaugeMetric(fmt.Sprint("g", i), 1))
	}
	return msg(1, msg(1, labels...), msg(2, metrics...))
}

func TestNothingIsKeptWithoutSubscription(t *testing.T) {
	b := newBench(t)
	b.push(b.get(ID{}, protocol.None), protocol.None, nil)
	if kept := b.Clients(); len(kept) != 0 {
		t.Errorf("kept %+v", kept)
	}
}

func TestSeriesAreBoundedInBytes(t *testing.T) {
	b, data, before := newBench(t, all(time.Second)), widePayload(), heapBytes()
	for range 40 {
		b.push(b.get(ID{}, protocol.None), protocol.None, func(p *Push) { p.Payload = data })
		if grown := heapBytes() - before; grown > 40<<20 {
			t.Fatalf("the heap has grown by %d MiB", grown>>20)
		}
	}
	b.now = b.now.Add(time.Hour)
	b.push(b.get(ID{}, protocol.None), protocol.None, func(p *Push) { p.Payload = data })
	if kept := b.Clients(); len(kept) != 1 || len(kept[0].Series) == 0 {
		t.Error("expired series leave no room")
	}
}

func TestLongClientNamesAreNotKept(t *testing.T) {
	b, before := newBench(t, all(time.Second)), heapBytes()
	for range 500 {
		c := Client{ClientID: strings.Repeat("c", 30_000), SoftwareName: strings.Repeat("s", 30_000)}
		a, _ := b.Get(&c, "connection", ID{})
		b.Push(&c, "connection", &Push{InstanceID: a.InstanceID, SubscriptionID: a.SubscriptionID, Payload: payload(gaugeMetric("g", 1))})
	}
	if grown := heapBytes() - before; grown > 4<<20 || len(b.Clients()) != 500 {
		t.Errorf("%d clients take %d MiB", len(b.Clients()), grown>>20)
	}
}
