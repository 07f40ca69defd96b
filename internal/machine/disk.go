package machine

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Disk is the directory of a block device in sysfs.
type Disk string

// DiskOf returns the block device that holds a file. If the file is in memory, on a network or on a file system that spans devices,
// there is none, and Traffic fails.
func DiskOf(path string) Disk {
	var stat unix.Stat_t
	_ = unix.Stat(path, &stat) // no device has the number 0:0
	return Disk(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(stat.Dev), unix.Minor(stat.Dev)))
}

// Traffic counts the reads and writes that a block device has completed since boot, for all processes.
type Traffic struct {
	Operations    int64
	Read, Written int64         // bytes
	Took          time.Duration // the sum for all operations, including their time in queues
}

// Since returns what was added after an earlier reading.
func (t Traffic) Since(earlier Traffic) Traffic {
	return Traffic{t.Operations - earlier.Operations, t.Read - earlier.Read, t.Written - earlier.Written, t.Took - earlier.Took}
}

// Traffic reads the device's counters (Documentation/block/stat.rst of Linux). It does not wait for the device.
func (d Disk) Traffic() (Traffic, error) {
	const sectorBytes = 512 // whatever the device's own sectors are
	text, err := os.ReadFile(string(d) + "/stat")
	if err != nil {
		return Traffic{}, err
	}
	var r, w struct{ operations, merges, sectors, ms int64 }
	_, err = fmt.Sscan(string(text), &r.operations, &r.merges, &r.sectors, &r.ms, &w.operations, &w.merges, &w.sectors, &w.ms)
	if err != nil {
		return Traffic{}, fmt.Errorf("%s/stat: %w", d, err)
	}
	return Traffic{
		Operations: r.operations + w.operations, Read: r.sectors * sectorBytes, Written: w.sectors * sectorBytes,
		Took: time.Duration(r.ms+w.ms) * time.Millisecond,
	}, nil
}
