package comparison

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Settle syncs the file system that holds the system's data, or all file systems if the directory is unknown.
func Settle(s *System) error {
	if s.Dir == "" {
		unix.Sync()
		return nil
	}
	d, err := os.Open(s.Dir)
	if err != nil {
		return err
	}
	return errors.Join(os.NewSyscallError("syncfs "+s.Dir, unix.Syncfs(int(d.Fd()))), d.Close())
}

// removalTimeout limits the wait for a broker to remove the files of a deleted topic. Brokers take a
// minute by default (log.segment.delete.delay.ms), which is not worth waiting for.
const removalTimeout, removalPoll = 5 * time.Second, 20 * time.Millisecond

// AwaitRemoval waits until no file or directory under dir is named after the topic, or for removalTimeout.
func AwaitRemoval(dir, topic string) {
	for end := time.Now().Add(removalTimeout); holdsTopic(dir, topic) && time.Now().Before(end); {
		time.Sleep(removalPoll)
	}
}

// holdsTopic reports whether a partition of the topic is under dir. It skips what it cannot read.
func holdsTopic(dir, topic string) (found bool) {
	_ = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if found = err == nil && strings.HasPrefix(e.Name(), topic+"-"); found {
			return fs.SkipAll
		}
		return nil
	})
	return found
}

// Evict drops the files under dir from the page cache, except dirty and mapped pages. It ignores files that are deleted meanwhile.
func Evict(dir string) error {
	return filepath.WalkDir(dir, func(name string, e fs.DirEntry, err error) error {
		var f *os.File
		if err == nil && e.Type().IsRegular() {
			f, err = os.Open(name)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		} else if f == nil {
			return err
		}
		return errors.Join(os.NewSyscallError("fadvise "+name, unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)), f.Close())
	})
}

// FileSystem describes the type and size of dir's file system, or returns "" if they are unknown.
func FileSystem(dir string) string {
	var s unix.Statfs_t
	if unix.Statfs(dir, &s) != nil {
		return ""
	}
	kinds := map[int64]string{
		unix.EXT4_SUPER_MAGIC: "ext4", unix.XFS_SUPER_MAGIC: "xfs", unix.BTRFS_SUPER_MAGIC: "btrfs", unix.TMPFS_MAGIC: "tmpfs",
		unix.OVERLAYFS_SUPER_MAGIC: "overlayfs",
	}
	kind, ok := kinds[s.Type]
	if !ok {
		kind = fmt.Sprintf("type %#x", s.Type)
	}
	return fmt.Sprintf("%s, %d GiB, %d GiB free", kind, uint64(s.Blocks)*uint64(s.Bsize)>>30, s.Bavail*uint64(s.Bsize)>>30)
}
