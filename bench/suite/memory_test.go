package main

import (
	"context"
	"errors"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestFreeMemory(t *testing.T) {
	for text, want := range map[string]int64{
		"MemTotal:  9000000 kB\nMemFree:   4194304 kB\nMemAvailable: 1 kB\n": 4 << 30,
		"MemFree: 0 kB\n": 0,
	} {
		if got, err := freeMemory(text); err != nil || got != want {
			t.Errorf("%q: %d, %v", text, got, err)
		}
	}
	for _, bad := range []string{"", "MemFree:\n", "MemFree: x kB\n"} {
		if _, err := freeMemory(bad); err == nil {
			t.Errorf("%q was read", bad)
		}
	}
}

// The file of zeros has the size that was asked for and takes no space. Ctrl-C ends the filling.
func TestFillPageCache(t *testing.T) {
	const most = 2 * fillChunk
	dir := t.TempDir()
	if err := fillPageCache(t.Context(), dir, most); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil || len(files) != 1 {
		t.Fatalf("files %q, %v", files, err)
	}
	var st unix.Stat_t
	if err := unix.Stat(files[0], &st); err != nil || st.Size != most || st.Blocks*512 >= most {
		t.Errorf("%d bytes in %d blocks, %v", st.Size, st.Blocks, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := fillPageCache(ctx, dir, most); !errors.Is(err, context.Canceled) {
		t.Errorf("after Ctrl-C: %v", err)
	}
}
