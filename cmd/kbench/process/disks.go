package process

import (
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"

	"kserver/internal/machine"
)

// Disks are the block devices that hold a process's open files.
//
// The process's own counter (write_bytes in /proc/PID/io) is not usable: the kernel counts whole
// large folios, which can be many times the bytes that reach the device.
type Disks []machine.Disk

// DisksOf finds the devices of pid and its descendants. It finds none if the files are in memory,
// on a network or spread over several devices, or if this user may not see them.
func DisksOf(pid int) Disks {
	var d Disks
	seen := make(map[uint64]bool)
	members, _ := tree(pid)
	for _, member := range members {
		files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", member)) // its only error is a bad pattern
		for _, file := range files {
			var st unix.Stat_t
			if unix.Stat(file, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFREG || seen[st.Dev] {
				continue // closed meanwhile, or not a file on a disk
			}
			seen[st.Dev] = true
			disk := machine.DiskOf(file)
			if _, err := disk.Traffic(); err == nil {
				d = append(d, disk)
			}
		}
	}
	return d
}

// Transferred returns the bytes that the devices have read and written since boot, for all processes.
func (d Disks) Transferred() (read, written int64, err error) {
	for _, disk := range d {
		t, err := disk.Traffic()
		if err != nil {
			return 0, 0, err
		}
		read, written = read+t.Read, written+t.Written
	}
	return read, written, nil
}
