package recordbatch

import (
	"bytes"
	"testing"
)

// TestGlance compares glance with Record.parse on records of all shapes, each also truncated and with
// every byte changed.
func TestGlance(t *testing.T) {
	taken := 0
	for _, size := range []int{-1, 0, 1, 63, 64, 300, 8191, 8192} {
		for _, key := range [][]byte{nil, {}, []byte("key"), make([]byte, 100)} {
			for _, headers := range [][]Header{nil, {{"name", []byte("value")}}} {
				w := NewBuilder(BuilderConfig{})
				for i := range 70 { // deltas of one and of two bytes
					var value []byte
					if size >= 0 {
						value = bytes.Repeat([]byte{byte(i)}, size)
					}
					w.Append(now+int64(i)*100, key, value, headers...)
				}
				batch, err := w.Build()
				if err != nil {
					t.Fatal(err)
				}
				for rest := batch.Payload(); len(rest) > 0; {
					var r Record
					n, err := r.parse(rest)
					if err != nil {
						t.Fatal(err)
					}
					if sameAsParse(t, rest) {
						taken++
					} else if headers == nil && size < 8000 && len(rest) > 8 {
						t.Fatalf("an ordinary record is left to parse: value of %d bytes, key %q", size, key)
					}
					sameAsParse(t, rest[:n-1])
					record := bytes.Clone(rest[:n])
					for i := range min(n, 120) {
						for _, flip := range []byte{1, 2, 0x7f, 0x80, 0xff} {
							record[i] ^= flip
							sameAsParse(t, record)
							record[i] ^= flip
						}
					}
					rest = rest[n:]
				}
			}
		}
	}
	if taken == 0 {
		t.Error("glance took no record")
	}
}

// sameAsParse compares the two parsers on the record at the start of b, and reports whether glance
// accepted it.
func sameAsParse(t *testing.T, b []byte) bool {
	t.Helper()
	got, n := parseRecordFast(b)
	if n == 0 {
		return false
	}
	var r Record
	want, err := r.parse(b)
	if view := (recordView{r.TimestampDelta, r.OffsetDelta, sizeOf(r.Key), sizeOf(r.Value)}); err != nil || n != want || got != view {
		t.Fatalf("% x: glance says %+v of %d bytes, parse %+v of %d, %v", b[:min(len(b), 20)], got, n, view, want, err)
	}
	return true
}
