package integrity

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
)

// maxExamples limits the findings that a Checker describes; all findings are counted.
const maxExamples = 20

// Checker verifies the records of one run as a consumer sees them. The records of a partition must
// be passed in offset order; partitions may be interleaved. It is not safe for concurrent use.
type Checker struct {
	// Transactions allows gaps between offsets, because transaction markers use offsets too.
	Transactions bool

	run        uint64
	streams    map[Stream]*seen
	partitions map[int32]int64 // next offset expected
	report     Report
}

// seen is what was observed of one stream.
type seen struct {
	next    int64    // lowest sequence number above all seen
	missing RangeSet // holes below next
}

// Report is the outcome of a check. The counts are records.
type Report struct {
	Records   int64 `json:"records"` // records of this run that were read and intact
	Foreign   int64 `json:"foreign"` // records of other runs or other producers; not verified
	Acked     int64 `json:"acked"`   // records the ledger says were acknowledged
	Lost      int64 `json:"lost"`    // acknowledged and not read
	Duplicate int64 `json:"duplicate"`
	Disorder  int64 `json:"disorder"` // read after a record with a higher sequence number of the same stream
	Corrupt   int64 `json:"corrupt"`  // hash mismatch, wrong partition, or a sequence number never attempted
	// Unacked counts records read although their acknowledgement never reached the producer. That is allowed.
	Unacked int64 `json:"unacked"`
	// OffsetGaps counts the records whose offset is not the previous offset plus one. Control
	// records and compaction cause gaps, so this is a fault only if the caller expects neither.
	OffsetGaps int64    `json:"offset_gaps"`
	Examples   []string `json:"examples,omitempty"` // the first findings in words
}

// OK reports whether nothing was lost, repeated, reordered or corrupted.
func (r *Report) OK() bool { return r.Lost == 0 && !r.Altered() }

// Altered reports a fault among the records that were read, which reading on cannot cure.
func (r *Report) Altered() bool { return r.Duplicate > 0 || r.Disorder > 0 || r.Corrupt > 0 }

// With returns the sum of the reports of two runs. Either may be nil.
func (r *Report) With(o *Report) *Report {
	if r == nil || o == nil {
		return cmp.Or(r, o)
	}
	return &Report{
		Records: r.Records + o.Records, Foreign: r.Foreign + o.Foreign, Acked: r.Acked + o.Acked, Lost: r.Lost + o.Lost,
		Duplicate: r.Duplicate + o.Duplicate, Disorder: r.Disorder + o.Disorder, Corrupt: r.Corrupt + o.Corrupt,
		Unacked: r.Unacked + o.Unacked, OffsetGaps: r.OffsetGaps + o.OffsetGaps, Examples: slices.Concat(r.Examples, o.Examples),
	}
}

func (r *Report) note(format string, args ...any) {
	if len(r.Examples) < maxExamples {
		r.Examples = append(r.Examples, fmt.Sprintf(format, args...))
	}
}

// NewChecker returns a checker for the records of run. If run is 0, the checker uses the run id of the first stamped record.
func NewChecker(run uint64) *Checker {
	return &Checker{run: run, streams: make(map[Stream]*seen), partitions: make(map[int32]int64)}
}

// Observe verifies the record at an offset of a partition. It does not keep the value. The only error is ErrTooManyRanges.
func (c *Checker) Observe(partition int32, offset int64, value []byte) error {
	if next, ok := c.partitions[partition]; ok && offset != next {
		c.report.OffsetGaps++
		if !c.Transactions {
			c.report.note("partition %d: got offset %d, expected %d", partition, offset, next)
		}
	}
	c.partitions[partition] = offset + 1

	s, err := ParseChecked(value)
	switch {
	case errors.Is(err, ErrForeign), err == nil && c.run != 0 && s.Run != c.run:
		c.report.Foreign++
		return nil
	case err != nil:
		c.report.Corrupt++
		c.report.note("partition %d offset %d: %v", partition, offset, err)
		return nil
	case s.Partition != partition || s.Sequence < 0:
		c.report.Corrupt++
		c.report.note("partition %d offset %d: stamped for partition %d sequence %d", partition, offset, s.Partition, s.Sequence)
		return nil
	}
	if c.run == 0 {
		c.run = s.Run
	}
	return c.sequence(Stream{s.Producer, partition}, s.Sequence, offset)
}

// sequence checks the position of an intact record in its stream.
func (c *Checker) sequence(stream Stream, seq, offset int64) error {
	st := c.streams[stream]
	if st == nil {
		st = &seen{}
		c.streams[stream] = st
	}
	switch {
	case seq == st.next:
		st.next++
	case seq > st.next:
		if err := st.missing.Add(st.next, seq-1); err != nil {
			return fmt.Errorf("producer %d partition %d: %w", stream.Producer, stream.Partition, err)
		}
		st.next = seq + 1
	case st.missing.Remove(seq):
		c.report.Disorder++
		c.report.note("producer %d partition %d: sequence %d at offset %d comes after %d", stream.Producer, stream.Partition, seq, offset, st.next-1)
	default:
		c.report.Duplicate++
		c.report.note("producer %d partition %d: sequence %d again at offset %d", stream.Producer, stream.Partition, seq, offset)
		return nil
	}
	c.report.Records++
	return nil
}

// Report closes the check. With a manifest, every acknowledged record must have been observed. Without one (nil),
// holes between the records of a stream count as lost, and a missing tail cannot be noticed.
func (c *Checker) Report(m *Manifest) Report {
	r := c.report
	if m == nil {
		for stream, st := range c.streams {
			if n := st.missing.Len(); n > 0 {
				r.Lost += n
				r.note("producer %d partition %d: %d records missing, first sequence %d", stream.Producer, stream.Partition, n, st.missing.Ranges()[0][0])
			}
		}
		return r
	}
	unknown := maps.Clone(c.streams)
	for _, ms := range m.Streams {
		stream := Stream{ms.Producer, ms.Partition}
		cmp.Or(c.streams[stream], new(seen)).settle(&r, ms)
		delete(unknown, stream)
	}
	for stream, st := range unknown {
		r.Corrupt += st.present()
		r.note("producer %d partition %d: %d records that were never produced", stream.Producer, stream.Partition, st.present())
	}
	return r
}

func (st *seen) present() int64 { return st.next - st.missing.Len() }

// settle compares one stream with its entry in the manifest.
func (st *seen) settle(r *Report, ms ManifestStream) {
	unread := RangeSet{append(slices.Clip(st.missing.ranges), Range{st.next, math.MaxInt64})}
	var acked, lost int64
	first := int64(-1)
	for _, a := range ms.Acked {
		acked += a[1] - a[0] + 1
		n, at := unread.overlap(a[0], a[1])
		lost += n
		if first < 0 {
			first = at
		}
	}
	r.Acked += acked
	r.Lost += lost
	if lost > 0 {
		r.note("producer %d partition %d: %d acknowledged records missing, first sequence %d", ms.Producer, ms.Partition, lost, first)
	}
	r.Unacked += st.present() - (acked - lost)
	if st.next > ms.Attempted {
		r.Corrupt += st.next - ms.Attempted
		r.note("producer %d partition %d: read sequence %d, but only %d records were sent",
			ms.Producer, ms.Partition, st.next-1, ms.Attempted)
	}
}
