package process

import (
	"os"
	"strconv"
	"strings"
	"time"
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
	tasks := "/proc/" + strconv.Itoa(pid) + "/task/"
	entries, _ := os.ReadDir(tasks) // the process may have exited
	for _, e := range entries {
		stat, _ := readFile(tasks + e.Name() + "/stat") // and so may the thread
		for _, prefix := range []string{"C1 Compiler", "C2 Compiler", "JVMCI", "JIT Compilation"} {
			if !strings.HasPrefix(stat, e.Name()+" ("+prefix) {
				continue
			}
			id, _ := strconv.Atoi(e.Name())
			if f, err := statFields(stat); err == nil {
				threads[id] = time.Duration(f[utime]+f[stime]) * tick
			}
		}
	}
}
