package history

import (
	"fmt"
	"slices"
	"testing"
)

var p0 = Partition{"t", 0}

func at(offset int64, value string) Record { return Record{p0, offset, value} }

// good returns a history without anomalies. It has a producer's transactions, one aborted and one with
// an unknown outcome, a consumer, and a transaction that read the first one and wrote to another
// partition.
func good() *History {
	p1 := Partition{"t", 1}
	return &History{
		Txns: []Txn{
			{Producer: "a", Writes: []Record{at(0, "a1"), at(1, "a2")}, Outcome: Committed, CommitAsked: 10},
			{Producer: "a", Writes: []Record{at(3, "a3")}, Outcome: Aborted},
			{Producer: "a", Writes: []Record{at(-1, "a4"), at(-1, "a5")}, Outcome: Unknown, CommitAsked: 20},
			{Producer: "a", Writes: []Record{at(-1, "a6")}, Outcome: Unknown, CommitAsked: 25},
			{Producer: "b", Group: "g", Reads: []Record{at(0, "a1")}, Writes: []Record{{p1, 0, "b1"}}, Outcome: Committed, CommitAsked: 30},
		},
		Polls: []Poll{
			{Reader: "r", At: 15, Records: []Record{at(0, "a1"), at(1, "a2")}},
			{Reader: "r", At: 40, Records: []Record{at(5, "a4"), at(6, "a5")}},
		},
		Final: map[Partition][]Record{
			p0: {at(0, "a1"), at(1, "a2"), at(5, "a4"), at(6, "a5")},
			p1: {{p1, 0, "b1"}},
		},
	}
}

func TestGoodHistory(t *testing.T) {
	if found := good().Check(); found != nil {
		t.Errorf("found %v", found)
	}
}

// Each anomaly is reported under its name, and nothing else is reported.
func TestFaults(t *testing.T) {
	for _, c := range []struct {
		kind  string
		spoil func(*History)
	}{
		{"lost write", func(h *History) { h.Final[Partition{"t", 1}] = nil }},
		{"torn transaction", func(h *History) { h.Final[p0] = h.Final[p0][:3]; h.Polls = h.Polls[:1] }},
		{"aborted read", func(h *History) { h.Final[p0] = slices.Insert(h.Final[p0], 2, at(3, "a3")); h.Polls = h.Polls[:1] }},
		{"aborted read", func(h *History) {
			h.Polls = append(h.Polls, Poll{Reader: "s", At: 50, Records: []Record{at(3, "a3")}})
		}},
		{"aborted read", func(h *History) { // its outcome is unknown, but it is not in the log
			h.Polls = append(h.Polls, Poll{Reader: "s", At: 50, Records: []Record{at(9, "a6")}})
		}},
		{"early read", func(h *History) { h.Polls[0].At = 9 }},
		{"duplicate", func(h *History) { h.Final[p0] = append(h.Final[p0], at(7, "a5")) }},
		{"changed record", func(h *History) { h.Txns[0].Writes[1].Offset = 2 }},
		{"changed record", func(h *History) { h.Final[p0] = append(h.Final[p0], at(7, "z")) }},
		{"disorder", func(h *History) {
			h.Txns[2].Writes[0], h.Txns[2].Writes[1] = h.Txns[2].Writes[1], h.Txns[2].Writes[0]
		}},
		{"skipped", func(h *History) { h.Polls[1].Records = h.Polls[1].Records[1:] }},
		{"repeated", func(h *History) { h.Polls[1].Records = append([]Record{at(1, "a2")}, h.Polls[1].Records...) }},
		{"read twice", func(h *History) {
			h.Txns = append(h.Txns, Txn{Producer: "c", Group: "g", Reads: []Record{at(0, "a1")}, Outcome: Committed})
		}},
		{"passed over", func(h *History) { h.Finished = map[string]string{"g": "t"} }},
		{"cycle", func(h *History) { h.Txns[0].Reads = []Record{{Partition{"t", 1}, 0, "b1"}} }},
		{"cycle", func(h *History) { h.Txns[0].Reads = []Record{at(0, "a1")} }},
	} {
		h := good()
		c.spoil(h)
		found := h.Check()
		if len(found) == 0 || slices.ContainsFunc(found, func(f Finding) bool { return f.Kind != c.kind }) {
			t.Errorf("%s: found %v", c.kind, found)
		}
	}
}

// Checking a long chain of transactions, each reading the previous one's writes, has linear cost.
func TestLongChain(t *testing.T) {
	const n = 50_000
	h := &History{Final: map[Partition][]Record{}}
	for i := range int64(n) {
		r := at(i, fmt.Sprint(i))
		x := Txn{Producer: "p", Writes: []Record{r}, Outcome: Committed}
		if i+1 < n {
			x.Reads = []Record{at(i+1, fmt.Sprint(i+1))}
		}
		h.Txns = append(h.Txns, x)
		h.Final[p0] = append(h.Final[p0], r)
	}
	if found := h.Check(); found != nil {
		t.Errorf("found %v", found)
	}
	h.Txns[n-1].Reads = []Record{at(0, "0")}
	if found := h.Check(); len(found) != 1 || found[0].Kind != "cycle" {
		t.Errorf("a circle of all: found %v", found)
	}
}
