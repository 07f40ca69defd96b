package manifest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"

	"kserver/engine/objstore"
	"kserver/protocol/flexible"
)

// EncodePage returns the manifest's entry and the contents of a page object for at least one segment.
func EncodePage(name string, segments []Segment) (Page, []byte) {
	b := endFrame(appendArray(beginFrame(pageMagic), segments, Segment.appendTo))
	return Page{Name: name, CRC: frameCRC(b)}.Narrow(segments), b
}

// Narrow returns the entry that describes only the given segments of the same page object.
func (p Page) Narrow(segments []Segment) Page {
	p.Base, p.End, p.Segments = segments[0].Base, segments[len(segments)-1].End, int32(len(segments))
	p.Bytes, p.MaxTimestamp = 0, -1
	for _, s := range segments {
		p.Bytes, p.MaxTimestamp = p.Bytes+s.Bytes, max(p.MaxTimestamp, s.MaxTimestamp)
	}
	return p
}

// DecodePage parses a page object and returns the segments that its entry p describes.
// Errors: ErrCorrupt, ErrNewerFormat.
func DecodePage(b []byte, p Page) ([]Segment, error) {
	var segments []Segment
	if err := decodeFrame(b, pageMagic, func(r *flexible.Reader) { segments = readSegments(r) }); err != nil {
		return nil, err
	}
	segments = slices.DeleteFunc(segments, func(s Segment) bool { return s.Base < p.Base || s.End > p.End })
	if frameCRC(b) != p.CRC || len(segments) == 0 || p.Narrow(segments) != p {
		return nil, fmt.Errorf("%w: it is not the page that the manifest describes", ErrCorrupt)
	}
	return segments, nil
}

func (p Page) appendTo(b []byte) []byte {
	b = appendInt64s(flexible.AppendString(b, p.Name), p.Base, p.End, p.Bytes, p.MaxTimestamp)
	return flexible.AppendInt32(flexible.AppendInt32(b, p.Segments), int32(p.CRC))
}

func readPage(r *flexible.Reader) Page {
	p := Page{
		Name: r.String(), Base: r.Int64(), End: r.Int64(), Bytes: r.Int64(), MaxTimestamp: r.Int64(),
		Segments: r.Int32(), CRC: uint32(r.Int32()),
	}
	if !validName().MatchString(p.Name) || p.Base < 0 || p.End <= p.Base || p.Bytes <= 0 || p.Segments <= 0 {
		r.Fail("invalid page at offset %d", p.Base)
	}
	return p
}

const (
	// PageSegments is the number of segments in a page.
	PageSegments = 128
	// MinTail is the number of segments that stay in the manifest, where followers and readers of recent
	// records find them without a second read.
	MinTail = 16
)

// WritePages moves the older segments of a long tail into new pages.
func (m *Manifest) WritePages(ctx context.Context, store objstore.Store, random io.Reader) error {
	for len(m.Tail) >= PageSegments+MinTail {
		page, err := m.WritePage(ctx, store, random, m.Tail[:PageSegments])
		if err != nil {
			return err
		}
		m.Pages, m.Tail = append(slices.Clip(m.Pages), page), m.Tail[PageSegments:]
	}
	return nil
}

// WritePage writes a page in the name of the manifest's writer, and returns its entry.
func (m *Manifest) WritePage(ctx context.Context, store objstore.Store, random io.Reader, segments []Segment) (Page, error) {
	name, err := NewName(segments[0].Base, m.LeaderEpoch, random)
	if err != nil {
		return Page{}, err
	}
	page, b := EncodePage(name, segments)
	_, err = store.Put(ctx, m.Partition.PageKey(page), bytes.NewReader(b), int64(len(b)), objstore.Condition{})
	return page, err
}
