package load

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cmd/kbench/traffic"
)

// replaying returns a producer without a client, for one topic and these fields of its producers.
func replaying(t *testing.T, fields ...string) *kgoProducer {
	t.Helper()
	var all traffic.Traffic
	for _, line := range [][]string{{"topics", "t"}, append([]string{"producers"}, fields...)} {
		if err := all.Add(line); err != nil {
			t.Fatal(err)
		}
	}
	o := new(ProduceOptions)
	if _, err := NewReplay(o, all[0], all[0].Producers[0], []string{"t"}); err != nil {
		t.Fatal(err)
	}
	return &kgoProducer{o: o, m: NewMeter(NewWindow(0, time.Hour), 1)}
}

func TestReplayBoundsItsBuffers(t *testing.T) {
	const valueBytes, producers, maxBytes = 1000, 4, 1 << 30
	o := replaying(t, "count=4", "rate=1", "size=1000", "batch=1e4", "request=1000").o
	if bytes := o.Buffered * valueBytes * producers; bytes > maxBytes || bytes < maxBytes/2 {
		t.Errorf("the producers buffer %d bytes", bytes)
	}
}

func TestReplaySplitsNoBatch(t *testing.T) {
	if o := replaying(t, "rate=1", "size=1000", "batch=5000", "codec=zstd", "ratio=20").o; o.BatchBytes < 5000*1010 {
		t.Errorf("a batch may have %d bytes", o.BatchBytes)
	}
}

// unusedClock fails the test when a producer waits for a request.
type unusedClock struct{ t *testing.T }

func (c unusedClock) Now() int64 {
	c.t.Fatal("a request is due")
	return 0
}

func (unusedClock) SleepUntil(int64) {}

func TestReplayOfATinyRateSendsNothing(t *testing.T) {
	for name, scale := range map[string]float64{"the interval overflows": 1, "the scaled rate underflows": 1e-300} {
		t.Run(name, func(t *testing.T) {
			p := replaying(t, "rate=1e-300", "size=1")
			p.o.Rate *= scale
			if err := p.replay(t.Context(), t.Context(), unusedClock{t}); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestReplayEndsTransactions(t *testing.T) {
	// The client has begun no transaction, so its commits send nothing.
	client, err := kgo.NewClient(kgo.SeedBrokers(newFakeBroker(t).ln.Addr().String()), kgo.DisableClientMetrics())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	p := replaying(t, "rate=1", "size=1", "transaction=10")
	p.client = client
	const began = time.Hour
	for name, tt := range map[string]struct {
		records     int
		untilNext   time.Duration
		open        bool
		keptRecords int
	}{
		"waits for more records":   {records: 4, untilNext: MaxTransactionTime - time.Second, open: true, keptRecords: 4},
		"ends by time":             {records: 4, untilNext: MaxTransactionTime},
		"ends with enough of them": {records: 13, untilNext: time.Second, keptRecords: 3},
	} {
		txn := replayTransaction{p: p, open: true, began: int64(began)}
		err := txn.add(t.Context(), tt.records, float64(began+tt.untilNext))
		if err != nil || txn.open != tt.open || txn.records != tt.keptRecords {
			t.Errorf("%s: open %t with %d records, %v", name, txn.open, txn.records, err)
		}
	}
}
