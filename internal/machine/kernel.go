package machine

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// KernelVersion is a version of Linux.
type KernelVersion struct{ Major, Minor int }

// OldestKernel is the oldest supported version. Earlier ones may not report a failed write to a
// descriptor that is opened after the failure.
var OldestKernel = KernelVersion{4, 18}

// Kernel returns the version of the running kernel, or 0.0 if it is not known.
func Kernel() (v KernelVersion) {
	var name unix.Utsname
	if unix.Uname(&name) == nil {
		_, _ = fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &v.Major, &v.Minor)
	}
	return v
}

// AtLeast reports whether v is the given version or a later one.
func (v KernelVersion) AtLeast(major, minor int) bool {
	return v.Major > major || v.Major == major && v.Minor >= minor
}

// Supported reports whether v is OldestKernel or later.
func (v KernelVersion) Supported() bool { return v.AtLeast(OldestKernel.Major, OldestKernel.Minor) }

func (v KernelVersion) String() string { return fmt.Sprintf("Linux %d.%d", v.Major, v.Minor) }
