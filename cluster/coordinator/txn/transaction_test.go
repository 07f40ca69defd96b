package txn

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestTimedOut(t *testing.T) {
	for _, c := range []struct {
		why                  string
		start, now, loadedAt int64
		want                 bool
	}{
		{"its time is not up", 1000, 1060, 0, false},
		{"its time is up", 1000, 1061, 0, true},
		{"its time is up before the coordinator has changed", 1000, 2000, 1990, true},
		{"it began by a clock that is ahead", 9000, 2000, 1990, false},
		{"and its time is up since the coordinator has changed", 9000, 2051, 1990, true},
	} {
		x := &transaction{state: Ongoing, timeoutMs: 60, startMs: c.start}
		if got := x.timedOut(c.now, c.loadedAt); got != c.want {
			t.Errorf("%s: timedOut is %v", c.why, got)
		}
	}
}

// Kafka's coordinator accepts a null list of partitions only in the state Empty.
func TestRecordWithoutPartitions(t *testing.T) {
	for _, level := range []int16{0, versionRecords} {
		for state := Empty; state <= CompleteAbort; state++ {
			var value kmsg.TxnMetadataValue
			if err := value.ReadFrom(record("id", &transaction{state: state}, level).Value); err != nil {
				t.Fatal(err)
			}
			if null := value.Topics == nil; null != (state == Empty) {
				t.Errorf("transaction.version %d, state %v: the list is null: %v", level, state, null)
			}
		}
	}
}
