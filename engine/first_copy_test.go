package engine

import (
	"testing"

	"kserver/engine/vfs"
)

// TestFirstCopyMark: the mark and its removal survive a crash, and a damaged mark names no epoch.
func TestFirstCopyMark(t *testing.T) {
	mem := vfs.NewMem()
	l := create(t, openManager(t, Config{FS: mem, Stepped: true}), testTP, testLogConfig())
	check := func(err error, wantEpoch int32, wantMarked bool) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		for seed := range uint64(8) {
			restarted := create(t, openManager(t, Config{FS: mem.Crash(seed), Stepped: true}), testTP, testLogConfig())
			if epoch, marked := restarted.FirstCopy(); epoch != wantEpoch || marked != wantMarked {
				t.Fatalf("seed %d: epoch %d, marked %t; want %d, %t", seed, epoch, marked, wantEpoch, wantMarked)
			}
		}
	}
	check(l.BeginFirstCopy(7), 7, true)
	check(l.BeginFirstCopy(8), 8, true)
	check(vfs.ReplaceFileDurably(mem, l.path, l.path+"/"+firstCopyFile, []byte("x")), -1, true)
	check(l.EndFirstCopy(), -1, false)
}
