package journal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"slices"
	"testing"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

const testFileBytes = 4 * BlockBytes

var here = Location{LogDir: "/data"}

// writeFrames creates a journal in /data. Frame n, from 1 to count, holds the text "frame n" of the segment t-0.
func writeFrames(t testing.TB, count uint64) *vfs.Mem {
	t.Helper()
	mem := vfs.NewMem()
	store, file, err := Create(mem, here, [16]byte{}, 1, testFileBytes)
	if err == nil {
		err = store.Anchor(0, 2)
	}
	if err != nil {
		t.Fatal(err)
	}
	segment, err := mem.Create("/data/segment")
	if err != nil {
		t.Fatal(err)
	}
	var w Writer
	for seq := uint64(1); seq <= count; seq++ {
		text := fmt.Appendf(nil, "frame %d", seq)
		from := int64(seq-1) * int64(len(text))
		if _, err := segment.WriteAt(text, from); err != nil {
			t.Fatal(err)
		}
		w.Begin()
		w.Invalidate("other-1")
		w.Add("t-0", [16]byte{1}, 0, segment, from, from+int64(len(text)))
		frame := w.Frame()
		frame.Seq, frame.Tail = seq, min(seq, 2)
		if err := w.Write(frame, file, int64(seq-1)*BlockBytes, 2); err != nil {
			t.Fatal(err)
		}
	}
	return mem
}

// Read returns the frames from the anchor's tail on.
func TestWrittenFramesAreRead(t *testing.T) {
	mem := writeFrames(t, 3)
	j, err := Read(mem, here)
	var got []string
	for _, frame := range j.Frames {
		err = errors.Join(err, frame.EachWrite(mem, j.Dir, func(e *Entry, b []byte) error {
			got = append(got, fmt.Sprintf("%s at %d: %s", e.Name, e.Position, b))
			return nil
		}))
	}
	if want := []string{"t-0 at 7: frame 2", "t-0 at 14: frame 3"}; err != nil || j.Torn != 0 || !slices.Equal(got, want) {
		t.Errorf("%q, torn frame %d, %v", got, j.Torn, err)
	}
	if err := Remove(mem, here); err != nil {
		t.Fatal(err)
	}
	if j, err := Read(mem, here); j.Found || err != nil {
		t.Errorf("after the removal: %+v, %v", j, err)
	}
}

// FuzzRead: a file is rejected as corrupt, or its frames encode to the same bytes again.
func FuzzRead(f *testing.F) {
	path := filepath.Join(here.dir(), earlierFileName(0))
	seed, err := vfs.ReadFile(writeFrames(f, 2), filepath.Join(here.dir(), fileName([16]byte{}, 0)), testFileBytes)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed[:BlockBytes], true)
	f.Add(seed, false)
	f.Fuzz(func(t *testing.T, b []byte, sealed bool) {
		if b = bytes.Clone(b); sealed && len(b) >= HeaderBytes { // otherwise no input passes the checksum
			end := min(int64(len(b)), HeaderBytes+int64(binary.BigEndian.Uint32(b[44:])))
			crc := crc32.Checksum(b[:56], ondisk.Castagnoli)
			binary.BigEndian.PutUint32(b[56:], crc32.Update(crc, ondisk.Castagnoli, b[HeaderBytes:end]))
		}
		mem := vfs.NewMem()
		if err := errors.Join(mem.MkdirAll(filepath.Dir(path)), vfs.WriteFile(mem, path, b)); err != nil {
			t.Fatal(err)
		}
		j, err := Read(mem, here)
		if err != nil && !errors.Is(err, ondisk.ErrCorrupt) {
			t.Fatal(err)
		}
		for _, frame := range j.Frames {
			again := make([]byte, HeaderBytes+frame.tableBytes)
			frame.encode(again)
			if !bytes.Equal(again, b[frame.Position:][:len(again)]) {
				t.Fatalf("%x was read as %+v", again, frame)
			}
		}
	})
}

// A journal of an earlier format has no anchor, and its newest frame has the tail. Read as such a journal, the present
// format is damaged, so an earlier release does not start without its records.
func TestEarlierFormat(t *testing.T) {
	mem := writeFrames(t, 3)
	if err := mem.Remove(filepath.Join(here.dir(), anchorFile)); err != nil {
		t.Fatal(err)
	}
	if j, err := Read(mem, here); !errors.Is(err, ondisk.ErrCorrupt) {
		t.Errorf("%+v, %v", j, err)
	}
	if err := mem.Rename(filepath.Join(here.dir(), fileName([16]byte{}, 0)), filepath.Join(here.dir(), earlierFileName(0))); err != nil {
		t.Fatal(err)
	}
	if j, err := Read(mem, here); err != nil || len(j.Frames) != 2 || j.Frames[0].Seq != 2 {
		t.Errorf("%+v, %v", j, err)
	}
}
