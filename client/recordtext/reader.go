package recordtext

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/internal/textfile"
)

// Input describes the format that a Reader parses.
type Input struct {
	// Name names the stream in errors, such as "standard input".
	Name string
	// JSON means that the input consists of JSON objects (see ParseJSON) or arrays of objects.
	// Delimiter, KeySeparator and Null are then ignored.
	JSON bool
	// Whole means that the entire stream, unmodified, is the value of one record.
	Whole bool
	// Delimiter ends each record; it is optional after the last record. If Delimiter is empty, each
	// record is a line that ends with "\n" or "\r\n".
	Delimiter []byte
	// KeySeparator splits key and value at its first occurrence. If it is empty, records have no keys.
	KeySeparator []byte
	// Null, if set, is the text that means a null key or value.
	Null *string
	// JSONKeys and JSONValues mean that keys and values are JSON texts, for Finish to encode. With
	// JSONValues, blank lines are skipped, and a value may span lines unless Delimiter or KeySeparator is set.
	JSONKeys, JSONValues bool
	// SplitArrays means that an array of such values holds a record in each element.
	SplitArrays bool
	// Place, if set, gets each JSON record with its field partition, or nil. It may change or refuse the record.
	Place func(r *kgo.Record, partition *int32) error
	// Finish, if set, may change or refuse each record. Its errors are reported with the place in the input.
	Finish func(*kgo.Record) error
	// MaxBytes bounds the bytes of one record's text. It must be positive.
	MaxBytes int
}

// Reader parses records from a stream.
type Reader struct {
	in      Input
	src     io.Reader
	lines   *bufio.Scanner // of text
	json    *jsonStream
	values  *jsonValues
	records int
	line    int // the number of the last line, including skipped ones
	done    bool
}

// NewReader returns a Reader for src. It holds at most one record and a buffer in memory.
func NewReader(src io.Reader, in Input) *Reader {
	r := &Reader{in: in, src: src}
	src = textfile.NewReader(src)
	switch {
	case in.Whole:
	case in.JSON:
		r.json = newJSONStream(src)
	case in.JSONValues && len(in.Delimiter)+len(in.KeySeparator) == 0:
		r.values = &jsonValues{in: in, src: bufio.NewReader(src)}
	default:
		r.lines = bufio.NewScanner(src)
		limit := in.MaxBytes + max(len(in.Delimiter), len("\r\n")) + 1 // the scanner wants to see one more byte than it returns
		r.lines.Buffer(make([]byte, 0, min(64<<10, limit)), limit)
		if len(in.Delimiter) == 0 {
			r.lines.Split(splitLines())
		} else {
			r.lines.Split(splitAt(in.Delimiter))
		}
	}
	return r
}

// splitAt is a bufio.SplitFunc for records that end with delimiter.
func splitAt(delimiter []byte) bufio.SplitFunc {
	return func(data []byte, atEOF bool) (int, []byte, error) {
		if i := bytes.Index(data, delimiter); i >= 0 {
			return i + len(delimiter), data[:i], nil
		}
		if atEOF && len(data) > 0 {
			return len(data), data, nil
		}
		return 0, nil, nil
	}
}

// splitLines is like bufio.ScanLines, but rejects a file whose lines end with "\r" alone, instead of
// reading the whole file as one line.
func splitLines() bufio.SplitFunc {
	first := true
	return func(data []byte, atEOF bool) (int, []byte, error) {
		n, line, err := bufio.ScanLines(data, atEOF)
		if first && n > 0 {
			first = false
			if data[n-1] != '\n' && bytes.IndexByte(line, '\r') >= 0 {
				return 0, nil, errOnlyCR
			}
		}
		return n, line, err
	}
}

var errOnlyCR = errors.New(`the lines end with a carriage return alone: give the delimiter \r, or \n if this is one record`)

// Next returns the next record, which the caller owns, or io.EOF after the last. Other errors name the
// stream and the record number, counted from 1.
func (r *Reader) Next() (*kgo.Record, error) {
	rec, err := r.read()
	if err != nil || r.in.Finish == nil {
		return rec, err
	}
	switch err := r.in.Finish(rec); {
	case err == nil:
		return rec, nil
	case r.in.Whole:
		return nil, fmt.Errorf("%s: %w", r.in.Name, err)
	case r.values != nil:
		return nil, fmt.Errorf("%s: %s: %w", r.in.Name, r.values.place(), err)
	case r.in.JSON || len(r.in.Delimiter) > 0:
		return nil, fmt.Errorf("%s: record %d: %w", r.in.Name, r.records, err)
	default:
		return nil, fmt.Errorf("%s: line %d: %w", r.in.Name, r.line, err)
	}
}

// read is Next without Finish.
func (r *Reader) read() (*kgo.Record, error) {
	if r.in.Whole {
		return r.whole()
	}
	rec, err := r.next()
	switch {
	case err == nil:
		r.records++
	case errors.Is(err, io.EOF):
		return nil, io.EOF
	case errors.Is(err, errTooLong):
		return nil, fmt.Errorf("%s: record %d is longer than %d bytes", r.in.Name, r.records+1, r.in.MaxBytes)
	default:
		return nil, fmt.Errorf("%s: record %d: %w", r.in.Name, r.records+1, err)
	}
	return rec, nil
}

// next implements Next for text and JSON records. Its errors do not include the stream name or record
// number.
func (r *Reader) next() (*kgo.Record, error) {
	if r.in.JSON {
		text, err := r.json.next(r.in.MaxBytes)
		if err != nil {
			return nil, err
		}
		return r.in.parseJSON(text)
	}
	if r.values != nil {
		text, err := r.values.next()
		if err != nil {
			return nil, err
		}
		return r.parse(text)
	}
	for r.lines.Scan() {
		line := r.lines.Bytes()
		r.line++
		switch {
		case len(line) > r.in.MaxBytes: // the last record, which needs no delimiter
			return nil, errTooLong
		case len(r.in.KeySeparator) > 0 && len(bytes.TrimSpace(line)) == 0 && !bytes.Contains(line, r.in.KeySeparator):
			continue // with a key separator, blank lines are skipped
		case r.in.JSONValues && len(r.in.KeySeparator) == 0 && len(bytes.TrimSpace(line)) == 0 && r.orNull(line) != nil:
			continue
		}
		return r.parse(line)
	}
	switch err := r.lines.Err(); {
	case err == nil:
		return nil, io.EOF
	case errors.Is(err, bufio.ErrTooLong):
		return nil, errTooLong
	default:
		return nil, err
	}
}

func (r *Reader) whole() (*kgo.Record, error) {
	if r.done {
		return nil, io.EOF
	}
	r.done = true
	value, err := io.ReadAll(io.LimitReader(r.src, int64(r.in.MaxBytes)+1))
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", r.in.Name, err)
	}
	if len(value) > r.in.MaxBytes {
		return nil, fmt.Errorf("%s is longer than %d bytes", r.in.Name, r.in.MaxBytes)
	}
	return &kgo.Record{Value: r.orNull(value)}, nil
}

// parse makes a record out of its text.
func (r *Reader) parse(line []byte) (*kgo.Record, error) {
	var rec kgo.Record
	value := line
	if len(r.in.KeySeparator) > 0 {
		key, rest, found := bytes.Cut(line, r.in.KeySeparator)
		if !found {
			return nil, fmt.Errorf("no key: %q does not contain the key separator %q", clip(line), r.in.KeySeparator)
		}
		rec.Key, value = r.orNull(key), rest
	}
	rec.Value = r.orNull(value)
	return &rec, nil
}

// orNull copies b, unless it is the text for null.
func (r *Reader) orNull(b []byte) []byte {
	if r.in.Null != nil && string(b) == *r.in.Null {
		return nil
	}
	return append([]byte{}, b...)
}

// clip truncates input that is quoted in an error message.
func clip(b []byte) []byte {
	const most = 40
	if len(b) > most {
		return append(b[:most:most], "..."...)
	}
	return b
}
