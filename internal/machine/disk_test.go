package machine

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestTraffic(t *testing.T) {
	d := Disk(t.TempDir())
	read := func(text string) (Traffic, error) {
		if err := os.WriteFile(string(d)+"/stat", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return d.Traffic()
	}
	got, err := read("    3 19   10 4    5 13  200 60   0 37 72\n")
	if want := (Traffic{Operations: 8, Read: 10 * 512, Written: 200 * 512, Took: 64 * time.Millisecond}); err != nil || got != want {
		t.Errorf("%+v, %v", got, err)
	}
	if got, err := read("1 2 3\n"); err == nil {
		t.Errorf("a short line gave %+v", got)
	}
	for _, path := range []string{"/proc/self", "/does/not/exist"} {
		if got, err := DiskOf(path).Traffic(); err == nil {
			t.Errorf("%s has a device with %+v", path, got)
		}
	}
}

func TestWriteLimit(t *testing.T) {
	const v1, v2 = "sys/fs/cgroup/blkio/a/blkio.throttle.write_bps_device", "sys/fs/cgroup/a/io.max"
	for _, tc := range []struct {
		disk, file, text string
		limited          bool
	}{
		{"sda", v2, "8:16 rbps=1 wbps=max riops=max wiops=max\n8:0 rbps=max wbps=1000 riops=max wiops=max", true},
		{"sda/sda1", v2, "8:0 rbps=max wbps=max riops=max wiops=100", true},
		{"sda", v2, "8:0 rbps=1000 wbps=max riops=max wiops=max", false},
		{"sda", v1, "8:0 1000", true},
		{"sda", v1, "8:16 1000", false},
		{"none", v1, "8:0 1000", false},
	} {
		root := newRoot(t)
		for name, text := range map[string]string{
			"proc/self/cgroup": "7:blkio:/a/b\n0::/a/b", tc.file: tc.text,
			"sda/dev": "8:0", "sda/sda1/dev": "8:1", "sda/sda1/partition": "1",
		} {
			path := filepath.Join(root, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text+"\n"), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if got := Disk(filepath.Join(root, tc.disk)).writeLimit(root); (got == filepath.Join(root, tc.file)) != tc.limited {
			t.Errorf("%+v: %q", tc, got)
		}
	}
}
