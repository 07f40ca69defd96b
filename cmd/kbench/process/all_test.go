package process

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// fakeProc is a directory in place of /proc.
type fakeProc struct {
	t   *testing.T
	dir string
}

// set writes the ticks of a process, and those of the children that it has reaped.
func (p fakeProc) set(pid, parent int, name string, own, reaped int) {
	dir := filepath.Join(p.dir, fmt.Sprint(pid))
	stat := fmt.Sprintf("%d (%s) S %d 0 0 0 0 0 0 0 0 0 %d 0 0 %d 0 0 1 0", pid, name, parent, own, reaped) + strings.Repeat(" 0", 31)
	if os.MkdirAll(dir, 0o755) != nil || os.WriteFile(dir+"/stat", []byte(stat), 0o644) != nil {
		p.t.Fatal("cannot write", dir)
	}
}

func (p fakeProc) exit(pid int) {
	if err := os.RemoveAll(filepath.Join(p.dir, fmt.Sprint(pid))); err != nil {
		p.t.Fatal(err)
	}
}

func TestAll(t *testing.T) {
	const broker, worker, shell, compiler = 1 << 30, 1<<30 + 1, 1<<30 + 2, 1<<30 + 3 // no real process has these ids
	proc := fakeProc{t, t.TempDir()}
	proc.set(broker, 1, "java", 100, 0)
	if all := readAll(proc.dir); all != nil {
		t.Errorf("without the kernel's threads: %v", all)
	}
	proc.set(2, 0, "kthreadd", 0, 0)
	proc.set(shell, 1, "sh", 1, 50)
	proc.set(compiler, shell, "cc", 9000, 500)
	before := readAll(proc.dir)
	want := func(event string, ticks time.Duration, wantKnown bool) {
		t.Helper()
		now := readAll(proc.dir)
		if used, known := now.Since(before); used != ticks*tick || known != wantKnown {
			t.Errorf("%s: %v, known %t", event, used, known)
		}
		before = now
	}
	proc.set(broker, 1, "java", 110, 0)
	proc.set(worker, 2, "kworker/u4:2", 5, 0)
	proc.set(os.Getpid(), 1, "kbench", 1000, 0)
	want("processes run", 15, true)
	proc.exit(compiler)
	proc.set(shell, 1, "sh", 1, 50+9500+7)
	want("a parent reaps its child", 7, true)
	proc.exit(worker)
	want("a kernel thread exits", 0, true)
	proc.exit(broker)
	want("no parent gets the time", 0, false)
}
