package machine

import (
	"os"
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
