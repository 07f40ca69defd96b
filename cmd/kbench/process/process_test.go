package process

import (
	"errors"
	"os"
	"os/exec"
	"testing"
	"time"

	"kserver/internal/testkit/slowtest"
)

func TestReadSelfWithChild(t *testing.T) {
	slowtest.SkipIfShort(t)
	cmd := exec.Command("cat") // waits for its input to end
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	u, err := Read(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	if u.RSSBytes < 1<<20 || u.PeakRSSBytes < u.RSSBytes/2 || u.Threads < 2 {
		t.Errorf("usage %+v", u)
	}
	if pids, _ := tree(os.Getpid()); len(pids) > 1 && u.Processes < 2 { // the kernel may not list children
		t.Errorf("child was not counted: %+v", u)
	}
	if err := in.Close(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(cmd.Process.Pid); !errors.Is(err, ErrGone) {
		t.Errorf("ended process: %v", err)
	}
	if cpu := Self(); cpu <= 0 {
		t.Errorf("Self = %v", cpu)
	}
}

// A busy process accumulates run time. A process that does not exist has none.
func TestRunTime(t *testing.T) {
	before, err := RunTime(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	after := before
	for x := uint64(1); after <= before; x = x*2862933555777941757 + 3037000493 { // spins until the run time increases
		if x%4096 == 0 {
			if after, err = RunTime(os.Getpid()); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := RunTime(1 << 30); !errors.Is(err, ErrGone) {
		t.Errorf("of nobody: %v", err)
	}
}

func TestMachine(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/stat", []byte("cpu  100 20 30 4000 500 6 7 8 90 91\ncpu0 1 1 1 1 1 1 1 1 1 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m, err := readMachine(dir)
	if want := (MachineTime{Used: 1630 * time.Millisecond, Stolen: 80 * time.Millisecond, CPUs: 1}); err != nil || m != want {
		t.Errorf("%v, %v", m, err)
	}
	if now, err := Machine(); err != nil || now.Used <= 0 {
		t.Errorf("this machine: %v, %v", now, err)
	}
}
