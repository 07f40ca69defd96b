package main

import "testing"

func TestMemory(t *testing.T) {
	if got, err := parseMeminfo("MemTotal:  9000000 kB\nMemFree:   4194304 kB\nMemAvailable: 1 kB\n", "MemFree"); err != nil || got != 4<<30 {
		t.Errorf("%d, %v", got, err)
	}
	for _, bad := range []string{"", "MemFree:\n", "MemFree: x kB\n"} {
		if _, err := parseMeminfo(bad, "MemFree"); err == nil {
			t.Errorf("%q was read", bad)
		}
	}
	if err := touchMemory(chunkBytes); err != nil {
		t.Error(err)
	}
}
