package process

import (
	"strings"
	"time"

	"github.com/prometheus/procfs"
)

// compilerThreads holds the CPU time of each compiler thread of a JVM, by thread id.
type compilerThreads map[int]time.Duration

// Compiler adds up the CPU time that the JVMs of a process tree spend on compiling. A JVM starts and ends its compiler threads as it
// needs them, so Observe must be called often. The zero value is ready to use.
type Compiler struct {
	Time time.Duration // since the first call of Observe
	last compilerThreads
}

// Observe takes the next reading of a process tree.
func (c *Compiler) Observe(u Usage) {
	if c.last != nil {
		for id, t := range u.compilers {
			c.Time += max(0, t-c.last[id])
		}
	}
	c.last = u.compilers
}

// read adds the compiler threads of a process. HotSpot names them "C1 CompilerThread0" and so on, which Linux cuts to 15 bytes.
// The names of GraalVM and OpenJ9 begin with "JVMCI" and "JIT Compilation".
func (threads compilerThreads) read(pid int) {
	all, _ := procfs.AllThreads(pid) // the process may have exited
	for _, thread := range all {
		stat, _ := thread.Stat() // and so may the thread
		for _, prefix := range []string{"C1 Compiler", "C2 Compiler", "JVMCI", "JIT Compilation"} {
			if strings.HasPrefix(stat.Comm, prefix) {
				threads[thread.PID] = time.Duration(stat.UTime+stat.STime) * tick
			}
		}
	}
}
