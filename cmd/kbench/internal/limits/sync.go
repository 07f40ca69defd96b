package limits

import (
	"os"

	"golang.org/x/sys/unix"
)

// WriteSync writes p at off and makes it durable with fdatasync(2).
func WriteSync(f *os.File, p []byte, off int64) error {
	if _, err := f.WriteAt(p, off); err != nil {
		return err
	}
	for {
		if err := unix.Fdatasync(int(f.Fd())); err != unix.EINTR {
			return os.NewSyscallError("fdatasync "+f.Name(), err)
		}
	}
}
