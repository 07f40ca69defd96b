package load

import (
	"math/rand/v2"
	"testing"
	"time"

	"kserver/cmd/kbench/traffic"
)

// replaying returns a producer without connections, for these lines of traffic and a run of that length.
func replaying(t *testing.T, scale float64, d time.Duration, args ...string) *replayer {
	t.Helper()
	all, err := traffic.ParseArgs(args)
	if err != nil {
		t.Fatal(err)
	}
	var lines []*ReplayLine
	for _, set := range all.Scaled(scale, 1, 1) {
		lines = append(lines, &ReplayLine{
			Set: set, Producers: set.Producers[0], Topics: []string{set.Name}, Leaders: []map[int32]string{nil}, filler: eventText(),
		})
	}
	p := &replayer{Producers: lines[0].Producers, m: NewMeter(NewWindow(0, d), 1)}
	p.addLanes(lines, rand.New(rand.NewPCG(0, 0)))
	return p
}

func TestReplayOfATinyRateSendsNothing(t *testing.T) {
	for name, scale := range map[string]float64{"the interval overflows": 1, "the scaled rate underflows": 1e-300} {
		p := replaying(t, scale, time.Hour, "topics;t", "producers;rate=1e-300;size=1")
		if _, due := p.first(); due != p.m.Window.End {
			t.Errorf("%s: a request is due", name)
		}
	}
}

func TestRequestsSpanTopics(t *testing.T) {
	p := replaying(t, 1, 100*time.Second, "topics;a;partitions=4", "producers;name=p;rate=300;size=1;batch=10;request=2.5",
		"topics;b;partitions=2", "producers;name=p;rate=20;size=1;request=2.5")
	requests, batches := 0, map[string]int{}
	for _, due := p.first(); due < p.m.Window.End; _, due = p.first() {
		seen := map[destination]bool{}
		for _, b := range p.request(due) {
			if batches[b.to.topic]++; seen[b.to] {
				t.Fatalf("a request has two batches for %v", b.to)
			}
			seen[b.to] = true
		}
		requests++
	}
	if requests < 1990 || requests > 2010 || batches["a"] < 2998 || batches["a"] > 3000 || batches["b"] < 1998 || batches["b"] > 2000 {
		t.Errorf("%d requests with %v", requests, batches)
	}
}

func TestReplayBoundsItsRequests(t *testing.T) {
	p := replaying(t, 1, time.Hour, "topics;t;partitions=200", "producers;rate=1000;size=1MiB;request=200")
	if n := len(p.request(0)); n != 32 {
		t.Errorf("a request has %d MiB", n)
	}
}
