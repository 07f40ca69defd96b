package index

import (
	"math"
	"testing"

	"kserver/engine/internal/place"
	"kserver/engine/vfs"
)

// oneFile is an Owner with one file.
type oneFile struct {
	fs   vfs.FS
	path string
}

func (o oneFile) OpenedIndex(k Kind) vfs.File {
	f, _ := o.OpenIndex(k, false) // nil after an error
	return f
}

func (o oneFile) OpenIndex(_ Kind, create bool) (vfs.File, error) {
	return o.fs.OpenReadWrite(o.path, create)
}

func TestIndexFileAcrossBlocks(t *testing.T) {
	file := oneFile{vfs.NewMem(), "/x.index"}
	x, y := new(File[OffsetEntry]), new(File[OffsetEntry])
	x.Init(&OffsetCodec, file)
	const n = 3*BlockEntries + 77
	for i := range int32(n) {
		if err := x.Append(OffsetEntry{i * 10, i * 100}); err != nil {
			t.Fatal(err)
		}
	}
	if err := x.Append(OffsetEntry{5, 5}); err != nil || x.Count() != n {
		t.Fatal("an entry out of order was taken", err)
	}
	check := func(x *File[OffsetEntry], n int32) {
		t.Helper()
		for _, target := range []int32{0, 1, 9, 10, 5119, 5120, 5121, n*10 - 11, n*10 - 10, n * 10, math.MaxInt32} {
			e, found, err := x.Find(func(e OffsetEntry) bool { return e.RelOffset <= target }, place.OnWorker)
			want := min(target/10, n-1)
			if err != nil || !found || e != (OffsetEntry{want * 10, want * 100}) {
				t.Fatalf("find %d: %+v %v %v, want entry %d", target, e, found, err, want)
			}
		}
		if _, found, err := x.Find(func(e OffsetEntry) bool { return e.RelOffset < 0 }, place.OnWorker); found || err != nil {
			t.Fatal(found, err)
		}
	}
	check(x, n)
	if err := x.Flush(); err != nil {
		t.Fatal(err)
	}
	y.Init(&OffsetCodec, file)
	if err := y.Load(true); err != nil || y.Count() != n {
		t.Fatal(err)
	}
	check(y, n)
	for _, left := range []int32{n, n - 1, 2 * BlockEntries, 513, 1} {
		if err := y.Truncate(func(e OffsetEntry) bool { return e.RelOffset < left*10 }); err != nil {
			t.Fatal(err)
		}
		if y.Count() != int(left) {
			t.Fatalf("%d entries left, want %d", y.Count(), left)
		}
		if e, _ := y.LastEntry(); e.RelOffset != (left-1)*10 {
			t.Fatalf("last entry %+v", e)
		}
	}
	if err := y.Append(OffsetEntry{10, 100}); err != nil {
		t.Fatal(err)
	}
	check(y, 2)
}
