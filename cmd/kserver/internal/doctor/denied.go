package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// Denied explains why this process may not write to path, or to the nearest directory above it that exists. It gives numbers,
// because a container has neither user names nor a shell in which to look them up.
func Denied(path string) (facts, remedy string) {
	info, err := os.Stat(path)
	for err != nil && path != filepath.Dir(path) {
		path = filepath.Dir(path)
		info, err = os.Stat(path)
	}
	self := fmt.Sprintf("%d:%d", os.Getuid(), os.Getgid())
	facts = "kserver runs as user " + self
	if err == nil {
		owner := info.Sys().(*syscall.Stat_t)
		facts += fmt.Sprintf(", and %s belongs to %d:%d with mode %04o", path, owner.Uid, owner.Gid, info.Mode().Perm())
	}
	return facts, "run chown -R " + self + " on the data directory (for a container, on the host; in Kubernetes, set fsGroup), " +
		"or run kserver as its owner"
}

func notWritable(check, path string) Finding {
	facts, remedy := Denied(path)
	return Finding{Problem, check, "this user may not write to " + path + ": " + facts, "if the broker runs as this user, " + remedy}
}
