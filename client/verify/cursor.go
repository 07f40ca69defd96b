package verify

import (
	"errors"
	"fmt"
	"iter"

	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

// Reader reads a log from an offset, or from its start if that is later. No batches mean that there are none before End.
type Reader func(offset int64) (operations.SourceRecords, error)

// side says which log has a record.
type side uint8

const (
	mirror side = iota
	source
	both
)

func (s side) other() side    { return 1 - s }
func (s side) String() string { return [...]string{"the mirror", "the source", "both sides"}[s] }

// log is one side of a comparison. start and end are those of the last response.
type log struct {
	side       side
	read       Reader
	start, end int64
}

// cursor moves forward through the batches of a log that begin before limit.
type cursor struct {
	*log
	limit int64
	batch recordbatch.Batch // the current one, or nil
	next  int64             // the offset after all that was read
	rest  []byte            // of the last response
}

// seek moves to the first batch that has records and ends after offset. At the limit, the batch is nil.
func (c *cursor) seek(offset int64) error {
	for c.batch == nil || c.batch.Count() == 0 || c.next <= offset {
		if c.batch, c.next = nil, max(c.next, offset); c.next >= c.limit {
			return nil
		}
		if err := c.advance(); err != nil {
			return fmt.Errorf("cannot read %s at offset %d: %w", c.side, c.next, err)
		}
	}
	return nil
}

// advance reads one batch, or skips a gap at the end of the log.
func (c *cursor) advance() error {
	batch, rest, err := recordbatch.Next(c.rest)
	if errors.Is(err, recordbatch.ErrTruncated) || err == nil && batch.NextOffset() <= c.next {
		var got operations.SourceRecords
		if got, err = c.read(c.next); err != nil {
			return err
		}
		if c.start, c.end = got.Start, got.End; c.end <= c.next {
			return c.endsBefore()
		}
		if len(got.Batches) == 0 {
			c.next, c.rest = c.end, nil
			return nil
		}
		batch, rest, err = recordbatch.Next(got.Batches)
	}
	if err != nil {
		return err
	}
	if batch.NextOffset() <= c.next {
		return errors.New("the response begins with an earlier batch")
	}
	if err := batch.CheckCRC(); err != nil {
		return err
	}
	c.batch, c.next, c.rest = batch, batch.NextOffset(), rest
	return nil
}

func (c *cursor) endsBefore() error {
	return &Difference{c.end, fmt.Sprintf("%s ends here, before offset %d", c.side, c.limit)}
}

// record is a record or a transaction marker. It is valid until its iteration continues.
type record struct {
	recordbatch.Record
	batch  recordbatch.Batch
	offset int64
}

func (r *record) timestamp() int64 { return r.batch.Timestamp(&r.Record) }

func (r *record) kind() string {
	if r.batch.IsControl() {
		return "transaction marker"
	}
	return "record"
}

// records iterates over the records of the current batch in [from, to).
func (c *cursor) records(from, to int64) iter.Seq2[*record, error] {
	return func(yield func(*record, error) bool) {
		if c.batch == nil || c.batch.BaseOffset() >= to {
			return
		}
		r := &record{batch: c.batch}
		for stored, err := range c.batch.StoredRecords(recordbatch.DefaultMaxDecompressed) {
			if err != nil {
				yield(nil, fmt.Errorf("cannot read %s at offset %d: %w", c.side, c.batch.BaseOffset(), err))
				return
			}
			r.Record, r.offset = stored, c.batch.BaseOffset()+int64(stored.OffsetDelta)
			if r.offset >= to || r.offset >= from && !yield(r, nil) {
				return
			}
		}
	}
}

// scan visits the records in [from, to), until visit fails.
func (l *log) scan(from, to int64, visit func(*record) error) error {
	for c := (cursor{log: l, limit: to}); ; from = c.next {
		if err := c.seek(from); err != nil || c.batch == nil {
			return err
		}
		for r, err := range c.records(from, to) {
			if err == nil {
				err = visit(r)
			}
			if err != nil {
				return err
			}
		}
	}
}
