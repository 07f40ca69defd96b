package manifest

import (
	"cmp"
	"sort"

	"kserver/engine/index"
	"kserver/protocol/flexible"
)

// Manifest lists the remote segments of a partition: those of Pages, then those of Tail. Their offsets
// are contiguous.
type Manifest struct {
	Partition Partition
	// Cluster is the id of the cluster that wrote the manifest, and Topic the name of the topic.
	Cluster, Topic string
	// Generation, which a restore raises, and LeaderEpoch identify the writer. A leader never replaces
	// the manifest of a later writer.
	Generation  int64
	LeaderEpoch int32
	// Sequence rises with every write.
	Sequence int64
	// Written is the time of the write.
	Written int64
	// KeepUntil is the time before which no unnamed object is swept, nor while an older recovery point is kept. It is set when
	// segments leave the manifest for another reason than retention or a merge.
	KeepUntil int64
	// Start is the log start offset. It lies between Base and End.
	Start int64
	Pages []Page
	Tail  []Segment
	// Aborted lists the transactions that a restore has aborted, and that the indexes therefore lack.
	Aborted []index.AbortedTxn
	// Deleted lists the offsets below Start that a copy can still bring back, in order.
	Deleted []Deletion
}

// Segment describes an uploaded range of a log: the offsets from Base up to End (exclusive).
type Segment struct {
	Name      string
	Base, End int64
	// Bytes is the size of the records. MaxTimestamp is their largest timestamp, or -1.
	Bytes, MaxTimestamp int64
	// Uploaded is the time of the upload.
	Uploaded int64
	// LastEpoch is the leader epoch of offset End-1. A log with the same epoch at that offset has the same
	// records up to End.
	LastEpoch int32
	// IndexBytes and IndexCRC are the size and the checksum of the index.
	IndexBytes int64
	IndexCRC   uint32
}

// Page describes the segments from Base up to End (exclusive) in a page object. The object has more
// segments if some were removed from the log after it was written.
type Page struct {
	Name      string
	Base, End int64
	// Bytes is the sum of the segments' Bytes, and MaxTimestamp the largest of their timestamps.
	Bytes, MaxTimestamp int64
	// Segments is the number of segments.
	Segments int32
	// CRC is the checksum of the object.
	CRC uint32
}

// Empty reports whether the manifest names no segment.
func (m *Manifest) Empty() bool { return len(m.Pages) == 0 && len(m.Tail) == 0 }

// Base returns the first offset of the first segment, or Start if there is none.
func (m *Manifest) Base() int64 {
	switch {
	case len(m.Pages) > 0:
		return m.Pages[0].Base
	case len(m.Tail) > 0:
		return m.Tail[0].Base
	}
	return m.Start
}

// End returns the offset after the last segment, or Start if there is none.
func (m *Manifest) End() int64 {
	if last, ok := m.Last(); ok {
		return last.End
	}
	return m.Start
}

// Last returns the last segment, which is always in Tail. ok is false if the manifest is empty.
func (m *Manifest) Last() (last Segment, ok bool) {
	if len(m.Tail) == 0 {
		return Segment{}, false
	}
	return m.Tail[len(m.Tail)-1], true
}

// Bytes returns the size of the records in all segments.
func (m *Manifest) Bytes() (n int64) {
	for _, p := range m.Pages {
		n += p.Bytes
	}
	for _, s := range m.Tail {
		n += s.Bytes
	}
	return n
}

// Segments returns the number of segments.
func (m *Manifest) Segments() int {
	n := len(m.Tail)
	for _, p := range m.Pages {
		n += int(p.Segments)
	}
	return n
}

// Compare orders two manifests of a partition by when they were written.
func (m *Manifest) Compare(other *Manifest) int {
	return cmp.Or(
		cmp.Compare(m.Generation, other.Generation), cmp.Compare(m.LeaderEpoch, other.LeaderEpoch), cmp.Compare(m.Sequence, other.Sequence))
}

// FindPage returns the page that holds offset. ok is false if no page does; Tail may.
func (m *Manifest) FindPage(offset int64) (p Page, ok bool) {
	i := sort.Search(len(m.Pages), func(i int) bool { return m.Pages[i].End > offset })
	if i == len(m.Pages) || m.Pages[i].Base > offset {
		return Page{}, false
	}
	return m.Pages[i], true
}

// Find returns the segment that holds offset, from a manifest's Tail or the segments of a page.
func Find(segments []Segment, offset int64) (s Segment, ok bool) {
	i := sort.Search(len(segments), func(i int) bool { return segments[i].End > offset })
	if i == len(segments) || segments[i].Base > offset {
		return Segment{}, false
	}
	return segments[i], true
}

// Encode returns the contents of the manifest object.
func (m *Manifest) Encode() []byte {
	b := append(beginFrame(manifestMagic), m.Partition.TopicID[:]...)
	b = flexible.AppendInt32(b, m.Partition.Index)
	b = flexible.AppendString(flexible.AppendString(b, m.Cluster), m.Topic)
	b = flexible.AppendInt32(flexible.AppendInt64(b, m.Generation), m.LeaderEpoch)
	b = appendInt64s(b, m.Sequence, m.Written, m.KeepUntil, m.Start)
	b = appendArray(b, m.Pages, Page.appendTo)
	var tags flexible.TagWriter
	if len(m.Deleted) > 0 {
		tags.Add(tagDeleted, appendArray(nil, m.Deleted, Deletion.appendTo))
	}
	return endTaggedFrame(appendAborted(appendArray(b, m.Tail, Segment.appendTo), m.Aborted), &tags)
}

// Decode parses a manifest object. Errors: ErrCorrupt, ErrNewerFormat.
func Decode(b []byte) (*Manifest, error) {
	var m *Manifest
	err := decodeTaggedFrame(b, manifestMagic, func(r *flexible.Reader) {
		m = &Manifest{
			Partition: Partition{TopicID: r.UUID(), Index: r.Int32()}, Cluster: r.String(), Topic: r.String(),
			Generation: r.Int64(), LeaderEpoch: r.Int32(), Sequence: r.Int64(), Written: r.Int64(), KeepUntil: r.Int64(), Start: r.Int64(),
			Pages: readArray(r, minPageBytes, readPage), Tail: readSegments(r), Aborted: readAborted(r),
		}
		m.check(r)
	}, func(tag uint64, r *flexible.Reader) bool {
		if tag == tagDeleted {
			m.Deleted = readArray(r, deletionBytes, readDeletion)
		}
		return tag == tagDeleted
	})
	if err != nil {
		return nil, err
	}
	return m, nil
}

func (m *Manifest) check(r *flexible.Reader) {
	end := m.Base()
	for _, p := range m.Pages {
		if p.Base != end {
			r.Fail("page %s begins at offset %d, expected %d", p.Name, p.Base, end)
		}
		end = p.End
	}
	switch {
	case len(m.Pages) > 0 && (len(m.Tail) == 0 || m.Tail[0].Base != end):
		r.Fail("no segment follows the pages at offset %d", end)
	case m.Start < 0 || m.Start < m.Base() || m.Start > m.End():
		r.Fail("start offset %d is outside of the segments", m.Start)
	}
}

// The sizes of the entries with the shortest name.
const (
	minSegmentBytes = 40 + 56
	minPageBytes    = 40 + 40
)

func (s Segment) appendTo(b []byte) []byte {
	b = appendInt64s(flexible.AppendString(b, s.Name), s.Base, s.End, s.Bytes, s.MaxTimestamp, s.Uploaded)
	b = flexible.AppendInt64(flexible.AppendInt32(b, s.LastEpoch), s.IndexBytes)
	return flexible.AppendInt32(b, int32(s.IndexCRC))
}

func readSegment(r *flexible.Reader) Segment {
	s := Segment{
		Name: r.String(), Base: r.Int64(), End: r.Int64(), Bytes: r.Int64(), MaxTimestamp: r.Int64(), Uploaded: r.Int64(),
		LastEpoch: r.Int32(), IndexBytes: r.Int64(), IndexCRC: uint32(r.Int32()),
	}
	if !validName().MatchString(s.Name) || s.Base < 0 || s.End <= s.Base || s.Bytes <= 0 ||
		s.IndexBytes <= 0 || s.IndexBytes > MaxIndexBytes {
		r.Fail("invalid segment at offset %d", s.Base)
	}
	return s
}

func readSegments(r *flexible.Reader) []Segment {
	segments := readArray(r, minSegmentBytes, readSegment)
	for i := 1; i < len(segments); i++ {
		if segments[i].Base != segments[i-1].End {
			r.Fail("a segment begins at offset %d, expected %d", segments[i].Base, segments[i-1].End)
		}
	}
	return segments
}
