package record

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/cmd/kbench/traffic"
	"kserver/protocol/recordbatch"
)

// grownBy returns a topic that has got so many records, without a sample.
func grownBy(records int64, config map[string]string) *topic {
	return &topic{partitions: []partition{{end: records, grown: records, total: records}}, config: config, tallies: map[class]*tally{}}
}

// withSample gives a topic a sample of one record without a key.
func withSample(t *testing.T, to *topic, valueBytes int) *topic {
	t.Helper()
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{})
	b.Append(0, nil, make([]byte, valueBytes))
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	new(recorder).tallyBatches(&cursor{topic: to, batches: []recordbatch.Batch{batch}}, moments{}, moments{})
	return to
}

func TestTopicsWithoutASample(t *testing.T) {
	compact := map[string]string{"cleanup.policy": "compact"}
	quiet, busy, denied := grownBy(90, nil), grownBy(900, compact), grownBy(800, compact)
	denied.denied = true
	r := &recorder{elapsed: time.Second}
	r.topics = []*topic{quiet, busy, denied, withSample(t, grownBy(1000, nil), 50), withSample(t, grownBy(100, nil), 700)}
	text, err := r.file()
	namesAssumptions := strings.Contains(text, "the records of 2 topic(s), which were deleted at once") &&
		strings.Contains(text, "the keys of 2 compacted topic(s); 10000 are assumed")
	if err != nil || !namesAssumptions {
		t.Errorf("%v\n%s", err, text)
	}
	for one, want := range map[*topic]struct {
		size float64
		keys int
	}{quiet: {700, 0}, busy: {50, assumedKeys}, denied: {assumedBytes, assumedKeys}} {
		set := r.describe("t", []*topic{one})
		if p := set.Producers[0]; p.Rate != float64(one.total()) || p.Size.Mean() != want.size || p.Keys != want.keys {
			t.Errorf("%d records: %+v, want %+v", one.total(), p, want)
		}
		if _, err := traffic.ParseArgs(traffic.Traffic{set}.Args()); err != nil {
			t.Error(err)
		}
	}
}

func TestBursts(t *testing.T) {
	burst := append([]float64{6000}, make([]float64, 14)...)
	for want, grown := range map[string][]float64{
		"6000:6.67,0:93.3 15": slices.Repeat(burst, 4), "1100:25,100:75 4": slices.Repeat([]float64{100, 1100, 100, 100}, 2),
		" 0": {3, 0, 9, 1, 2},
	} {
		if got := fmt.Sprint(estimateBursts(grown, slices.Repeat([]float64{1}, len(grown)))); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestAGroupThatFallsBehind(t *testing.T) {
	r := &recorder{elapsed: 25 * time.Second, seconds: slices.Repeat([]float64{1}, 25)}
	steady, bursts := &topic{grown: slices.Repeat([]float64{40}, 25)}, &topic{grown: []float64{8: 500, 23: 500, 24: 0}}
	for _, tt := range []struct {
		of         *topic
		read, want float64
	}{{steady, 400, 40}, {steady, 800, 100}, {steady, 1100, 100}, {steady, 0, 100}, {bursts, 500, 100}, {bursts, 300, 30}} {
		if got := percentRead(tt.read, 1000, r.settled(tt.of)); got != tt.want {
			t.Errorf("%v of %v: %v %%", tt.read, tt.of.grown, got)
		}
	}
}
