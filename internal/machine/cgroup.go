package machine

import (
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
)

// cgroup is the directory of a control group. It need not exist.
type cgroup struct {
	dir     string
	unified bool // version 2
}

// read returns the text of one of the group's files, or "" if it has none.
func (g cgroup) read(file string) string {
	text, _ := os.ReadFile(filepath.Join(g.dir, file))
	return strings.TrimSpace(string(text))
}

// cgroups yields the process's groups that may have a controller, each followed by its ancestors. root is where the file systems are
// mounted. With version 1, a container sees its own group at the root of the mount, but its path on the host.
func cgroups(root, controller string) iter.Seq[cgroup] {
	return func(yield func(cgroup) bool) {
		_, self, err := readSelf(root)
		if err != nil {
			return
		}
		groups, _ := self.Cgroups() // without the file there is no limit
		for _, group := range groups {
			mount, unified := filepath.Join(root, "sys/fs/cgroup"), len(group.Controllers) == 0
			if !unified {
				if !slices.Contains(group.Controllers, controller) {
					continue
				}
				mount = filepath.Join(mount, controller) // a link, if several controllers share a mount
			}
			for dir := filepath.Clean("/" + group.Path); ; dir = filepath.Dir(dir) {
				if !yield(cgroup{filepath.Join(mount, dir), unified}) {
					return
				}
				if dir == "/" {
					break
				}
			}
		}
	}
}

// readSelf finds this process in the /proc below root.
func readSelf(root string) (procfs.FS, procfs.Proc, error) {
	proc, err := procfs.NewFS(filepath.Join(root, "proc"))
	if err != nil {
		return proc, procfs.Proc{}, err
	}
	self, err := proc.Self()
	return proc, self, err
}
