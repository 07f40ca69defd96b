package ondisk

import (
	"errors"
	"hash/crc32"
	"io"

	"kserver/engine/internal/place"
	"kserver/engine/vfs"
	"kserver/pagecache"
)

// ReadFull fills p from position off. It returns io.ErrUnexpectedEOF if the file ends first. On a
// loop, it returns place.ErrWouldBlock if the bytes are not in the page cache.
func ReadFull(f vfs.File, p []byte, off int64, here place.Place) error {
	if fd := f.Fd(); !here.MayWait() && fd >= 0 {
		BeforeRead(f, off, len(p))
		n, ok, err := pagecache.ReadNoWait(fd, p, off)
		switch {
		case err != nil && !errors.Is(err, pagecache.ErrUnsupported):
			return err
		case !ok:
			return place.ErrWouldBlock
		case n < len(p):
			return io.ErrUnexpectedEOF
		default:
			return nil
		}
	}
	n, err := f.ReadAt(p, off)
	if n == len(p) {
		return nil
	}
	if err == io.EOF || err == nil {
		return io.ErrUnexpectedEOF
	}
	return err
}

// EndIsCached reports whether a write at the end of f, which has size bytes, finds the last page cached.
// Otherwise the kernel first reads that page from the disk.
func EndIsCached(f vfs.File, size int64) bool {
	if size == 0 || f.Fd() < 0 {
		return true
	}
	cached, err := pagecache.Resident(f.Fd(), size-1, 1) // false after an error
	if !cached && err == nil {                           // the probe may have begun to load the page
		MarksOf(f).Clear()
	}
	return cached
}

// AllZero reports whether b contains only zero bytes.
func AllZero(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}

// Castagnoli is the table for CRC-32C, the checksum of all files.
var Castagnoli = crc32.MakeTable(crc32.Castagnoli)
