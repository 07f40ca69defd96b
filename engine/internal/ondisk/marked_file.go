package ondisk

import (
	"kserver/engine/vfs"
	"kserver/pagecache"
)

// MarkedFile is a file of batches that keeps its marks true: it tells them of each read, which may load pages from the disk.
// Code that appends to it, or reads from its descriptor, must call BeforeRead.
type MarkedFile struct {
	vfs.File
	Marks *pagecache.Marks
	// Fresh, if not nil, reports whether the bytes from a position on were written a moment ago. Without cachestat(2), those
	// are not worth a probe.
	Fresh func(off int64) bool
}

// MarksOf returns the marks of a file, or nil.
func MarksOf(f vfs.File) *pagecache.Marks {
	if marked, ok := f.(*MarkedFile); ok {
		return marked.Marks
	}
	return nil
}

// BeforeRead is pagecache.Marks.BeforeRead, if f has marks.
func BeforeRead(f vfs.File, off int64, n int) {
	marked, ok := f.(*MarkedFile)
	if !ok {
		return
	}
	if pagecache.HasCachestat() || marked.Fresh == nil || !marked.Fresh(off) {
		marked.Marks.BeforeRead(f.Fd(), off, int64(n))
	}
}

// ReadAt implements vfs.File.
func (f *MarkedFile) ReadAt(p []byte, off int64) (int, error) {
	BeforeRead(f, off, len(p))
	return f.File.ReadAt(p, off)
}

// Truncate implements vfs.File.
func (f *MarkedFile) Truncate(size int64) error {
	defer f.Marks.Clear()
	return f.File.Truncate(size)
}

// Close closes the file and its marks.
func (f *MarkedFile) Close() error {
	f.Marks.Close()
	return f.File.Close()
}
