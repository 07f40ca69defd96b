package vfs

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// A descriptor lets an event loop write the file asynchronously. tmpfs stands for all file systems of which nothing is known.
func TestDurableFileHasADescriptorOnlyOnKnownFileSystems(t *testing.T) {
	for _, parent := range []string{t.TempDir(), "/dev/shm"} {
		dir, err := os.MkdirTemp(parent, "durable")
		if err != nil {
			t.Skip(err)
		}
		defer os.RemoveAll(dir)
		var stat unix.Statfs_t
		check(t, unix.Statfs(dir, &stat))
		f, err := OS.CreateDurable(filepath.Join(dir, "file"))
		check(t, err)
		defer f.Close()
		_, err = f.WriteAt(BlockBuffer(BlockBytes), 0)
		check(t, err)
		_, syncsItself := f.(syncedFile)
		known := stat.Type == unix.EXT4_SUPER_MAGIC || stat.Type == unix.XFS_SUPER_MAGIC
		if (f.Fd() >= 0) != known || syncsItself == known {
			t.Errorf("on the file system %#x, the file is a %T with the descriptor %d", stat.Type, f, f.Fd())
		}
	}
}
