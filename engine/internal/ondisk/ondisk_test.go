package ondisk

import (
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"

	"kserver/engine/vfs"
)

func TestFileNames(t *testing.T) {
	for _, offset := range []int64{0, 7, math.MaxInt64} {
		name := OffsetFileName(offset)
		got, ok := ParseOffsetFileName(name+".log", ".log")
		if len(name) != 20 || !ok || got != offset {
			t.Errorf("%d became %s became %d, %v", offset, name, got, ok)
		}
	}
	for _, bad := range []string{"", "1.log", "0000000000000000000a.log", "99999999999999999999.log", "00000000000000000001.index", "-0000000000000000001.log"} {
		if _, ok := ParseOffsetFileName(bad, ".log"); ok {
			t.Errorf("%q was taken for a segment", bad)
		}
	}
	for name, want := range map[string]TopicPartition{
		"t-0": {"t", 0}, "a-b-12": {"a-b", 12}, "__consumer_offsets-49": {"__consumer_offsets", 49},
	} {
		if tp, ok := ParsePartitionDir(name); !ok || tp != want {
			t.Errorf("%q: %v %v", name, tp, ok)
		}
	}
	for _, bad := range []string{"t", "-1", "t-", "t-01", "t-x", "t-1.abc-delete", "t-0-future", "t-0-stray", "a b-0", "t-99999999999"} {
		if tp, ok := ParsePartitionDir(bad); ok {
			t.Errorf("%q was taken for %v", bad, tp)
		}
	}
	long := TopicPartition{string(make([]byte, 249)), math.MaxInt32}
	if n := len(RetiredDirName(long, [16]byte{1}, DeleteDirSuffix)); n != 255 {
		t.Errorf("name of %d bytes", n)
	}
}

func TestOffsetCheckpoint(t *testing.T) {
	mem := vfs.NewMem()
	if err := mem.MkdirAll("/d"); err != nil {
		t.Fatal(err)
	}
	want := map[TopicPartition]int64{{"b", 1}: 7, {"a", 10}: 1 << 40, {"a", 2}: 0}
	if err := WriteOffsetCheckpoint(mem, "/d", "f", want); err != nil {
		t.Fatal(err)
	}
	if b, _ := vfs.ReadFile(mem, "/d/f", 1000); string(b) != "0\n4\na 2 0\na 10 1099511627776\nb 1 7\n__kserver_checksum -1 2211739278\n" {
		t.Fatalf("%q", b)
	}
	got, err := ReadOffsetCheckpoint(mem, "/d/f")
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Fatal(diff, err)
	}
	if got, err := ReadOffsetCheckpoint(mem, "/d/none"); len(got) != 0 || err != nil {
		t.Fatal(got, err)
	}
	for _, bad := range []string{"x", "0\n1\n", "0\n1\na b 1\n", "0\n1\na 1\n", "0\n1\na 1 -5\n"} {
		if err := vfs.WriteFile(mem, "/d/bad", []byte(bad)); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadOffsetCheckpoint(mem, "/d/bad"); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}
