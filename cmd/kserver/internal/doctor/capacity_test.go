package doctor

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestCapacity(t *testing.T) {
	volume := func(text string) (v Volume) {
		if err := v.Set(text); err != nil {
			t.Fatal(err)
		}
		return v
	}
	dir, data := t.TempDir(), volume("1ms,3000,120MB")
	for _, c := range []struct {
		settings []string
		volumes  Volumes
		want     string
	}{
		{nil, Volumes{Data: data},
			"69 MB/s of small batches or 120 MB/s of large ones, replicas included; a sync takes 1.00 ms small batches cost"},
		{nil, Volumes{Data: volume("3ms,100,120MB/s")}, "8 MB/s of small batches or 26 MB/s"},
		{nil, Volumes{Data: volume("1ms,16000,60MB")}, "48 MB/s of small batches or 60 MB/s"},
		{nil, Volumes{Data: data, Journal: volume("2ms,3000,200MB")}, "120 MB/s of small batches or 120 MB/s"},
		{nil, Volumes{Data: data, Journal: volume("2ms,3000,80MB")},
			"80 MB/s of small batches or 120 MB/s of large ones, replicas included; a sync takes 2"},
		{[]string{"log.journal.dir", t.TempDir()}, Volumes{Data: data, Journal: data}, "69 MB/s of small batches"}, // the same device
		{[]string{"log.journal.dir", t.TempDir()}, Volumes{Data: data}, "its limits are unknown"},
		{[]string{"log.write.caching", "true"}, Volumes{Data: data}, "at most 120 MB/s, replicas included; acknowledgements do not wait"},
		{[]string{"log.journal.max.bytes", "0"}, Volumes{Data: data}, "1500 syncs of a partition per second"},
		{[]string{"log.dir.reserve.bytes", "1000000000000000000"}, Volumes{Measure: true}, "not measured: it has too little free space"},
	} {
		b := broker(t, append(c.settings, "log.dirs", dir+"/a,"+dir+"/b")...)
		if got := find(Capacity(b, c.volumes), capacityCheck); len(got) != 1 || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%v, %+v: %v", c.settings, c.volumes, got)
		}
	}
	for _, bad := range []string{"", "1ms,3000", "1,3000,125MiB", "1ms,0,125MiB", "1ms,3000,125"} {
		if new(Volume).Set(bad) == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

func TestMeasurementLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	v, err := measureVolume(dir, 10*time.Millisecond)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EOPNOTSUPP) {
		t.Skip("this file system has no direct I/O or no unnamed files")
	}
	if left, _ := os.ReadDir(dir); err != nil || len(left) > 0 || v.Latency <= 0 || v.IOPS <= 0 || v.Bandwidth <= 0 {
		t.Errorf("%v, %v, left %v", v, err, left)
	}
}

func TestJournalDir(t *testing.T) {
	dir := t.TempDir()
	expect := func(level Level, want string, settings ...string) {
		t.Helper()
		findings := examine(t, append(settings, "log.dirs", filepath.Join(dir, "data"), "listeners", "PLAINTEXT://127.0.0.1:0")...)
		for _, f := range findings {
			if f.Level == level && strings.Contains(f.Result+f.Advice, want) {
				return
			}
		}
		t.Errorf("no %s with %q: %v", level, want, findings)
	}
	expect(Problem, "mount the volume of log.journal.dir", "log.journal.dir", filepath.Join(dir, "missing"))
	expect(Warning, "is on the same device as", "log.journal.dir", t.TempDir())
	expect(Warning, "use a larger volume", "log.journal.dir", t.TempDir(), "log.journal.max.bytes", "1000000000000000")
	var stat unix.Statfs_t
	if unix.Statfs("/dev/shm", &stat) == nil && stat.Type == unix.TMPFS_MAGIC {
		expect(Warning, "in-memory file system", "log.journal.dir", "/dev/shm")
	}
}
