package engine

import (
	"path/filepath"
	"strings"
	"testing"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

func TestStrayIsReadFromItsFiles(t *testing.T) {
	mem := vfs.NewMem()
	oneRecord(t, mem, testTP)
	m := openManager(t, Config{FS: mem, Stepped: true})
	defer m.Close()
	dir, err := m.SetAside(testTP)
	if err != nil {
		t.Fatal(err)
	}
	// The name of this one ends in "-1", and a move between log directories needs the other.
	long := TopicPartition{Topic: strings.Repeat("u", 214), Partition: 12}
	for _, path := range []string{
		filepath.Join(filepath.Dir(dir), ondisk.RetiredDirName(long, [16]byte{1}, ondisk.StrayDirSuffix)),
		departedPath(testTP, m.dirs[0], m.dirs[0]),
	} {
		if err := mem.MkdirAll(path); err != nil {
			t.Fatal(err)
		}
	}
	strays, err := m.Strays()
	if err != nil || len(strays) != 2 || strays[0].Path != dir || strays[1].Topic != "" || strays[1].HighWatermark != -1 {
		t.Fatalf("%+v, %v", strays, err)
	}
	c, err := strays[0].Read()
	if err != nil || c.TopicID != testTID || c.End != 1 || c.Torn {
		t.Fatalf("%+v, %v", c, err)
	}
	f, err := mem.OpenReadWrite(filepath.Join(dir, ondisk.OffsetFileName(0)+".log"), false)
	if err == nil {
		defer f.Close()
		_, err = f.WriteAt([]byte("torn"), c.Bytes)
	}
	if err != nil {
		t.Fatal(err)
	}
	if c, err = strays[0].Read(); err != nil || c.End != 1 || !c.Torn {
		t.Errorf("%+v, %v", c, err)
	}
}
