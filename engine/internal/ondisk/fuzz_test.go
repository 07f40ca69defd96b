package ondisk

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"reflect"
	"testing"

	"kserver/engine/vfs"
	"kserver/internal/testkit/fuzzing"
)

// memFile is a file system with one directory and one file in it.
func memFile(t testing.TB, name string, data []byte) vfs.FS {
	t.Helper()
	fsys := vfs.NewMem()
	if err := errors.Join(fsys.MkdirAll("/d"), vfs.WriteFile(fsys, "/d/"+name, data)); err != nil {
		t.Fatal(err)
	}
	return fsys
}

// FuzzOffsetCheckpoint checks that a checkpoint is rejected as corrupt, or is read in full and
// survives a round trip.
func FuzzOffsetCheckpoint(f *testing.F) {
	f.Add([]byte("0\n3\na 2 0\na 10 1099511627776\nb 1 7\n"))
	f.Add([]byte("0\n0\n"))
	f.Add([]byte("0\n1\n 0 0"))
	f.Fuzz(func(t *testing.T, b []byte) {
		fsys := memFile(t, "c", b)
		var offsets map[TopicPartition]int64
		var err error
		fuzzing.Bounded(t, 512*uint64(len(b)), func() { offsets, err = ReadOffsetCheckpoint(fsys, "/d/c") })
		if err != nil {
			if !errors.Is(err, ErrCorrupt) {
				t.Errorf("error %v", err)
			}
			return
		}
		if err := WriteOffsetCheckpoint(fsys, "/d", "again", offsets); err != nil {
			t.Fatal(err)
		}
		again, err := ReadOffsetCheckpoint(fsys, "/d/again")
		if err != nil || !reflect.DeepEqual(again, offsets) {
			t.Errorf("%v came back as %v, %v", offsets, again, err)
		}
	})
}

// FuzzMetaProperties checks that meta.properties is rejected, or is read in full and survives a round trip.
func FuzzMetaProperties(f *testing.F) {
	f.Add([]byte("#\n#Mon\ncluster.id=AAAAAAAAAAAAAAAAAAAAAA\ndirectory.id=AQIDBAUGBwgJCgsMDQ4PEA\nnode.id=1\nversion=1\n"))
	f.Add([]byte("version=1\nnode.id=-1"))
	f.Add([]byte("version=0\nbroker.id=1"))
	f.Fuzz(func(t *testing.T, b []byte) {
		fsys := memFile(t, MetaPropertiesFile, b)
		p, ok, err := ReadMetaProperties(fsys, "/d")
		if _, _, err2 := ReadMetaProperties(fsys, "/d"); fmt.Sprint(err) != fmt.Sprint(err2) {
			t.Errorf("first %v, then %v", err, err2)
		}
		if err != nil || !ok {
			return
		}
		if err := p.Write(fsys, "/d"); err != nil {
			t.Fatal(err)
		}
		if again, ok, err := ReadMetaProperties(fsys, "/d"); err != nil || !ok || again != p {
			t.Errorf("%+v came back as %+v, %v", p, again, err)
		}
	})
}

// FuzzPartitionMetadata checks that a topic id is read or the file counts as missing. It never fails the log.
func FuzzPartitionMetadata(f *testing.F) {
	f.Add([]byte("version: 0\ntopic_id: AQIDBAUGBwgJCgsMDQ4PEA"))
	f.Add([]byte("version: 0\ntopic_id: AQIDBAUGBwgJCgsMDQ4PEA\n"))
	f.Add([]byte("version: 1\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		fsys := memFile(t, PartitionMetadataFile, b)
		id, ok, err := ReadTopicID(fsys, "/d")
		if err != nil && len(b) <= MaxPropertiesBytes {
			t.Errorf("error %v", err)
		}
		if !ok {
			return
		}
		if err := WriteTopicID(fsys, "/d", id); err != nil {
			t.Fatal(err)
		}
		if again, ok, err := ReadTopicID(fsys, "/d"); err != nil || !ok || again != id {
			t.Errorf("%x came back as %x, %v, %v", id, again, ok, err)
		}
	})
}

// FuzzFileNames checks that a file name is recognized only in exactly the form that the engine writes.
func FuzzFileNames(f *testing.F) {
	for _, name := range []string{"00000000000000000007.log", "99999999999999999999.log", "a-b-12", "__consumer_offsets-49", "t-01", "-1"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		if offset, ok := ParseOffsetFileName(name, ".log"); ok && OffsetFileName(offset)+".log" != name {
			t.Errorf("%q was taken for offset %d", name, offset)
		}
		tp, ok := ParsePartitionDir(name)
		if !ok {
			return
		}
		if tp.String() != name || tp.Validate() != nil {
			t.Errorf("%q was taken for %v, %v", name, tp, tp.Validate())
		}
	})
}

func FuzzParseRemotePart(f *testing.F) {
	f.Add((&RemotePart{Start: 1, End: 9, Epochs: []EpochEntry{{0, 1}, {4, 5}}, Producers: []byte("p")}).Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if b = bytes.Clone(b); len(b) >= 6 { // with a valid checksum, so that the fields are read
			binary.BigEndian.PutUint32(b[2:], crc32.Checksum(b[6:], Castagnoli))
		}
		if r, err := ParseRemotePart(b); err == nil && !bytes.Equal(r.Encode(), b) {
			t.Errorf("%x is parsed as %+v", b, r)
		}
	})
}
