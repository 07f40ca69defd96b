package verify

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

// entry is a record of a model log. Its index is its offset and its timestamp.
type entry struct {
	key, value string // the value "" is a tombstone
	producer   int64  // 0 outside transactions
	marker     string // "commit" or "abort"
	joined     bool   // it is in the batch of the entry before it
	removed    bool
}

type model struct {
	entries []entry
	start   int64
	epoch   int32
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// batch encodes the entries [from, to). It returns nil for some of the batches without records.
func (m *model) batch(from, to int) (b recordbatch.Batch) {
	if first := m.entries[from]; first.marker != "" {
		b = must(recordbatch.NewTxnMarker(int64(from), first.producer, 0, recordbatch.TxnMarker{Commit: first.marker == "commit"}))
	} else {
		builder := recordbatch.NewBuilder(recordbatch.BuilderConfig{
			Codec: recordbatch.Codec(from % 2 * 2), Producer: &recordbatch.Producer{ID: first.producer}, Transactional: first.producer > 0,
		})
		for i, e := range m.entries[from:to] {
			builder.Append(int64(from+i), []byte(e.key), append([]byte(nil), e.value...))
		}
		b = must(builder.Build())
	}
	b.SetBaseOffset(int64(from))
	b.SetPartitionLeaderEpoch(m.epoch)
	keep := func(r *recordbatch.Record) bool { return !m.entries[from+int(r.OffsetDelta)].removed }
	kept, _, err := new(recordbatch.Retainer).Retain(b, recordbatch.RetainOptions{DeleteHorizon: recordbatch.NoDeleteHorizon}, keep)
	if must(kept, err) == nil && from%3 == 0 {
		return b.Empty()
	}
	return kept
}

// read returns two batches, and a part of the third.
func (m *model) read(offset int64) (operations.SourceRecords, error) {
	got := operations.SourceRecords{Start: m.start, End: int64(len(m.entries))}
	for from, to, n := 0, 0, 0; from < len(m.entries) && n < 3; from = to {
		for to++; to < len(m.entries) && m.entries[to].joined; to++ {
		}
		if int64(to) <= max(offset, m.start) {
			continue
		}
		if b := m.batch(from, to); b != nil {
			n++
			got.Batches = append(got.Batches, b[:len(b)-n/3]...)
		}
	}
	return got, nil
}

// outcome returns "commit", "abort" or "" for a record, and the offset that decides it.
func (m *model) outcome(i int) (string, int) {
	if m.entries[i].producer == 0 {
		return "commit", i
	}
	for j := i; j < len(m.entries); j++ {
		if e := m.entries[j]; e.marker != "" && !e.removed && e.producer == m.entries[i].producer {
			return e.marker, j
		}
	}
	return "", -1
}

// compact cleans the log before an offset, as Kafka does. Tombstones and markers before horizon expire.
func (m *model) compact(before, horizon int) {
	latest, needed := map[string]int{}, map[int]bool{}
	for i := 0; i < before; i++ {
		if outcome, _ := m.outcome(i); m.entries[i].removed {
			continue
		} else if outcome == "" {
			before = i
		} else if outcome == "commit" {
			latest[m.entries[i].key] = i
		}
	}
	for i := range before {
		e := &m.entries[i]
		outcome, marker := m.outcome(i)
		if e.marker != "" {
			e.removed = e.removed || !needed[i] && i < horizon
		} else if e.removed = e.removed || outcome == "abort" || latest[e.key] > i || e.value == "" && i < horizon; !e.removed {
			needed[marker] = true
		}
	}
}

// table returns what a read_committed consumer makes of the log.
func (m *model) table() string {
	values := map[string]string{}
	for i, e := range m.entries {
		if outcome, _ := m.outcome(i); e.removed || e.marker != "" || outcome != "commit" {
			continue
		}
		if values[e.key] = e.value; e.value == "" {
			delete(values, e.key)
		}
	}
	return fmt.Sprint(values)
}

func randomLogs(rng *rand.Rand) (m, s *model) {
	var entries []entry
	for range 25 {
		producer := rng.Int64N(3)
		if producer > 0 && rng.IntN(2) == 0 {
			entries = append(entries, entry{producer: producer, marker: []string{"commit", "abort"}[rng.IntN(2)]})
			continue
		}
		for i := range 1 + rng.IntN(4) {
			value := strings.Repeat(fmt.Sprint(len(entries)), rng.IntN(3))
			entries = append(entries, entry{key: fmt.Sprint(rng.IntN(12)), value: value, producer: producer, joined: i > 0})
		}
	}
	return &model{entries: entries, epoch: 7}, &model{entries: slices.Clone(entries)}
}

func partitionOf(m, s *model) Partition {
	return Partition{Mirror: m.read, Source: s.read, End: int64(len(m.entries))}
}

func expiresBefore(horizon int) func(int64) bool {
	return func(ms int64) bool { return ms < int64(horizon) }
}

func differsAt(err error) int {
	if d, ok := errors.AsType[*Difference](err); ok {
		return int(d.Offset)
	}
	return -1
}

const seeds = 1000

func TestCleaningDuringTheComparisonIsNoDifference(t *testing.T) {
	for seed := range uint64(3 * seeds) {
		rng := rand.New(rand.NewPCG(seed, 0))
		m, s := randomLogs(rng)
		n := len(m.entries)
		horizon := rng.IntN(n)
		busy := func(l *model) Reader {
			return func(offset int64) (operations.SourceRecords, error) {
				if event := rng.IntN(40); event < 8 {
					l.compact(rng.IntN(n+1), rng.IntN(horizon+1))
				} else if event == 8 {
					l.start = min(l.start+rng.Int64N(20), int64(n))
				}
				return l.read(offset)
			}
		}
		p := Partition{Mirror: busy(m), Source: busy(s), End: int64(n - rng.IntN(n/2)), Expired: expiresBefore(horizon)}
		if _, err := p.compare(4 + rng.IntN(20)); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func TestEveryChangeIsFoundWithoutCompaction(t *testing.T) {
	for seed := range uint64(seeds) {
		rng := rand.New(rand.NewPCG(seed, 0))
		m, s := randomLogs(rng)
		p := partitionOf(m, s)
		m.start, s.start = rng.Int64N(5), rng.Int64N(5)
		start := max(m.start, s.start)
		if r, err := p.Compare(); err != nil || r != (Result{m.start, s.start, p.End, p.End, p.End - start, 0}) {
			t.Fatalf("seed %d: %+v, %v", seed, r, err)
		}
		at := int(start + rng.Int64N(p.End-start))
		switch e, fault := &[]*model{m, s}[rng.IntN(2)].entries[at], rng.IntN(5); {
		case fault == 0:
			e.removed = true
		case fault == 1:
			s.entries = s.entries[:at]
		case fault == 2 && !e.joined:
			e.producer++
		case e.marker != "":
			e.marker = map[string]string{"commit": "abort", "abort": "commit"}[e.marker]
		case fault == 3:
			e.key += "x"
		default:
			e.value += "x"
		}
		if _, err := p.Compare(); differsAt(err) != at {
			t.Fatalf("seed %d: %v, want offset %d", seed, err, at)
		}
	}
}

func TestEveryLossThatConsumersSeeIsFoundWithCompaction(t *testing.T) {
	visible := 0
	for seed := range uint64(3 * seeds) {
		rng := rand.New(rand.NewPCG(seed, 0))
		m, s := randomLogs(rng)
		p, n := partitionOf(m, s), len(m.entries)
		horizon := rng.IntN(n)
		p.Expired = expiresBefore(horizon)
		[]*model{m, s}[rng.IntN(2)].entries[rng.IntN(n)].removed = true
		m.compact(rng.IntN(n), horizon)
		s.compact(rng.IntN(n), horizon)
		if m.table() == s.table() {
			continue
		}
		visible++
		if _, err := p.compare(4 + rng.IntN(20)); differsAt(err) < 0 {
			t.Fatalf("seed %d: %v\n%v\n%v", seed, err, m.entries, s.entries)
		}
	}
	if visible < seeds/4 {
		t.Errorf("only %d losses were visible", visible)
	}
}

func TestCompactionDoesNotExplain(t *testing.T) {
	for name, e := range map[string]entry{
		"a recent tombstone": {key: "k"}, "a recent marker": {producer: 1, marker: "abort"},
		"an open transaction": {key: "k", value: "v", producer: 1},
	} {
		m, s := &model{entries: []entry{e}}, &model{entries: []entry{e}}
		p := partitionOf(m, s)
		m.entries[0].removed, p.Expired = true, expiresBefore(0)
		if _, err := p.Compare(); differsAt(err) != 0 {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestSourceCommitsWhatAFailoverHasAborted(t *testing.T) {
	before := []entry{{key: "k", value: "old"}, {key: "k", value: "new", producer: 1}}
	m := &model{entries: append(slices.Clone(before), entry{producer: 1, marker: "abort"})}
	s := &model{entries: append(slices.Clone(before), entry{producer: 1, marker: "commit"})}
	m.compact(3, 0)
	s.compact(3, 0)
	for _, cut := range []bool{true, false} {
		if _, err := (Partition{m.read, s.read, 2, cut, expiresBefore(0)}).Compare(); (err == nil) != cut {
			t.Errorf("cut %t: %v", cut, err)
		}
	}
}

func TestInvalidResponsesAreNeverEqual(t *testing.T) {
	m := &model{entries: []entry{{key: "a"}, {key: "b"}}}
	corrupt := slices.Concat(m.batch(0, 1), m.batch(1, 2))
	corrupt[len(corrupt)-1]++
	for name, batches := range map[string][]byte{"corrupt": corrupt, "truncated": corrupt[:30], "repeated": m.batch(0, 1)} {
		read := func(int64) (operations.SourceRecords, error) {
			return operations.SourceRecords{End: 2, Batches: batches}, nil
		}
		if _, err := (Partition{Mirror: read, Source: read, End: 2}).Compare(); err == nil || differsAt(err) >= 0 {
			t.Errorf("%s: %v", name, err)
		}
	}
}
