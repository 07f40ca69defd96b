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

// Release 0.8.0 has stored the commits of another cluster without their promotion.
func TestStoredCommitWithoutPromotionCounts(t *testing.T) {
	stored := newTransaction(1, 60, 0)
	stored.foreign = &foreignCommit{producer: producer{7, 4}}
	read, err := readValue(record("x", stored, versionRecords).Value)
	if err != nil {
		t.Fatal(err)
	}
	if read.foreign.producer != stored.foreign.producer || !read.foreign.counts(neverPromoted{}) {
		t.Errorf("the commit %+v does not count", read.foreign)
	}
}

type neverPromoted struct{ Cluster }

func (neverPromoted) Promoted(Promotion) bool { return false }
