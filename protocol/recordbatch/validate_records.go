package recordbatch

import "fmt"

// validation holds the state of one pass over the records of a batch.
type validation struct {
	o     *ValidateOptions
	batch Batch
	// appendTime is true if the batch is marked LogAppendTime, which clients must not set.
	appendTime bool

	maxTs      int64
	maxTsDelta int32
	// wrongOffsets is true if the offset deltas inside compressed data are not 0..n-1. Some old
	// clients sent such batches; like Kafka, we rebuild them.
	wrongOffsets bool
	decompressed int64 // bytes

	bad          []RecordError
	badCount     int
	badTimestamp bool
}

// recordView holds the fields of a record that validation needs.
type recordView struct {
	timestampDelta int64
	offsetDelta    int32
	// keySize and valueSize are in bytes, -1 for null.
	keySize, valueSize int
}

func (r *Record) view() recordView {
	return recordView{r.TimestampDelta, r.OffsetDelta, sizeOf(r.Key), sizeOf(r.Value)}
}

// records checks every record and finds the max timestamp. It returns an error if the records
// cannot be parsed or an uncompressed batch has wrong offset deltas. Other invalid records are only
// collected in v.bad.
func (v *validation) records() error {
	if v.batch.Codec() == CodecNone {
		return v.plain()
	}
	return v.compressed()
}

// plain is the hot path: one pass over the bytes of an uncompressed batch,
// without allocation.
func (v *validation) plain() error {
	rest := v.batch.Payload()
	count := v.batch.Count()
	if err := checkCount(count, int64(len(rest))); err != nil {
		return v.o.parseError(err)
	}
	var r Record
	for i := range count {
		if len(rest) == 0 {
			return v.o.parseError(errRecordsEnd)
		}
		view, n := parseRecordFast(rest)
		if n == 0 {
			var err error
			if n, err = r.parse(rest); err != nil {
				return v.o.parseError(err)
			}
			view = r.view()
		}
		rest = rest[n:]
		if view.offsetDelta != i && !v.o.FromBroker {
			return invalid(KindInvalidRecord,
				"Record %d of the batch has offset delta %d in topic partition %s", i, view.offsetDelta, v.o.partition())
		}
		v.record(int(i), view.timestampDelta, view.offsetDelta, view.keySize, view.valueSize)
	}
	if len(rest) != 0 {
		return v.o.parseError(errRecordsRemain)
	}
	return nil
}

// parseRecordFast is the fast path for parsing the record at the start of b; n is the record's size. It
// handles only the common case: no headers, and varints of at most two bytes. For all other
// records, valid or not, n is 0 and the caller must use Record.parse.
func parseRecordFast(b []byte) (r recordView, n int) {
	const most = 2 + 1 + 2 + 2 + 2 // length, attributes, timestamp delta, offset delta, size of the key
	if len(b) < most {
		return r, 0
	}
	length, at, long := short(b, 0)
	end := at + int(length)
	delta, at, more := short(b, at+1)
	long |= more
	offset, at, more := short(b, at)
	long |= more
	key, at, more := short(b, at)
	long |= more
	at += max(int(key), 0)
	if long != 0 || at+2 > len(b) {
		return r, 0
	}
	value, at, long := short(b, at)
	at += max(int(value), 0)
	if long != 0 || at+1 != end || end > len(b) || b[at] != 0 { // the number of headers
		return r, 0
	}
	return recordView{int64(delta), offset, int(max(key, -1)), int(max(value, -1))}, end
}

// short decodes a varint of one or two bytes at b[at:]; the caller must ensure that these bytes
// exist. next is the position after the varint. long is non-zero if the varint has more than two
// bytes.
func short(b []byte, at int) (v int32, next int, long byte) {
	c := b[at]
	if c < 0x80 {
		return unzigzag32(uint32(c)), at + 1, 0
	}
	d := b[at+1]
	return unzigzag32(uint32(c&0x7f) | uint32(d&0x7f)<<7), at + 2, d & 0x80
}

func sizeOf(p []byte) int {
	if p == nil {
		return -1
	}
	return len(p)
}

// compressed validates the records of a compressed batch as a stream, skipping their keys, values
// and headers.
func (v *validation) compressed() error {
	s, err := openStream(v.batch.Codec(), v.batch.Payload(), v.o.MaxDecompressed)
	if err != nil {
		return v.o.parseError(err)
	}
	defer s.close()
	count := v.batch.Count()
	if err := checkCount(count, s.limit); err != nil {
		return v.o.parseError(err)
	}
	for i := range count {
		if limit := v.o.MaxRecordBytes; limit > 0 {
			size, err := s.peekVarint()
			if err != nil {
				return v.o.parseError(err)
			}
			if int(size) > limit {
				return invalid(KindInvalidRecord, "Invalid record size: %d exceeds the configured maximum record size of %d.", size, limit)
			}
		}
		r, ok := s.bufferedRecord()
		if !ok {
			if r, err = s.skipRecord(); err != nil {
				return v.o.parseError(err)
			}
		}
		if r.offsetDelta != i {
			v.wrongOffsets = true
		}
		v.record(int(i), r.timestampDelta, r.offsetDelta, r.keySize, r.valueSize)
	}
	if err := s.expectEnd(); err != nil {
		return v.o.parseError(err)
	}
	v.decompressed = s.total
	return nil
}

// bufferedRecord consumes the next record if it is valid and all of it is in the buffer. Otherwise
// it consumes nothing, and the caller must use skipRecord, which is several times slower.
func (s *stream) bufferedRecord() (_ recordView, ok bool) {
	unread := s.buf[s.r:s.w]
	view, n := parseRecordFast(unread)
	if n == 0 {
		var r Record
		var err error
		if n, err = r.parse(unread); err != nil {
			return view, false
		}
		view = r.view()
	}
	s.r += n
	return view, true
}

// skipRecord consumes one record field by field. It accepts the same format as Record.parse, but the
// record may be larger than the buffer.
func (s *stream) skipRecord() (r recordView, err error) {
	length, err := s.varint()
	if err != nil {
		return r, err
	}
	end := s.consumed() + int64(length)
	if length < 0 {
		return r, errRecordSize
	}
	if err = s.skip(1); err != nil { // attributes
		return r, err
	}
	if r.timestampDelta, err = s.varlong(); err != nil {
		return r, err
	}
	if r.offsetDelta, err = s.varint(); err != nil {
		return r, err
	}
	if r.keySize, err = s.skipBytes(end); err != nil {
		return r, err
	}
	if r.valueSize, err = s.skipBytes(end); err != nil {
		return r, err
	}
	if err = s.skipHeaders(end); err != nil {
		return r, err
	}
	if s.consumed() != end {
		return r, errRecordSize
	}
	return r, nil
}

// skipBytes consumes nullable bytes that must lie before position end, and
// returns their size, -1 for null.
func (s *stream) skipBytes(end int64) (int, error) {
	n, err := s.varint()
	if err != nil {
		return 0, err
	}
	if n < 0 {
		return -1, nil
	}
	if s.consumed()+int64(n) > end {
		return 0, errRecordSize
	}
	return int(n), s.skip(int(n))
}

// skipHeaders consumes the headers of a record that ends at position end.
func (s *stream) skipHeaders(end int64) error {
	count, err := s.varint()
	if err != nil {
		return err
	}
	if count < 0 || int64(count) > (end-s.consumed())/2 {
		return errRecordHeaders
	}
	for range count {
		n, err := s.skipBytes(end)
		if err != nil {
			return err
		}
		if n < 0 {
			return errRecordHeaders
		}
		if _, err := s.skipBytes(end); err != nil {
			return err
		}
	}
	return nil
}

// record validates one record.
func (v *validation) record(i int, tsDelta int64, offsetDelta int32, keySize, valueSize int) {
	o := v.o
	ts := v.batch.BaseTimestamp() + tsDelta
	if v.appendTime {
		ts = v.batch.MaxTimestamp()
	}
	switch {
	case o.Compacted && keySize < 0 && !v.batch.IsControl():
		if v.reject(false) {
			v.explain(i, "Compacted topic cannot accept message without key in topic partition %s", o.partition())
		}
	case v.appendTime:
		if v.reject(true) {
			v.explain(i, "Invalid timestamp type in message "+
				"DefaultRecord(offset=%d, timestamp=%d, key=%d bytes, value=%d bytes). "+
				"Producer should not set timestamp type to LogAppendTime.",
				offsetDelta, ts, max(keySize, 0), max(valueSize, 0))
		}
	case o.CheckTimestamps && !o.LogAppendTime && ts != NoTimestamp && o.outOfBounds(ts):
		if v.reject(true) {
			v.explain(i, "Timestamp %d of message with offset %d is out of range. "+
				"The timestamp should be within [%d, %d]", ts, offsetDelta, o.NowMs-o.BeforeMaxMs, o.NowMs+o.AfterMaxMs)
		}
	case ts > v.maxTs:
		v.maxTs, v.maxTsDelta = ts, offsetDelta
	}
}

// outOfBounds reports whether ts is outside the allowed range. It uses the same arithmetic as
// Kafka, including overflow.
func (o *ValidateOptions) outOfBounds(ts int64) bool {
	age := o.NowMs - ts
	return age > o.BeforeMaxMs || -age > o.AfterMaxMs
}

// reject counts an invalid record and reports whether v.bad has space for its error message.
func (v *validation) reject(timestamp bool) bool {
	v.badCount++
	v.badTimestamp = v.badTimestamp || timestamp
	return len(v.bad) < MaxRecordErrors
}

// explain adds the error message for record i to v.bad.
func (v *validation) explain(i int, format string, args ...any) {
	v.bad = append(v.bad, RecordError{Index: i, Message: fmt.Sprintf(format, args...)})
}
