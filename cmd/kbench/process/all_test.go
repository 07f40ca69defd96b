package process

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestAll(t *testing.T) {
	proc := t.TempDir()
	set := func(pid int, name string, ticks int) {
		dir := filepath.Join(proc, fmt.Sprint(pid))
		stat := fmt.Sprintf("%d (%s) S 0 0 0 0 0 0 0 0 0 0 %d %d 0 0 0 0 1 0", pid, name, ticks, ticks)
		if os.MkdirAll(dir, 0o755) != nil || os.WriteFile(dir+"/stat", []byte(stat), 0o644) != nil {
			t.Fatal("cannot write", dir)
		}
	}
	const broker, worker = 1 << 30, 1<<30 + 1 // no real process has these ids
	set(broker, "java", 100)
	if all := readAll(proc); all != nil {
		t.Errorf("without the kernel's threads: %v", all)
	}
	set(2, "kthreadd", 0)
	before := readAll(proc)
	set(broker, "java", 110)
	set(worker, "kworker/u4:2", 5)
	set(os.Getpid(), "kbench", 1000)
	if used := readAll(proc).Since(before); used != 30*tick {
		t.Errorf("got %v", used)
	}
}
