package logtest

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/internal/place"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// Dump lists the batches of a log, one per line: offsets, flags and records.
func Dump(t testing.TB, l *partlog.Log) string {
	t.Helper()
	var b strings.Builder
	for _, batch := range Batches(t, ReadAll(t, l, l.LogStartOffset())) {
		fmt.Fprintf(&b, "%d-%d", batch.BaseOffset(), batch.LastOffset())
		if batch.HasProducerID() {
			fmt.Fprintf(&b, " p%d/%d", batch.ProducerID(), batch.LastSequence())
		}
		if batch.IsControl() {
			b.WriteString(" marker")
		}
		if batch.HasDeleteHorizon() {
			b.WriteString(" horizon")
		}
		for r, err := range batch.Records(0) {
			if err != nil {
				t.Fatal(err)
			}
			if !batch.IsControl() {
				fmt.Fprintf(&b, " %d:%s=%s", batch.BaseOffset()+int64(r.OffsetDelta), r.Key, r.Value)
			}
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// ReadAll reads from offset to the end of the log, across segments.
func ReadAll(t testing.TB, l *partlog.Log, offset int64) []byte {
	t.Helper()
	b, err := TryReadAll(l, offset)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TryReadAll is ReadAll for a read that may fail.
func TryReadAll(l *partlog.Log, offset int64) ([]byte, error) {
	var all []byte
	for {
		info, err := l.Read(offset, 1<<30, l.LogEndOffset(), true)
		if err != nil || info.Range == nil {
			return all, err
		}
		b, err := ReadRange(info.Range)
		info.Range.Release()
		if err != nil {
			return all, err
		}
		all = append(all, b...)
		for len(b) > 0 {
			batch, rest, err := recordbatch.Next(b)
			if err != nil {
				return all, err
			}
			if batch.NextOffset() <= offset {
				return all, fmt.Errorf("a read at %d gave the batch of %d to %d", offset, batch.BaseOffset(), batch.LastOffset())
			}
			offset = batch.NextOffset()
			b = rest
		}
	}
}

// ReadRange returns the bytes of a range.
func ReadRange(r *partlog.Range) ([]byte, error) {
	b := make([]byte, r.Len())
	_, err := r.ReadAt(b, r.Offset())
	return b, err
}

// SegmentsOf returns the segments of a log, the oldest first.
func SegmentsOf(l *partlog.Log) []*segment.Segment { return partlog.ViewOf(l).SegmentList() }

// ActiveSegment returns the segment that takes the appends.
func ActiveSegment(l *partlog.Log) *segment.Segment { return SegmentsOf(l)[len(SegmentsOf(l))-1] }

// PathOf returns the directory of a log's files.
func PathOf(l *partlog.Log) string { return filepath.Join(l.Dir(), l.TopicPartition().String()) }

// HomeOf returns the directory that holds a log.
func HomeOf(l *partlog.Log) *partlog.Dir { return partlog.ViewOf(l).Home() }

// ReadFirst reads as a consumer does and returns the first batch, nil if there is none.
func ReadFirst(l *partlog.Log, offset, upTo int64, here place.Place) (recordbatch.Batch, error) {
	info, err := l.ReadRecords(offset, 1, upTo, true, here)
	if err != nil || info.Range == nil {
		return nil, err
	}
	defer info.Range.Release()
	b, err := ReadRange(info.Range)
	if err != nil {
		return nil, err
	}
	first, _, err := recordbatch.Next(b)
	if err == nil && (first.BaseOffset() != info.StartOffset || ondisk.WithoutRecords(first) != info.Empty) {
		err = fmt.Errorf("%+v tells nothing of the batch of %d to %d", info, first.BaseOffset(), first.LastOffset())
	}
	return first, err
}

// ExpectAborted checks the producers of all aborted transactions of a log.
func ExpectAborted(t *testing.T, l *partlog.Log, want ...int64) {
	t.Helper()
	must(t, l.Load())
	txns, err := l.AbortedTxns(0, l.LogEndOffset())
	must(t, err)
	var got []int64
	for _, txn := range txns {
		got = append(got, txn.ProducerID)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the transactions of producers %v are aborted, want %v", got, want)
	}
}

// SegmentPath returns the file of a segment in the directory /data.
func SegmentPath(tp partlog.TopicPartition, base int64) string {
	return filepath.Join("/data", tp.String(), ondisk.OffsetFileName(base)+".log")
}

// NamesWith counts the files of a directory that end with suffix.
func NamesWith(t testing.TB, fsys vfs.FS, dir, suffix string) (n int) {
	t.Helper()
	entries, err := fsys.List(dir)
	must(t, err)
	for _, e := range entries {
		if strings.HasSuffix(e.Name, suffix) {
			n++
		}
	}
	return n
}
