package recordtext

import (
	"bytes"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/internal/testkit/fuzzing"
	"kserver/internal/textfile"
)

func FuzzParseJSON(f *testing.F) {
	f.Add([]byte(`{"key":"k","value":{"a":1},"headers":[{"key":"h","value":"v"}],"timestamp":1}`))
	f.Add([]byte(`{"headers":{"a":"b"},"value_base64":"/w=="}`))
	f.Fuzz(func(t *testing.T, line []byte) {
		r, err := ParseJSON(line)
		if err != nil {
			return
		}
		printed, err := AppendJSON(nil, r)
		if err != nil {
			t.Fatal(err)
		}
		again, err := ParseJSON(printed)
		if err != nil {
			t.Fatalf("%s: %v", printed, err)
		}
		if r.Timestamp.IsZero() {
			again.Timestamp = r.Timestamp
		}
		if show(again) != show(r) {
			t.Fatalf("%s: %s, want %s", line, show(again), show(r))
		}
	})
}

// oneByte is a reader that returns one byte per call.
type oneByte struct{ rest []byte }

func (r *oneByte) Read(p []byte) (int, error) {
	if len(r.rest) == 0 {
		return 0, io.EOF
	}
	p[0], r.rest = r.rest[0], r.rest[1:]
	return 1, nil
}

// FuzzReader checks that the records of a stream do not depend on how reads split it, and that none
// exceeds the size limit. Joining them with delimiter and separator must reproduce the stream.
func FuzzReader(f *testing.F) {
	f.Add([]byte("a:1\nb:2\n\nc"), "\n", ":", "NULL", uint16(100))
	f.Add([]byte("\x00x\x00"), "\x00", "", "x", uint16(1))
	f.Add([]byte("a--b---"), "--", "", "", uint16(3))
	f.Add([]byte("\ufeffa\r\nb\r\n"), "", "", "", uint16(3))
	f.Add([]byte("\xff\xfea\x00\n\x00"), "\n", "", "", uint16(3))
	f.Fuzz(func(t *testing.T, text []byte, delimiter, separator, null string, most uint16) {
		in := Input{Name: "f", Delimiter: []byte(delimiter), KeySeparator: []byte(separator), MaxBytes: int(most) + 1}
		if null != "" {
			in.Null = &null
		}
		all := func(src io.Reader) (records []*kgo.Record, err error) {
			r := NewReader(src, in)
			for {
				rec, err := r.Next()
				if err != nil {
					return records, err
				}
				records = append(records, rec)
			}
		}
		var records []*kgo.Record
		var err error
		fuzzing.Bounded(t, 1024*uint64(len(text))+256<<10, func() { records, err = all(bytes.NewReader(text)) })
		slow, err2 := all(&oneByte{text})
		if len(slow) != len(records) || err.Error() != err2.Error() {
			t.Fatalf("%d records and %v, byte by byte %d and %v", len(records), err, len(slow), err2)
		}
		var joined []byte
		for i, r := range records {
			if show(slow[i]) != show(r) {
				t.Errorf("record %d is %s, byte by byte %s", i, show(r), show(slow[i]))
			}
			if len(r.Key)+len(separator)+len(r.Value) > in.MaxBytes && in.Null == nil {
				t.Errorf("record %d has %d and %d bytes", i, len(r.Key), len(r.Value))
			}
			if i > 0 {
				joined = append(joined, in.Delimiter...)
			}
			if separator != "" {
				joined = append(joined, r.Key...)
				joined = append(joined, separator...)
			}
			joined = append(joined, r.Value...)
		}
		if err == io.EOF && in.Null == nil && delimiter != "" && !bytes.Equal(sent(t, text, in), joined) {
			t.Errorf("%q was read as %q", text, joined)
		}
	})
}

// sent returns the part of a stream that must appear in the records. It excludes byte order marks, the
// last record's delimiter, and blank records when records have keys.
func sent(t *testing.T, stream []byte, in Input) []byte {
	text, err := io.ReadAll(textfile.NewReader(bytes.NewReader(stream)))
	if err != nil {
		t.Fatal(err)
	}
	parts := bytes.Split(text, in.Delimiter)
	if last := len(parts) - 1; len(parts[last]) == 0 {
		parts = parts[:last]
	}
	return bytes.Join(slices.DeleteFunc(parts, func(part []byte) bool {
		return len(in.KeySeparator) > 0 && len(bytes.TrimSpace(part)) == 0 && !bytes.Contains(part, in.KeySeparator)
	}), in.Delimiter)
}

// FuzzReadJSON checks that JSON values do not depend on how reads split the input, and that none exceeds
// the size limit.
func FuzzReadJSON(f *testing.F) {
	f.Add([]byte("[{\"key\":1},\n{}] {}"), uint16(20))
	f.Add([]byte("\ufeff{}\n{"), uint16(3))
	f.Fuzz(func(t *testing.T, text []byte, most uint16) {
		all := func(src io.Reader) (values []string, err error) {
			s := newJSONStream(textfile.NewReader(src))
			for {
				value, err := s.next(int(most))
				if err != nil {
					return values, err
				}
				if len(value) > int(most) || !json.Valid(value) {
					t.Errorf("%q of at most %d bytes", value, most)
				}
				values = append(values, string(value))
			}
		}
		values, err := all(bytes.NewReader(text))
		slow, err2 := all(&oneByte{text})
		if !slices.Equal(slow, values) || err.Error() != err2.Error() {
			t.Fatalf("%q and %v, byte by byte %q and %v", values, err, slow, err2)
		}
	})
}

// FuzzFormat checks that a format is either rejected or prints every record deterministically, without
// changing the bytes already in the buffer.
func FuzzFormat(f *testing.F) {
	f.Add(`%t/%p@%o %T %d %k=%s %K %S %R %h %%\n\x00`, "null", []byte("k"), []byte(nil))
	f.Add(`%`, "", []byte{}, []byte("v"))
	f.Add(`\x4`, "", []byte{}, []byte("v"))
	f.Fuzz(func(t *testing.T, format, null string, key, value []byte) {
		formatter, err := NewFormatter(format, null)
		if err != nil {
			return
		}
		r := &kgo.Record{Topic: "t", Key: key, Value: value, Timestamp: time.UnixMilli(1), Headers: []kgo.RecordHeader{{Key: "h", Value: key}}}
		got := formatter.Append([]byte("before"), r)
		if text, ok := bytes.CutPrefix(got, []byte("before")); !ok || !bytes.Equal(text, formatter.Append(nil, r)) {
			t.Errorf("%q printed %q", format, got)
		}
		if plain, err := Unescape(format); err == nil && !strings.Contains(format, "%") && string(plain) != string(got[len("before"):]) {
			t.Errorf("%q printed %q, but means %q", format, got, plain)
		}
	})
}
