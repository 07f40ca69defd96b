package share

import (
	"math"
	"slices"
	"testing"
	"time"

	"kserver/cluster/coordinator/share/state"
	"kserver/protocol"
)

var (
	usual = &limits{deliveries: 5, locks: 2000, lock: 30 * time.Second, renew: true}
	noon  = time.Unix(43200, 0)
)

// batches returns consecutive batches of the given sizes, starting at offset first.
func batches(first int64, n ...int64) (log []logBatch) {
	for _, n := range n {
		log = append(log, logBatch{first: first, last: first + n - 1})
		first += n
	}
	return log
}

// fetch acquires records for a member, with a client's default settings.
func fetch(f *inFlight, member string, records int64, log []logBatch) []Acquired {
	return f.acquire(&acquisition{
		member: member, until: noon.Add(usual.lock), from: f.nextOffset(), log: log, records: records, batch: records,
	}, usual)
}

// say acknowledges records for a member, and stores the change.
func say(t *testing.T, f *inFlight, member string, first, last int64, types ...int8) change {
	t.Helper()
	if _, err := f.acknowledge(member, []AckBatch{{first, last, types}}, noon, usual); err != nil {
		t.Fatal(err)
	}
	c, due := f.beginWrite()
	if !due {
		t.Fatal("nothing to store")
	}
	f.endWrite(true, noon, usual)
	return c
}

func expect[T comparable](t *testing.T, what string, got, want []T) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: %+v, not %+v", what, got, want)
	}
}

func TestWholeBatches(t *testing.T) {
	f := newInFlight(0, nil)
	log := batches(0, 10, 10, 10)
	expect(t, "a wants 12", fetch(f, "a", 12, log), []Acquired{{0, 19, 1}})
	expect(t, "b gets the rest", fetch(f, "b", 12, log), []Acquired{{20, 29, 1}})
	c := say(t, f, "a", 0, 19, ackAccept)
	if f.start != 20 || c.start != 20 || len(c.batches) != 0 {
		t.Errorf("start is %d, and %+v was stored", f.start, c)
	}
}

func TestExactNumber(t *testing.T) {
	f := newInFlight(0, nil)
	a := acquisition{member: "a", until: noon, log: batches(0, 10), records: 3, exact: true, batch: 1}
	expect(t, "a", f.acquire(&a, usual), []Acquired{{0, 2, 1}})
	expect(t, "b goes on in the batch", fetch(f, "b", 5, batches(0, 10)), []Acquired{{3, 9, 1}})
}

func TestRunsOfBatchSize(t *testing.T) {
	f := newInFlight(0, nil)
	a := acquisition{member: "a", until: noon, log: batches(0, 4, 4, 4, 4, 4), records: 100, batch: 6}
	expect(t, "runs", f.acquire(&a, usual), []Acquired{{0, 7, 1}, {8, 15, 1}, {16, 19, 1}})
}

// TestHoles checks that offsets without records do not keep the start offset from advancing.
func TestHoles(t *testing.T) {
	f := newInFlight(0, nil)
	log := []logBatch{{first: 5, last: 9}, {first: 10, last: 10, hidden: true}, {first: 20, last: 24}}
	expect(t, "a", fetch(f, "a", 100, log), []Acquired{{5, 9, 1}, {20, 24, 1}})
	say(t, f, "a", 5, 9, ackAccept)
	if f.start != 20 {
		t.Errorf("start is %d", f.start)
	}
}

// TestBadRecord redelivers 8 unacknowledged records. Late deliveries hold only the first half, and the
// last one a single record.
func TestBadRecord(t *testing.T) {
	f := newInFlight(0, nil)
	log := batches(0, 8)
	for i, want := range []Acquired{{0, 7, 1}, {0, 7, 2}, {0, 7, 3}, {0, 3, 4}, {0, 0, 5}} {
		expect(t, "delivery", fetch(f, "a", 100, log), []Acquired{want})
		if !f.expire(noon.Add(usual.lock), usual) {
			t.Fatalf("no lock ended after delivery %d", i)
		}
	}
	if f.start != 1 {
		t.Errorf("start is %d: the first record should be archived", f.start)
	}
	if c, due := f.beginWrite(); !due || c.start != 1 {
		t.Errorf("to store: %+v %t", c, due)
	}
}

func TestMostLocks(t *testing.T) {
	l := &limits{deliveries: 5, locks: 15, lock: time.Second}
	f := newInFlight(0, nil)
	get := func(member string) []Acquired {
		return f.acquire(&acquisition{member: member, until: noon, from: f.nextOffset(), log: batches(0, 10, 10, 10), records: 100, batch: 100}, l)
	}
	expect(t, "a", get("a"), []Acquired{{0, 19, 1}}) // whole batches
	expect(t, "b", get("b"), nil)
	if !f.full(l) {
		t.Error("there is room")
	}
	f.release("a", l)
	expect(t, "b after a", get("b"), []Acquired{{0, 19, 2}})
}

func TestRefusedAcknowledgements(t *testing.T) {
	f := newInFlight(0, nil)
	fetch(f, "a", 10, batches(0, 10))
	fetch(f, "b", 10, batches(10, 10))
	for _, test := range []struct {
		member      string
		first, last int64
		kind        int8
		l           limits
		want        protocol.ErrorCode
	}{
		{"b", 0, 0, ackAccept, *usual, protocol.InvalidRecordState},
		{"a", 5, 12, ackAccept, *usual, protocol.InvalidRecordState},
		{"b", 15, 20, ackAccept, *usual, protocol.InvalidRequest},
		{"b", 15, 16, ackRenew, limits{}, protocol.InvalidRecordState},
	} {
		_, err := f.acknowledge(test.member, []AckBatch{{test.first, test.last, []int8{test.kind}}}, noon, &test.l)
		if err == nil || err.Code != test.want {
			t.Errorf("%+v: %v", test, err)
		}
	}
	if _, due := f.beginWrite(); due {
		t.Error("a refused acknowledgement is stored")
	}
}

// TestLostWrite checks that an acknowledgement that was not stored has no effect, and can be repeated.
func TestLostWrite(t *testing.T) {
	f := newInFlight(0, nil)
	fetch(f, "a", 10, batches(0, 10))
	accept := []AckBatch{{0, 9, []int8{ackAccept}}}
	for _, stored := range []bool{false, true} {
		if _, err := f.acknowledge("a", accept, noon, usual); err != nil {
			t.Fatal(err)
		}
		if _, err := f.acknowledge("a", accept, noon, usual); err == nil {
			t.Error("acknowledged twice")
		}
		f.beginWrite()
		f.endWrite(stored, noon, usual)
	}
	if f.start != 10 {
		t.Errorf("start is %d", f.start)
	}
}

// TestNewLeader checks that a new leader redelivers only the unacknowledged records.
func TestNewLeader(t *testing.T) {
	f := newInFlight(0, nil)
	fetch(f, "a", 10, batches(0, 10))
	fetch(f, "b", 10, batches(10, 10))
	c := say(t, f, "b", 10, 19, ackAccept)
	f = newInFlight(c.start, c.batches)
	expect(t, "after the failover", fetch(f, "c", 100, batches(0, 10, 10, 10)), []Acquired{{0, 9, 1}, {20, 29, 1}})
	if got := newInFlight(5, []state.Batch{{First: 0, Last: 9, State: state.Acknowledged, Deliveries: 1}}); got.start != 10 {
		t.Errorf("start is %d", got.start)
	}
}

func TestRenewal(t *testing.T) {
	f := newInFlight(0, nil)
	fetch(f, "a", 10, batches(0, 10))
	later := noon.Add(20 * time.Second)
	if write, err := f.acknowledge("a", []AckBatch{{0, 4, []int8{ackRenew}}}, later, usual); err != nil || write != 0 {
		t.Fatal(write, err)
	}
	f.expire(noon.Add(usual.lock), usual)
	if f.nextOffset() != 5 || !f.deadline().Equal(later.Add(usual.lock)) {
		t.Errorf("free from %d on, the next lock ends at %v", f.nextOffset(), f.deadline())
	}
}

// A busy partition makes 2^32 writes in weeks. Each acknowledgement after that is still stored, and no record comes again.
func TestManyWrites(t *testing.T) {
	f := newInFlight(0, nil)
	f.gathering = math.MaxUint32 - 1
	log := batches(0, 10)
	fetch(f, "a", 10, log)
	for offset := range int64(10) {
		write, err := f.acknowledge("a", []AckBatch{{offset, offset, []int8{ackAccept}}}, noon, usual)
		c, _ := f.beginWrite()
		f.endWrite(true, noon, usual)
		if err != nil || write == 0 || c.start != offset+1 {
			t.Errorf("offset %d waits for write %d (%v), which stores the start offset %d", offset, write, err, c.start)
		}
	}
	f.expire(noon.Add(usual.lock), usual)
	expect(t, "delivered again", fetch(f, "b", 10, log), nil)
}
