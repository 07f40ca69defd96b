package process

import (
	"os"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A JVM ends idle compiler threads. Their time must not vanish with them.
func TestCompilerKeepsTheTimeOfEndedThreads(t *testing.T) {
	var c Compiler
	for _, threads := range []compilerThreads{{1: 50}, {1: 60, 2: 5}, {1: 61}} {
		c.Observe(Usage{compilers: threads})
	}
	if c.Time != 16*time.Nanosecond {
		t.Errorf("got %v", c.Time)
	}
}

func TestFindsCompilerThreads(t *testing.T) {
	runtime.LockOSThread() // the thread ends with the test, and so does its name
	if err := os.WriteFile("/proc/thread-self/comm", []byte("C2 CompilerThre"), 0); err != nil {
		t.Fatal(err)
	}
	threads := compilerThreads{}
	threads.read(os.Getpid())
	if _, found := threads[unix.Gettid()]; !found || len(threads) != 1 {
		t.Errorf("thread %d is the only compiler, but got %v", unix.Gettid(), threads)
	}
}
