package vfs

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"sort"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Mem is an in-memory file system that loses as much in a crash as POSIX allows. Crash returns its
// state after a power loss: unsynced writes may be missing, torn or reordered, unsynced directory
// changes may be lost, and files may be longer than their data.
//
// All methods are safe for concurrent use. Files have no descriptor (Fd is -1).
type Mem struct {
	mu     sync.Mutex
	root   *memDir
	locks  map[string]bool
	space  memSpace             // of all files that are not in a mount
	mounts map[string]*memSpace // by the name of a directory in the root
	now    func() time.Time
}

// memSpace counts the bytes of file data on one volume.
type memSpace struct {
	capacity int64 // 0 without limit
	used     int64
}

var _ FS = (*Mem)(nil)

// NewMem returns an empty file system.
func NewMem() *Mem {
	return &Mem{root: newMemDir(), locks: map[string]bool{}, mounts: map[string]*memSpace{}, now: time.Now}
}

// SetCapacity limits the bytes all files together may hold; writes beyond it fail with ENOSPC, after writing
// what fits. 0 is no limit.
func (m *Mem) SetCapacity(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.space.capacity = n
}

// Mount makes a directory in the root a volume with its own capacity, which SetCapacity does not cover. The first
// call must come before the directory has files; later calls change the capacity.
func (m *Mem) Mount(dir string, capacity int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	name := splitPath(dir)[0]
	if m.mounts[name] == nil {
		m.mounts[name] = &memSpace{}
	}
	m.mounts[name].capacity = capacity
}

// spaceOf returns the volume of a path.
func (m *Mem) spaceOf(path string) *memSpace {
	if len(m.mounts) > 0 {
		if parts := splitPath(path); len(parts) > 0 && m.mounts[parts[0]] != nil {
			return m.mounts[parts[0]]
		}
	}
	return &m.space
}

// SetClock replaces the source of modification times.
func (m *Mem) SetClock(now func() time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now = now
}

// memNode is a *memFile or a *memDir.
type memNode any

// memDir is a directory: its current entries, its entries at the last sync, and the changes since.
type memDir struct {
	names   map[string]memNode
	durable map[string]memNode
	pending []nameChange
}

// nameChange is one unsynced change of a directory's names; a rename is one change of both its names.
type nameChange struct {
	removed, set string // either may be empty
	node         memNode
}

func newMemDir() *memDir {
	return &memDir{names: map[string]memNode{}, durable: map[string]memNode{}}
}

func (d *memDir) change(c nameChange) {
	c.apply(d.names)
	d.pending = append(d.pending, c)
}

func (c nameChange) apply(names map[string]memNode) {
	if c.removed != "" {
		delete(names, c.removed)
	}
	if c.set != "" {
		names[c.set] = c.node
	}
}

func (d *memDir) sync() {
	for _, c := range d.pending {
		c.apply(d.durable)
	}
	d.pending = nil
}

// memFile is a file: its current contents, its contents at the last sync, and the changes since.
type memFile struct {
	data    memBytes
	durable memBytes
	pending []dataChange
	modTime time.Time
}

// dataChange is one unsynced write, or a truncation if data is nil.
type dataChange struct {
	off  int64
	data []byte
}

func pathErr(op, path string, err error) error { return &fs.PathError{Op: op, Path: path, Err: err} }

func splitPath(path string) []string {
	path = filepath.Clean("/" + path)
	if path == "/" {
		return nil
	}
	return strings.Split(path[1:], "/")
}

// parent finds the directory that holds path, and the last element of path.
func (m *Mem) parent(op, path string) (*memDir, string, error) {
	parts := splitPath(path)
	if len(parts) == 0 {
		return nil, "", pathErr(op, path, fs.ErrInvalid)
	}
	d, err := m.dir(op, path, parts[:len(parts)-1])
	return d, parts[len(parts)-1], err
}

func (m *Mem) dir(op, path string, parts []string) (*memDir, error) {
	d := m.root
	for _, part := range parts {
		switch n := d.names[part].(type) {
		case *memDir:
			d = n
		case nil:
			return nil, pathErr(op, path, fs.ErrNotExist)
		default:
			return nil, pathErr(op, path, syscall.ENOTDIR)
		}
	}
	return d, nil
}

// Create implements FS.
func (m *Mem) Create(path string) (File, error) {
	f, err := m.openFile("create", path, true)
	if err != nil {
		return nil, err
	}
	return f, f.Truncate(0)
}

// CreateDurable implements FS.
func (m *Mem) CreateDurable(path string) (File, error) {
	f, err := m.Create(path)
	if err != nil {
		return nil, err
	}
	return syncedFile{f}, nil
}

// Open implements FS.
func (m *Mem) Open(path string) (File, error) {
	f, err := m.openFile("open", path, false)
	if err != nil {
		return nil, err
	}
	f.readOnly = true
	return f, nil
}

// OpenReadWrite implements FS.
func (m *Mem) OpenReadWrite(path string, create bool) (File, error) {
	f, err := m.openFile("open", path, create)
	if err != nil {
		return nil, err
	}
	return f, nil
}

func (m *Mem) openFile(op, path string, create bool) (*memHandle, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, name, err := m.parent(op, path)
	if err != nil {
		return nil, err
	}
	switch n := d.names[name].(type) {
	case *memFile:
		return &memHandle{m: m, f: n, space: m.spaceOf(path), path: path}, nil
	case *memDir:
		return nil, pathErr(op, path, syscall.EISDIR)
	}
	if !create {
		return nil, pathErr(op, path, fs.ErrNotExist)
	}
	f := &memFile{modTime: m.now()}
	d.change(nameChange{set: name, node: f})
	return &memHandle{m: m, f: f, space: m.spaceOf(path), path: path}, nil
}

// MkdirAll implements FS.
func (m *Mem) MkdirAll(path string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	d := m.root
	for _, part := range splitPath(path) {
		switch n := d.names[part].(type) {
		case *memDir:
			d = n
		case nil:
			child := newMemDir()
			d.change(nameChange{set: part, node: child})
			d = child
		default:
			return pathErr("mkdir", path, syscall.ENOTDIR)
		}
	}
	return nil
}

// Remove implements FS.
func (m *Mem) Remove(path string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, name, err := m.parent("remove", path)
	if err != nil {
		return err
	}
	switch n := d.names[name].(type) {
	case nil:
		return pathErr("remove", path, fs.ErrNotExist)
	case *memDir:
		if len(n.names) > 0 {
			return pathErr("remove", path, syscall.ENOTEMPTY)
		}
	case *memFile:
		m.spaceOf(path).used -= n.data.size
	}
	d.change(nameChange{removed: name})
	return nil
}

// RemoveAll implements FS.
func (m *Mem) RemoveAll(path string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, name, err := m.parent("remove", path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if n, ok := d.names[name]; ok {
		m.spaceOf(path).used -= bytesIn(n)
		d.change(nameChange{removed: name})
	}
	return nil
}

func bytesIn(n memNode) (sum int64) {
	switch n := n.(type) {
	case *memFile:
		return n.data.size
	case *memDir:
		for _, child := range n.names {
			sum += bytesIn(child)
		}
	}
	return sum
}

// Rename implements FS. A rename between directories is a removal and an addition, and a crash may
// lose either one.
func (m *Mem) Rename(oldPath, newPath string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	from, oldName, err := m.parent("rename", oldPath)
	if err != nil {
		return err
	}
	to, newName, err := m.parent("rename", newPath)
	if err != nil {
		return err
	}
	n, ok := from.names[oldName]
	if !ok {
		return pathErr("rename", oldPath, fs.ErrNotExist)
	}
	if m.spaceOf(oldPath) != m.spaceOf(newPath) {
		return pathErr("rename", oldPath, syscall.EXDEV)
	}
	switch target := to.names[newName].(type) {
	case *memDir:
		if len(target.names) > 0 {
			return pathErr("rename", newPath, syscall.ENOTEMPTY)
		}
	case *memFile:
		if target != n {
			m.spaceOf(newPath).used -= target.data.size
		}
	}
	if from == to {
		from.change(nameChange{removed: oldName, set: newName, node: n})
	} else {
		to.change(nameChange{set: newName, node: n})
		from.change(nameChange{removed: oldName})
	}
	return nil
}

// List implements FS.
func (m *Mem) List(path string) ([]Entry, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, err := m.dir("list", path, splitPath(path))
	if err != nil {
		return nil, err
	}
	list := make([]Entry, 0, len(d.names))
	for name, n := range d.names {
		_, isDir := n.(*memDir)
		list = append(list, Entry{name, isDir})
	}
	sort.Slice(list, func(i, j int) bool { return list[i].Name < list[j].Name })
	return list, nil
}

// Stat implements FS.
func (m *Mem) Stat(path string) (FileInfo, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(splitPath(path)) == 0 {
		return FileInfo{Dir: true}, nil
	}
	d, name, err := m.parent("stat", path)
	if err != nil {
		return FileInfo{}, err
	}
	switch n := d.names[name].(type) {
	case *memFile:
		return FileInfo{Size: n.data.size, ModTime: n.modTime}, nil
	case *memDir:
		return FileInfo{Dir: true}, nil
	}
	return FileInfo{}, pathErr("stat", path, fs.ErrNotExist)
}

// SetModTime implements FS.
func (m *Mem) SetModTime(path string, t time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, name, err := m.parent("chtimes", path)
	if err != nil {
		return err
	}
	f, ok := d.names[name].(*memFile)
	if !ok {
		return pathErr("chtimes", path, fs.ErrNotExist)
	}
	f.modTime = t
	return nil
}

// SyncDir implements FS.
func (m *Mem) SyncDir(path string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, err := m.dir("fsync", path, splitPath(path))
	if err != nil {
		return err
	}
	d.sync()
	return nil
}

// SyncAll implements FS.
func (m *Mem) SyncAll(string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	syncTree(m.root)
	return nil
}

func syncTree(n memNode) {
	switch n := n.(type) {
	case *memFile:
		n.sync()
	case *memDir:
		n.sync()
		for _, child := range n.names {
			syncTree(child)
		}
	}
}

func (f *memFile) sync() {
	for _, c := range f.pending {
		if c.data == nil {
			f.durable.resize(c.off)
		} else {
			f.durable.write(c.data, c.off)
		}
	}
	f.pending = nil
}

type memLock struct {
	m    *Mem
	path string
}

func (l *memLock) Close() error {
	l.m.mu.Lock()
	defer l.m.mu.Unlock()
	delete(l.m.locks, l.path)
	return nil
}

// Lock implements FS.
func (m *Mem) Lock(path string) (io.Closer, error) {
	if _, err := m.openFile("lock", path, true); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	path = filepath.Clean(path)
	if m.locks[path] {
		return nil, pathErr("lock", path, ErrLocked)
	}
	m.locks[path] = true
	return &memLock{m, path}, nil
}

// memUnlimited is what FreeBytes reports without a capacity.
const memUnlimited = 1 << 50

// FreeBytes implements FS.
func (m *Mem) FreeBytes(path string) (free, total int64, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.spaceOf(path)
	if s.capacity == 0 {
		return memUnlimited - s.used, memUnlimited, nil
	}
	return max(0, s.capacity-s.used), s.capacity, nil
}

// memHandle is an open memFile.
type memHandle struct {
	m        *Mem
	f        *memFile
	space    *memSpace
	path     string
	readOnly bool
	closed   bool
}

func (h *memHandle) check(op string, write bool) error {
	switch {
	case h.closed:
		return pathErr(op, h.path, fs.ErrClosed)
	case write && h.readOnly:
		return pathErr(op, h.path, syscall.EBADF)
	}
	return nil
}

func (h *memHandle) ReadAt(p []byte, off int64) (int, error) {
	h.m.mu.Lock()
	defer h.m.mu.Unlock()
	if err := h.check("read", false); err != nil {
		return 0, err
	}
	if off >= h.f.data.size {
		return 0, io.EOF
	}
	n := h.f.data.read(p, off)
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (h *memHandle) WriteAt(p []byte, off int64) (int, error) {
	h.m.mu.Lock()
	defer h.m.mu.Unlock()
	if err := h.check("write", true); err != nil {
		return 0, err
	}
	var full error
	if maxSize := h.space.maxSize(h.f.data.size); off+int64(len(p)) > maxSize {
		p = p[:max(0, min(int64(len(p)), maxSize-off))]
		full = pathErr("write", h.path, syscall.ENOSPC)
	}
	if len(p) > 0 {
		h.grow(off + int64(len(p)))
		p = frozen(p)
		h.f.data.write(p, off)
		h.f.pending = append(h.f.pending, dataChange{off, p})
		h.f.modTime = h.m.now()
	}
	return len(p), full
}

// maxSize returns the size to which a file of size bytes may grow.
func (s *memSpace) maxSize(size int64) int64 {
	if s.capacity == 0 {
		return memUnlimited
	}
	return size + max(0, s.capacity-s.used)
}

func (h *memHandle) grow(size int64) {
	if n := size - h.f.data.size; n > 0 {
		h.f.data.resize(size)
		h.space.used += n
	}
}

func (h *memHandle) Truncate(n int64) error {
	h.m.mu.Lock()
	defer h.m.mu.Unlock()
	if err := h.check("truncate", true); err != nil {
		return err
	}
	if n == h.f.data.size {
		return nil
	}
	if n < h.f.data.size {
		h.space.used -= h.f.data.size - n
		h.f.data.resize(n)
	} else {
		h.grow(n)
	}
	h.f.pending = append(h.f.pending, dataChange{off: n})
	h.f.modTime = h.m.now()
	return nil
}

func (h *memHandle) Sync() error {
	h.m.mu.Lock()
	defer h.m.mu.Unlock()
	if err := h.check("sync", false); err != nil {
		return err
	}
	h.f.sync()
	return nil
}

// loseUnsynced simulates a failed sync: reads still see the unsynced writes, but no later sync
// persists them.
func (h *memHandle) loseUnsynced() {
	h.m.mu.Lock()
	defer h.m.mu.Unlock()
	h.f.pending = nil
}

func (h *memHandle) Size() (int64, error) {
	h.m.mu.Lock()
	defer h.m.mu.Unlock()
	return h.f.data.size, h.check("stat", false)
}

func (h *memHandle) Fd() int { return -1 }

func (h *memHandle) Close() error {
	h.m.mu.Lock()
	defer h.m.mu.Unlock()
	if err := h.check("close", false); err != nil {
		return err
	}
	h.closed = true
	return nil
}
