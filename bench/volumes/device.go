package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// profile holds the limits of a volume. Reads and writes share them. A rate of 0 is unlimited.
type profile struct {
	Latency   time.Duration // added to every operation
	IOPS, MiB float64       // per second
}

const (
	// largestOperation is the most that a cloud volume transfers in one operation.
	largestOperation = 256 << 10
	// savedTime is the time for which a volume saves the capacity that it does not use.
	savedTime = 100 * time.Millisecond
)

// budget is a token bucket that can go into debt.
type budget struct {
	balance float64
	updated time.Time
}

// take spends an amount, and returns the time until the debt is paid off.
func (b *budget) take(now time.Time, amount, perSecond float64) time.Duration {
	if perSecond == 0 {
		return 0
	}
	b.balance = min(b.balance+now.Sub(b.updated).Seconds()*perSecond, savedTime.Seconds()*perSecond) - amount
	b.updated = now
	return time.Duration(max(0, -b.balance) / perSecond * float64(time.Second))
}

// device is a FUSE file that behaves like a cloud volume. A completed write is durable, so there is no fsync.
type device struct {
	fs.Inode
	memory *os.File
	size   int64

	mu                sync.Mutex
	profile           profile
	operations, bytes budget
}

func (d *device) setProfile(p profile) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.profile = p
}

// completion returns when an operation that starts now is complete.
func (d *device) completion(now time.Time, size int) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	queued := max(d.operations.take(now, 1, d.profile.IOPS), d.bytes.take(now, float64(size), d.profile.MiB*(1<<20)))
	return now.Add(queued + d.profile.Latency)
}

// transfer runs an operation on the memory, and returns when the volume would have completed it.
func (d *device) transfer(operation func([]byte, int64) (int, error), data []byte, offset int64) (int, syscall.Errno) {
	done := d.completion(time.Now(), len(data))
	n, err := operation(data, offset)
	for wait := time.Until(done); wait > 0; wait = time.Until(done) {
		_ = unix.Nanosleep(new(unix.NsecToTimespec(int64(wait))), nil) // time.Sleep is too coarse; the loop handles EINTR
	}
	if err != nil {
		return n, syscall.EIO
	}
	return n, fs.OK
}

func (d *device) Read(_ context.Context, _ fs.FileHandle, into []byte, offset int64) (fuse.ReadResult, syscall.Errno) {
	n, errno := d.transfer(d.memory.ReadAt, into, offset)
	return fuse.ReadResultData(into[:n]), errno
}

func (d *device) Write(_ context.Context, _ fs.FileHandle, data []byte, offset int64) (uint32, syscall.Errno) {
	n, errno := d.transfer(d.memory.WriteAt, data, offset)
	return uint32(n), errno
}

func (d *device) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return fs.OK }

// Open turns off the page cache and the file's write lock, so that operations overlap.
func (d *device) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO | fuse.FOPEN_PARALLEL_DIRECT_WRITES, fs.OK
}

func (d *device) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Attr = fuse.Attr{Mode: syscall.S_IFREG | 0o600, Size: uint64(d.size)}
	return fs.OK
}

// serve mounts a FUSE file system on dir, and returns the path of the device in it.
func (d *device) serve(dir string) (path string, err error) {
	root := new(fs.Inode)
	_, err = fs.Mount(dir, root, &fs.Options{MountOptions: fuse.MountOptions{
		DirectMountStrict: true, DisableXAttrs: true, MaxWrite: 1 << 20, MaxBackground: 64, ExtraCapabilities: fuse.CAP_ASYNC_DIO,
	}})
	if err != nil {
		return "", fmt.Errorf("mount FUSE, which needs root and /dev/fuse: %w", err)
	}
	const name = "device"
	root.AddChild(name, root.NewPersistentInode(context.Background(), d, fs.StableAttr{Mode: syscall.S_IFREG}), false)
	return filepath.Join(dir, name), nil
}
