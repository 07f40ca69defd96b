package index

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"
	"sort"
	"strings"
	"testing"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
	"kserver/internal/testkit/fuzzing"
)

// fuzzIndex checks an index file with arbitrary contents. If the file passes validation, lookups agree
// with a linear search, also after a truncation and an append. Otherwise validation returns
// ErrDamaged. Lookups in an unvalidated file return no other error.
func fuzzIndex[E comparable](f *testing.F, codec *Codec[E], seed []E, key func(E) int64) {
	var file []byte
	for _, e := range seed {
		file = codec.append(file, e)
		f.Add(bytes.Clone(file), int64(1))
	}
	f.Add(file[:len(file)-1], int64(0))
	f.Fuzz(func(t *testing.T, data []byte, at int64) {
		fsys := memFile(t, "x", data)
		before := func(e E) bool { return key(e) <= at }
		var x File[E]
		x.Init(codec, oneFile{fsys, "/d/x"})
		var loaded error
		fuzzing.Bounded(t, 8*uint64(len(data)), func() { loaded = x.Load(true) })
		if loaded != nil {
			if !errors.Is(loaded, ErrDamaged) {
				t.Errorf("load: %v", loaded)
			}
			if x.Load(false) == nil {
				if _, _, err := x.Find(before, place.OnWorker); err != nil && !errors.Is(err, ErrDamaged) {
					t.Errorf("find in a damaged file: %v", err)
				}
			}
			return
		}
		var entries []E
		for b := data; len(b) > 0; b = b[codec.Size:] {
			entries = append(entries, codec.Decode(b))
		}
		check := func(entries []E) {
			t.Helper()
			n := sort.Search(len(entries), func(i int) bool { return !before(entries[i]) })
			e, found, err := x.Find(before, place.OnWorker)
			if err != nil || found != (n > 0) || found && e != entries[n-1] || x.Count() != len(entries) {
				t.Errorf("find %d among %v: %v, %v, %v", at, entries, e, found, err)
			}
			if last, ok := x.LastEntry(); ok != (len(entries) > 0) || ok && last != entries[len(entries)-1] {
				t.Errorf("last of %v is %v, %v", entries, last, ok)
			}
		}
		check(entries)
		if err := x.Truncate(before); err != nil {
			t.Fatal(err)
		}
		left := entries[:sort.Search(len(entries), func(i int) bool { return !before(entries[i]) })]
		check(left)
		for _, e := range entries[len(left):] {
			if err := x.Append(e); err != nil {
				t.Fatal(err)
			}
		}
		check(entries)
		if err := x.Flush(); err != nil {
			t.Fatal(err)
		}
		if got, err := vfs.ReadFile(fsys, "/d/x", math.MaxInt32); err != nil || !bytes.Equal(got, data) {
			t.Errorf("written again as % x, %v; was % x", got, err, data)
		}
	})
}

func FuzzOffsetIndex(f *testing.F) {
	fuzzIndex(f, &OffsetCodec, []OffsetEntry{{0, 0}, {3, 100}, {9, 4000}, {math.MaxInt32, math.MaxInt32}}, func(e OffsetEntry) int64 { return int64(e.RelOffset) })
}

func FuzzTimeIndex(f *testing.F) {
	fuzzIndex(f, &TimeCodec, []TimeEntry{{-1, 0}, {5, 3}, {1_700_000_000_000, 9}, {math.MaxInt64, math.MaxInt32}}, func(e TimeEntry) int64 { return e.Timestamp })
}

func FuzzTxnIndex(f *testing.F) {
	var b []byte
	for i := range int64(3) {
		b = AbortedTxn{ProducerID: i, FirstOffset: 10 * i, LastOffset: 10*i + 5, LastStableOffset: 10 * i}.AppendTo(b)
		f.Add(bytes.Clone(b), int64(0))
	}
	f.Add(b[1:], int64(5))
	f.Fuzz(func(t *testing.T, b []byte, base int64) {
		var txns []AbortedTxn
		var err error
		fuzzing.Bounded(t, 8*uint64(len(b)), func() { txns, err = ParseTxns(b, base) })
		if err != nil {
			if !errors.Is(err, ErrDamaged) {
				t.Error(err)
			}
			return
		}
		var again []byte
		for _, txn := range txns {
			again = txn.AppendTo(again)
		}
		if !bytes.Equal(again, b) {
			t.Errorf("%x was read as %v", b, txns)
		}
	})
}

func FuzzTxnSums(f *testing.F) {
	whole := string(EncodeTxnChecksums([]TxnChecksumLine{{Base: 0, LogBytes: 900, Sum: TxnChecksum{Bytes: 34, crc: 7}}, {Base: 41, LogBytes: 0}}))
	f.Add(whole, []byte("index"), false)
	f.Add("0 900 34 7\n41 0 0 0", []byte{}, true)
	f.Add("0 0 -1 0", []byte{}, true)
	f.Fuzz(func(t *testing.T, text string, index []byte, sealed bool) {
		if sealed { // else nothing gets past the checksum
			lines := strings.Split(text, "\n")
			lines = append(lines, TxnChecksumLine{Base: -1, Sum: TxnChecksum{crc: uint32(ondisk.ChecksumOf(lines))}}.String())
			text = fmt.Sprintf("0\n%d\n%s\n", len(lines), strings.Join(lines, "\n"))
		}
		sums, err := ParseTxnChecksums([]byte(text))
		if err != nil {
			if !errors.Is(err, ondisk.ErrCorrupt) {
				t.Error(err)
			}
			return
		}
		for _, s := range sums {
			if err := s.Sum.Check(index); err != nil && !errors.Is(err, ErrDamaged) {
				t.Error(err)
			}
		}
		if again, err := ParseTxnChecksums(EncodeTxnChecksums(sums)); err != nil || !reflect.DeepEqual(again, sums) {
			t.Errorf("%q was read as %v, and that as %v: %v", text, sums, again, err)
		}
	})
}

// memFile is a file system with one directory and one file in it.
func memFile(t testing.TB, name string, data []byte) vfs.FS {
	t.Helper()
	fsys := vfs.NewMem()
	if err := errors.Join(fsys.MkdirAll("/d"), vfs.WriteFile(fsys, "/d/"+name, data)); err != nil {
		t.Fatal(err)
	}
	return fsys
}
