//go:build e2e

package cluster

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"kserver/engine/vfs"
	"kserver/pagecache"
)

// slowDisk is the real file system of a node with one event loop. Once it watches that loop, each call that
// can wait for the device fails the test if the loop makes it. Otherwise the call is slow, and lasts until the
// loop has answered a request, which never happens if the loop waits for a lock of the caller.
type slowDisk struct {
	vfs.FS
	t     *testing.T
	calls sync.Map // of *atomic.Int64, by operation and file name suffix: "truncate .log"

	mu   sync.Mutex
	loop net.Conn // nil while the loop is not watched
}

func (d *slowDisk) watch(c net.Conn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.loop = c
}

func (d *slowDisk) count(call string) *atomic.Int64 {
	n, _ := d.calls.LoadOrStore(call, new(atomic.Int64))
	return n.(*atomic.Int64)
}

func onLoop() bool { return bytes.Contains(debug.Stack(), []byte("netio.(*Loop).run")) }

func (d *slowDisk) wait(op, path string) {
	if onLoop() {
		if d.count("loop "+op+filepath.Ext(path)).Add(1) == 1 {
			d.t.Errorf("an event loop waits for the disk: %s %s\n%s", op, path, debug.Stack())
		}
		return
	}
	d.count(op + " " + filepath.Ext(path)).Add(1)
	time.Sleep(time.Millisecond) // for requests to meet the caller's locks
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.loop == nil {
		return
	}
	if err := ping(d.loop); err != nil {
		d.loop = nil
		stacks := make([]byte, 1<<22)
		all := strings.Split(string(stacks[:runtime.Stack(stacks, true)]), "\n\n")
		loops := ""
		for _, stack := range all {
			if strings.Contains(stack, "netio.(*Loop).run") {
				loops += stack + "\n\n"
			}
		}
		d.t.Errorf("the event loop does not answer during %s %s: %v\n%s", op, path, err, loops)
	}
}

func ping(c net.Conn) error {
	if err := c.SetDeadline(time.Now().Add(15 * time.Second)); err != nil {
		return err
	}
	if _, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0)); err != nil {
		return err
	}
	var size int32
	if err := binary.Read(c, binary.BigEndian, &size); err != nil {
		return err
	}
	_, err := io.CopyN(io.Discard, c, int64(size))
	return err
}

func (d *slowDisk) open(path string, durable bool, open func(string) (vfs.File, error)) (vfs.File, error) {
	d.wait("open", path)
	f, err := open(path)
	if err != nil {
		return nil, err
	}
	return &slowFile{f, d, path, durable}, nil
}

func (d *slowDisk) Create(path string) (vfs.File, error) { return d.open(path, false, d.FS.Create) }
func (d *slowDisk) Open(path string) (vfs.File, error)   { return d.open(path, false, d.FS.Open) }

func (d *slowDisk) CreateDurable(path string) (vfs.File, error) {
	return d.open(path, true, d.FS.CreateDurable)
}

func (d *slowDisk) OpenReadWrite(path string, create bool) (vfs.File, error) {
	return d.open(path, false, func(string) (vfs.File, error) { return d.FS.OpenReadWrite(path, create) })
}

func (d *slowDisk) MkdirAll(path string) error  { d.wait("mkdir", path); return d.FS.MkdirAll(path) }
func (d *slowDisk) Remove(path string) error    { d.wait("remove", path); return d.FS.Remove(path) }
func (d *slowDisk) RemoveAll(path string) error { d.wait("remove", path); return d.FS.RemoveAll(path) }
func (d *slowDisk) Rename(from, to string) error {
	d.wait("rename", from)
	return d.FS.Rename(from, to)
}
func (d *slowDisk) SyncDir(path string) error { d.wait("sync", path); return d.FS.SyncDir(path) }
func (d *slowDisk) SyncAll(path string) error { d.wait("sync", path); return d.FS.SyncAll(path) }

func (d *slowDisk) List(path string) ([]vfs.Entry, error) {
	d.wait("list", path)
	return d.FS.List(path)
}

func (d *slowDisk) Stat(path string) (vfs.FileInfo, error) {
	d.wait("stat", path)
	return d.FS.Stat(path)
}

func (d *slowDisk) SetModTime(path string, t time.Time) error {
	d.wait("touch", path)
	return d.FS.SetModTime(path, t)
}

func (d *slowDisk) FreeBytes(path string) (free, total int64, err error) {
	d.wait("statfs", path)
	return d.FS.FreeBytes(path)
}

func (d *slowDisk) Unshare(f vfs.File, path string, size int64, mayCopy func() error) error {
	d.wait("unshare", path)
	return d.FS.(vfs.Unsharer).Unshare(f, path, size, mayCopy)
}

// slowFile is a file of a slowDisk. Only reads and appends that find their pages cached are quick.
type slowFile struct {
	vfs.File
	d       *slowDisk
	path    string
	durable bool
}

// cached also accepts pages that the kernel has reclaimed by itself, which it may do right after any check.
// Unlike those that the test drops, it remembers them as evicted.
func (f *slowFile) cached(off int64, n int) bool {
	page := int64(os.Getpagesize())
	for range 5 { // cachestat can skip pages when it is preempted
		var pages unix.Cachestat_t
		if n <= 0 || unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{Off: uint64(off), Len: uint64(n)}, &pages, 0) != nil {
			ok, _ := pagecache.Resident(f.Fd(), off, n)
			return ok
		}
		if int64(pages.Cache+pages.Evicted) > (off+int64(n)-1)/page-off/page {
			return true
		}
	}
	return false
}

func (f *slowFile) ReadAt(p []byte, off int64) (int, error) {
	if size, _ := f.Size(); !f.cached(off, int(min(int64(len(p)), size-off))) {
		f.d.wait("read", f.path)
	}
	return f.File.ReadAt(p, off)
}

func (f *slowFile) WriteAt(p []byte, off int64) (int, error) {
	if f.durable || off%vfs.BlockBytes != 0 && !f.cached(off-1, 1) {
		f.d.wait("write", f.path)
	}
	return f.File.WriteAt(p, off)
}

func (f *slowFile) Truncate(n int64) error { f.d.wait("truncate", f.path); return f.File.Truncate(n) }
func (f *slowFile) Sync() error            { f.d.wait("sync", f.path); return f.File.Sync() }
func (f *slowFile) Close() error           { f.d.wait("close", f.path); return f.File.Close() }
