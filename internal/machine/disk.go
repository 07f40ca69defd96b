package machine

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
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

// Traffic reads the device's counters (Documentation/block/stat.rst of Linux). It does not wait for the device, and allocates only
// the file's name, because commit rounds call it.
func (d Disk) Traffic() (Traffic, error) {
	const sectorBytes = 512 // whatever the device's own sectors are
	fd, err := unix.Open(string(d)+"/stat", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return Traffic{}, err // not wrapped: without a device, every call ends here
	}
	defer unix.Close(fd)
	var buf [256]byte
	n, err := unix.Read(fd, buf[:])
	if err != nil {
		return Traffic{}, fmt.Errorf("%s/stat: %w", d, err)
	}
	var f [8]int64 // operations, merges, sectors and milliseconds of reads, and then of writes
	rest := buf[:n]
	for i := range f {
		var field []byte
		field, rest, _ = bytes.Cut(bytes.TrimSpace(rest), []byte(" "))
		if f[i], err = strconv.ParseInt(string(field), 10, 64); err != nil {
			return Traffic{}, fmt.Errorf("%s/stat: %w", d, err)
		}
	}
	return Traffic{
		Operations: f[0] + f[4], Read: f[2] * sectorBytes, Written: f[6] * sectorBytes, Took: time.Duration(f[3]+f[7]) * time.Millisecond,
	}, nil
}

// WriteLimit returns the file that limits this process's writes to the device, in its cgroup (version 1 or 2) or an ancestor, or "".
// Writes wait for such a limit before they reach the device, so Traffic does not show it.
func (d Disk) WriteLimit() string { return d.writeLimit("/") }

// writeLimit is WriteLimit with the file systems mounted at root.
func (d Disk) writeLimit(root string) string {
	numberFile := string(d) + "/dev"
	if _, err := os.Stat(string(d) + "/partition"); err == nil { // limits apply to the whole disk
		numberFile = string(d) + "/../dev"
	}
	number, _ := os.ReadFile(numberFile) // without a device, no line matches
	for group := range cgroups(root, "blkio") {
		files := []string{"blkio.throttle.write_bps_device", "blkio.throttle.write_iops_device"}
		if group.unified {
			files = []string{"io.max"}
		}
		for _, file := range files {
			for line := range strings.Lines(group.read(file)) {
				device, limits, _ := strings.Cut(line, " ")
				onlyReads := strings.Contains(limits, "wbps=max") && strings.Contains(limits, "wiops=max")
				if device == string(bytes.TrimSpace(number)) && !onlyReads {
					return filepath.Join(group.dir, file)
				}
			}
		}
	}
	return ""
}
