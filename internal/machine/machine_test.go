package machine

import (
	"errors"
	"math"
	"os"
	"testing"
)

// newRoot returns a directory in place of /, whose proc/self is a link as in Linux.
func newRoot(t *testing.T) string {
	root := t.TempDir()
	if err := errors.Join(os.MkdirAll(root+"/proc/1", 0o700), os.Symlink("1", root+"/proc/self")); err != nil {
		t.Fatal(err)
	}
	return root
}

func TestMemory(t *testing.T) {
	if bytes, _ := Memory(); bytes < 1<<20 || bytes == math.MaxInt64 {
		t.Fatalf("the machine has %d bytes", bytes)
	}
	root := newRoot(t)
	write := func(name, text string) { writeFile(t, root, name, text) }
	write("proc/self/cgroup", "0::/a/b\n")
	write("sys/fs/cgroup/a/b/memory.max", "max\n")
	if got := cgroupLimit(root); got != math.MaxInt64 {
		t.Errorf("without a limit: %d", got)
	}
	write("sys/fs/cgroup/a/memory.max", "65536\n")
	if got := cgroupLimit(root); got != 65536 {
		t.Errorf("%d, want the limit of the group above", got)
	}
	// With version 1, a container sees its own group at the root of the mount, but its path on the host.
	write("proc/self/cgroup", "5:pids:/pods/c\n4:memory:/pods/c\n0::/\n")
	write("sys/fs/cgroup/memory/memory.limit_in_bytes", "131072\n")
	if got := cgroupLimit(root); got != 131072 {
		t.Errorf("%d, want the limit of the version 1 group", got)
	}
}
