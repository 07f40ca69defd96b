package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"golang.org/x/sys/unix"

	"kserver/cluster/configs"
	"kserver/engine"
)

// logDir checks one directory of log.dirs, or the place where it would be created.
func logDir(b *configs.Broker, dir string) []Finding {
	path, err := filepath.Abs(dir)
	if err != nil {
		return []Finding{{Problem, "directory " + dir, err.Error(), "give the full path in log.dirs"}}
	}
	check, state, at := "directory "+path, "there", existing(path)
	if at != path {
		state = "will be created"
	}
	info, err := os.Stat(at)
	switch {
	case err != nil:
		return []Finding{{Problem, check, err.Error(), "repair the disk, or remove the directory from log.dirs"}}
	case !info.IsDir():
		return []Finding{{Problem, check, at + " is not a directory", "choose another one in log.dirs"}}
	case unix.Access(at, unix.W_OK|unix.X_OK) != nil:
		return []Finding{notWritable(check, at)}
	}
	return []Finding{ok(check, state), space(b, path, at), fileSystem(path, at)}
}

func diskSpace(dir string) (free, total int64, err error) {
	var s unix.Statfs_t
	err = unix.Statfs(dir, &s)
	return int64(s.Bavail) * int64(s.Bsize), int64(s.Blocks) * int64(s.Bsize), err
}

func space(b *configs.Broker, path, at string) Finding {
	free, total, err := diskSpace(at)
	if err != nil {
		return Finding{Warning, "free space", at + ": " + err.Error(), ""}
	}
	return judgeSpace(path, free, total, (&engine.Config{DiskReserveBytes: b.Storage.ReserveBytes}).Reserve(total))
}

func judgeSpace(path string, free, total, reserve int64) Finding {
	f := ok("free space", fmt.Sprintf("%s: %s of %s", path, humanize.IBytes(uint64(free)), humanize.IBytes(uint64(total))))
	switch {
	case free < reserve:
		f.Level, f.Advice = Problem, fmt.Sprintf("writes are rejected below %s (log.dir.reserve.bytes): free disk space, or lower the retention of topics", humanize.IBytes(uint64(reserve)))
	case free < total/10:
		f.Level, f.Advice = Warning, "free disk space soon, or lower the retention of topics"
	}
	return f
}

func fileSystem(path, at string) Finding {
	table, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return Finding{Warning, "file system", err.Error(), ""}
	}
	if at, err = filepath.EvalSymlinks(at); err != nil {
		return Finding{Warning, "file system", err.Error(), ""}
	}
	return judgeFileSystem(path, mountOf(string(table), at))
}

// mount is a line of /proc/self/mountinfo; see proc(5).
type mount struct {
	point, kind string
	options     []string // of the mount and of the file system
}

// mountOf finds the mount that contains path: the last one with the longest matching mount point.
func mountOf(table, path string) (found mount) {
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(table) {
		before, after, _ := strings.Cut(line, " - ")
		left, right := strings.Fields(before), strings.Fields(after)
		if len(left) < 6 || len(right) < 3 {
			continue
		}
		point := unescape.Replace(left[4])
		if path != point && !strings.HasPrefix(path, strings.TrimSuffix(point, "/")+"/") || len(point) < len(found.point) {
			continue
		}
		found = mount{point, right[0], append(strings.Split(left[5], ","), strings.Split(right[2], ",")...)}
	}
	return found
}

func judgeFileSystem(path string, m mount) Finding {
	f := ok("file system", fmt.Sprintf("%s: %s, mounted at %s", path, m.kind, m.point))
	unsafe := slices.ContainsFunc(m.options, func(o string) bool { return o == "nobarrier" || o == "barrier=0" })
	switch {
	case slices.Contains(m.options, "ro"):
		f.Level, f.Advice = Problem, "it is read-only: check dmesg for disk errors, and remount it"
	case unsafe:
		f.Level, f.Advice = Warning, "mount it without nobarrier: a power failure loses acknowledged records"
	case m.kind == "tmpfs" || m.kind == "ramfs":
		f.Level, f.Advice = Warning, "it is an in-memory file system: a reboot loses all records"
	case m.kind == "overlay":
		f.Level, f.Advice = Warning, "it is the container's writable layer: removing the container loses all records; mount a volume there"
	case !slices.Contains([]string{"ext4", "xfs", "btrfs", "zfs", "f2fs", "ext3"}, m.kind):
		f.Level, f.Advice = Warning, "fsync may not reach the disk on this file system: use ext4 or XFS on a local disk"
	}
	return f
}
