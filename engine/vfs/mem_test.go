package vfs

import (
	"errors"
	"syscall"
	"testing"
)

// TestMount: each volume fills and empties by itself, also after a crash.
func TestMount(t *testing.T) {
	m := NewMem()
	m.Mount("/a", 10)
	m.Mount("/b", 20)
	if err := errors.Join(m.MkdirAll("/a"), m.MkdirAll("/b"), WriteFile(m, "/b/f", make([]byte, 15))); err != nil {
		t.Fatal(err)
	}
	if err := WriteFile(m, "/a/f", make([]byte, 15)); !IsDiskFull(err) {
		t.Errorf("a write beyond the capacity returns %v", err)
	}
	if err := m.Rename("/a/f", "/b/g"); !errors.Is(err, syscall.EXDEV) {
		t.Errorf("a rename to another volume returns %v", err)
	}
	for _, fsys := range []*Mem{m.Kill(), m.Crash(1), m} {
		expect := func(dir string, want int64) {
			t.Helper()
			if free, _, err := fsys.FreeBytes(dir); free != want || err != nil {
				t.Errorf("%s has %d free bytes, want %d: %v", dir, free, want, err)
			}
		}
		expect("/a", 0)
		if err := fsys.Remove("/a/f"); err != nil {
			t.Fatal(err)
		}
		expect("/a", 10)
		expect("/b", 5)
	}
}
