package process

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// sectorBytes is the unit of /sys/dev/block/*/stat, whatever the device's own sectors are (Documentation/block/stat.rst).
const sectorBytes = 512

// devices is where sysfs has a directory for each block device.
const devices = "/sys/dev/block"

func deviceDir(device uint64) string {
	return fmt.Sprintf("%s/%d:%d", devices, unix.Major(device), unix.Minor(device))
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

// Disks are the block devices that hold a process's open files.
//
// The process's own counter (write_bytes in /proc/PID/io) is not usable: the kernel counts whole
// large folios, which can be many times the bytes that reach the device.
type Disks struct {
	root  string   // of sysfs's block devices; tests have their own
	names []string // MAJOR:MINOR
}

// DisksOf finds the devices of pid and its descendants. It finds none if the files are in memory,
// on a network or spread over several devices, or if this user may not see them.
func DisksOf(pid int) Disks {
	d := Disks{root: devices}
	seen := make(map[uint64]bool)
	queue := []int{pid}
	for i := 0; i < len(queue) && i < maxDescendants; i++ {
		files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", queue[i])) // its only error is a bad pattern
		for _, file := range files {
			var st unix.Stat_t
			if unix.Stat(file, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFREG || seen[st.Dev] {
				continue // closed meanwhile, or not a file on a disk
			}
			seen[st.Dev] = true
			if dir := deviceDir(st.Dev); exists(filepath.Join(dir, "stat")) {
				d.names = append(d.names, filepath.Base(dir))
			}
		}
		queue = append(queue, children(queue[i])...)
	}
	return d
}

// Transferred returns the bytes that the devices have read and written since boot, for all
// processes.
func (d Disks) Transferred() (read, written int64, err error) {
	for _, name := range d.names {
		file := filepath.Join(d.root, name, "stat")
		text, err := os.ReadFile(file)
		if err != nil {
			return 0, 0, err
		}
		f := strings.Fields(string(text))
		if len(f) < 7 {
			return 0, 0, fmt.Errorf("cannot parse %s: %.80q", file, text)
		}
		for i, sum := range map[int]*int64{2: &read, 6: &written} {
			sectors, err := strconv.ParseInt(f[i], 10, 64)
			if err != nil {
				return 0, 0, fmt.Errorf("cannot parse %s: %w", file, err)
			}
			*sum += sectors * sectorBytes
		}
	}
	return read, written, nil
}
