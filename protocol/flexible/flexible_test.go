package flexible

import (
	"errors"
	"reflect"
	"testing"
)

type sample struct {
	classic  string
	name     string
	none     *string
	data     []byte
	ids      [][16]byte
	numbers  []int32
	names    []string
	yes      bool
	i16      int16
	i64      int64
	tagged   int32
	unknowns int
}

func (s *sample) append(dst []byte) []byte {
	dst = AppendClassicString(dst, s.classic)
	dst = AppendString(dst, s.name)
	dst = AppendNullableString(dst, s.none)
	dst = AppendBytes(dst, s.data)
	dst = AppendUUIDs(dst, s.ids)
	dst = AppendInt32s(dst, s.numbers)
	dst = AppendStrings(dst, s.names)
	dst = AppendBool(dst, s.yes)
	dst = AppendInt16(dst, s.i16)
	dst = AppendInt64(dst, s.i64)
	var tags TagWriter
	tags.Add(1, AppendInt32(nil, s.tagged))
	tags.Add(7, []byte("newer"))
	return tags.AppendTo(dst)
}

func read(b []byte) (s sample, err error) {
	r := NewReader(b)
	s = sample{
		classic: r.ClassicString(), name: r.String(), none: r.NullableString(), data: r.Bytes(),
		ids: UUIDs[[16]byte](r), numbers: r.Int32s(), names: r.Strings(),
		yes: r.Bool(), i16: r.Int16(), i64: r.Int64(),
	}
	r.Tags(func(tag uint64, f *Reader) bool {
		if tag == 1 {
			s.tagged = f.Int32()
			return true
		}
		s.unknowns++
		return false
	})
	return s, r.Finish()
}

func TestWrittenIsRead(t *testing.T) {
	want := sample{"key", "näme", nil, []byte{1, 2}, [][16]byte{{1}, {2}}, []int32{-1, 5}, []string{"a", ""}, true, -3, 1 << 40, 9, 1}
	b := want.append(nil)
	got, err := read(b)
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("read %+v, %v\nwant %+v", got, err, want)
	}
	for n := range b {
		if _, err := read(b[:n]); !errors.Is(err, ErrMalformed) {
			t.Errorf("cut to %d of %d bytes: %v", n, len(b), err)
		}
	}
	if _, err := read(append(b, 0)); !errors.Is(err, ErrMalformed) {
		t.Errorf("a byte too many: %v", err)
	}
}

// A length field allocates nothing: it is checked against the remaining bytes.
func TestLengthsAreBounded(t *testing.T) {
	long := []byte{0xff, 0xff, 0xff, 0xff, 0x0f, 1, 2, 3}
	for name, f := range map[string]func(*Reader){
		"string":  func(r *Reader) { _ = r.String() },
		"strings": func(r *Reader) { r.Strings() },
		"int32s":  func(r *Reader) { r.Int32s() },
		"uuids":   func(r *Reader) { UUIDs[[16]byte](r) },
		"bytes":   func(r *Reader) { r.Bytes() },
		"tags":    func(r *Reader) { r.Tags(nil) },
	} {
		r := NewReader(long)
		if f(r); !errors.Is(r.Err(), ErrMalformed) {
			t.Errorf("%s: %v", name, r.Err())
		}
	}
}
