package metrics

import (
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// residentMemory returns the resident set size of this process in bytes, 0 if it is unknown.
func residentMemory() int64 {
	self, err := procfs.Self()
	if err != nil {
		return 0
	}
	pages, _ := self.Statm()
	return int64(pages.ResidentBytes())
}

// processorTime returns the user and system CPU time of the process so far.
func processorTime() time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		panic(err) // only a bad argument can fail
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
