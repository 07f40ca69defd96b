package index

import (
	"errors"
	"fmt"
	"io"
	"sort"
	"sync"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
)

// BlockEntries is how many entries are read and cached at a time. They cover 2 MiB of log, enough
// to find the end of a 1 MiB fetch. tailEntries is how many entries are buffered before a write;
// it is small because every active log has such a buffer.
const (
	BlockEntries = 512
	tailEntries  = 64
)

// ErrDamaged means that an index contradicts itself or its log, and must be rebuilt.
var ErrDamaged = errors.New("index file is damaged")

// Owner opens the files of a segment's indexes and decides when to close them.
type Owner interface {
	// OpenIndex returns the open file of an index. With create, it creates a missing file.
	OpenIndex(kind Kind, create bool) (vfs.File, error)
	// OpenedIndex returns the file of an index, or nil if it is closed. It does not wait for the disk.
	OpenedIndex(kind Kind) vfs.File
}

// File is a sorted file of fixed-size entries. The part on disk changes only by truncation; new
// entries are buffered in memory and written in groups. Only the holder of the log's append lock
// appends, and lookups may run concurrently. Methods that may access the file require the segment to
// be pinned.
type File[E any] struct {
	codec *Codec[E]
	owner Owner

	mu        sync.Mutex // may be held during I/O, so callers that must not wait only try it
	persisted int        // entries in the file
	tail      []byte     // the following entries, encoded but not written yet
	last      E          // newest entry, if count > 0
	block     *block     // the block cached by the last lookup, or nil
}

// block is an immutable copy of one or more index entries, starting at entry number first.
type block struct {
	first   int
	entries []byte
}

// Init prepares an empty index. Call it before any other method.
func (x *File[E]) Init(codec *Codec[E], owner Owner) { x.codec, x.owner = codec, owner }

func (x *File[E]) open(create bool) (vfs.File, error) { return x.owner.OpenIndex(x.codec.kind, create) }

// entriesIn returns how many entries b holds. entry decodes the i-th entry of b.
func (x *File[E]) entriesIn(b []byte) int { return len(b) / x.codec.Size }

func (x *File[E]) entry(b []byte, i int) (e E) { return x.codec.Decode(b[i*x.codec.Size:]) }

// Count returns the number of entries, including buffered ones.
func (x *File[E]) Count() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.countLocked()
}

func (x *File[E]) countLocked() int { return x.persisted + x.entriesIn(x.tail) }

// LastEntry returns the newest entry; ok is false when there is none.
func (x *File[E]) LastEntry() (e E, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.last, x.countLocked() > 0
}

// Append adds e if it is in order, and writes the buffered entries once there are enough. A full disk
// or a shortage is not an error: the entries stay in memory and are written later.
func (x *File[E]) Append(e E) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.countLocked() > 0 && !x.codec.Follows(x.last, e) {
		return nil
	}
	x.tail = x.codec.append(x.tail, e)
	x.last = e
	if x.entriesIn(x.tail)%tailEntries != 0 {
		return nil
	}
	if err := x.flushLocked(); err != nil && !vfs.IsExhausted(err) {
		return err
	}
	return nil
}

// EndIsCached reports whether the next n calls of Append only change memory, or write to cached pages of an open file.
func (x *File[E]) EndIsCached(n int) bool {
	if !x.mu.TryLock() {
		return false
	}
	defer x.mu.Unlock()
	if x.entriesIn(x.tail)%tailEntries+n < tailEntries {
		return true
	}
	f := x.owner.OpenedIndex(x.codec.kind)
	return f != nil && ondisk.EndIsCached(f, int64(x.persisted)*int64(x.codec.Size))
}

// Flush writes the buffered entries and frees the buffer. It creates the file even if there are no
// entries.
func (x *File[E]) Flush() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.flushLocked(); err != nil {
		return err
	}
	x.tail = nil
	return nil
}

func (x *File[E]) flushLocked() error {
	f, err := x.open(true)
	if err != nil || len(x.tail) == 0 {
		return err
	}
	if _, err := f.WriteAt(x.tail, int64(x.persisted)*int64(x.codec.Size)); err != nil {
		return err
	}
	x.persisted += x.entriesIn(x.tail)
	x.tail = x.tail[:0]
	return nil
}

// Flushed reports whether every entry is in the file.
func (x *File[E]) Flushed() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.tail) == 0
}

// Load opens the index on disk. With all set it checks the order of all entries; otherwise it reads
// only the last entry. ErrDamaged (or fs.ErrNotExist) tells the caller to rebuild.
func (x *File[E]) Load(all bool) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.reset(0)
	f, err := x.open(false)
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err != nil {
		return err
	}
	if size%int64(x.codec.Size) != 0 {
		return fmt.Errorf("%w: its size of %d bytes is not a multiple of %d", ErrDamaged, size, x.codec.Size)
	}
	n := int(size / int64(x.codec.Size))
	if n == 0 {
		return nil
	}
	if all {
		if err := x.checkOrder(f, n); err != nil {
			return err
		}
	}
	entries, err := x.ReadEntries(f, n-1, 1, place.OnWorker)
	if err != nil {
		return err
	}
	x.persisted, x.last = n, entries[0]
	return nil
}

func (x *File[E]) checkOrder(f vfs.File, n int) error {
	var prev E
	for i := 0; i < n; {
		entries, err := x.ReadEntries(f, i, min(BlockEntries, n-i), place.OnWorker)
		if err != nil {
			return err
		}
		for j, e := range entries {
			if i+j > 0 && !x.codec.Follows(prev, e) {
				return fmt.Errorf("%w: entry %d is out of order", ErrDamaged, i+j)
			}
			prev = e
		}
		i += len(entries)
	}
	return nil
}

// reset drops the in-memory state and keeps the first n entries of the file. The caller holds mu.
func (x *File[E]) reset(n int) {
	var zero E
	x.persisted, x.tail, x.last, x.block = n, nil, zero, nil
}

// Clear drops all entries from memory; it does not change the file.
func (x *File[E]) Clear() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.reset(0)
}

// Truncate drops every entry for which keep is false; keep must be true for a prefix of the entries
// and false for the rest.
func (x *File[E]) Truncate(keep func(E) bool) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	n := sort.Search(x.entriesIn(x.tail), func(i int) bool { return !keep(x.entry(x.tail, i)) })
	if n > 0 || x.persisted == 0 {
		x.tail = x.tail[:n*x.codec.Size]
		if n > 0 {
			x.last = x.entry(x.tail, n-1)
		}
		return nil
	}
	x.tail = nil
	f, err := x.open(false)
	if err != nil {
		return err
	}
	at, last, found, err := x.searchFile(f, x.persisted, keep, place.OnWorker)
	if err != nil {
		return err
	}
	left := 0
	if found {
		left = at + 1
	}
	if left == x.persisted {
		x.last = last
		return nil
	}
	x.reset(left)
	x.last = last
	return f.Truncate(int64(left) * int64(x.codec.Size))
}

// ReadEntries reads n entries of the file from entry first on.
func (x *File[E]) ReadEntries(f vfs.File, first, n int, here place.Place) ([]E, error) {
	b, err := x.read(f, first, n, here)
	if err != nil {
		return nil, err
	}
	entries := make([]E, n)
	for i := range entries {
		entries[i] = x.entry(b, i)
	}
	return entries, nil
}

// read is ReadEntries without decoding.
func (x *File[E]) read(f vfs.File, first, n int, here place.Place) ([]byte, error) {
	b := make([]byte, n*x.codec.Size)
	if err := ondisk.ReadFull(f, b, int64(first)*int64(x.codec.Size), here); err != nil {
		if err == io.ErrUnexpectedEOF {
			err = fmt.Errorf("%w: file ends before its last entry", ErrDamaged)
		}
		return nil, err
	}
	return b, nil
}

// Find returns the last entry for which before is true; before must be true for a prefix of the
// entries and false for the rest. found is false when there is no such entry. On a loop, it returns
// ErrWouldBlock instead of waiting for the disk.
func (x *File[E]) Find(before func(E) bool, here place.Place) (e E, found bool, err error) {
	if here.MayWait() {
		x.mu.Lock()
	} else if !x.mu.TryLock() {
		return e, false, place.ErrWouldBlock
	}
	if e, found = x.lastTrue(x.tail, before); found {
		x.mu.Unlock()
		return e, true, nil
	}
	n := x.persisted
	if n == 0 {
		x.mu.Unlock()
		return e, false, nil
	}
	if b := x.block; b != nil && (b.first+x.entriesIn(b.entries) == n || !before(x.entry(b.entries, x.entriesIn(b.entries)-1))) {
		if e, found = x.lastTrue(b.entries, before); found {
			x.mu.Unlock()
			return e, true, nil
		}
	}
	x.mu.Unlock()

	if !here.MayWait() && x.owner.OpenedIndex(x.codec.kind) == nil {
		return e, false, place.ErrWouldBlock
	}
	f, err := x.open(false)
	if err != nil {
		return e, false, err
	}
	_, e, found, err = x.searchFile(f, n, before, here)
	return e, found, err
}

// Trim drops the cached block and shrinks the buffer to the unwritten entries.
func (x *File[E]) Trim() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.tail, x.block = append([]byte(nil), x.tail...), nil
}

// DropCache drops the cached block, unless the index is locked. The segment's mu may be held.
func (x *File[E]) DropCache() {
	if x.mu.TryLock() {
		x.block = nil
		x.mu.Unlock()
	}
}

// lastTrue is the last entry of b for which before is true, if there is one.
func (x *File[E]) lastTrue(b []byte, before func(E) bool) (e E, found bool) {
	n := sort.Search(x.entriesIn(b), func(i int) bool { return !before(x.entry(b, i)) })
	if n == 0 {
		return e, false
	}
	return x.entry(b, n-1), true
}

// searchFile finds the last of the file's first n entries for which before is true, and its number.
func (x *File[E]) searchFile(f vfs.File, n int, before func(E) bool, here place.Place) (int, E, bool, error) {
	var zero E
	var failed error
	blocks := (n + BlockEntries - 1) / BlockEntries
	// The first block whose first entry is past the target; the target is in the block before it.
	b := sort.Search(blocks, func(i int) bool {
		if failed != nil {
			return true
		}
		first, err := x.read(f, i*BlockEntries, 1, here)
		if err != nil {
			failed = err
			return true
		}
		return !before(x.entry(first, 0))
	})
	if failed != nil || b == 0 {
		return 0, zero, false, failed
	}
	first := (b - 1) * BlockEntries
	entries, err := x.read(f, first, min(BlockEntries, n-first), here)
	if err != nil {
		return 0, zero, false, err
	}
	i := sort.Search(x.entriesIn(entries), func(i int) bool { return !before(x.entry(entries, i)) }) - 1
	if i < 0 { // the file changed concurrently, or is not sorted
		return 0, zero, false, ErrDamaged
	}
	if x.mu.TryLock() { // cache the block for the next lookup; best effort
		if x.persisted >= first+x.entriesIn(entries) {
			x.block = &block{first, entries}
		}
		x.mu.Unlock()
	}
	return first + i, x.entry(entries, i), true, nil
}

// FindCached is like Find, but searches only the entries that are in memory. It finds nothing while the
// index is locked.
func (x *File[E]) FindCached(before func(E) bool) (e E, found bool) {
	if !x.mu.TryLock() {
		return e, false
	}
	defer x.mu.Unlock()
	if e, found = x.lastTrue(x.tail, before); !found && x.block != nil {
		e, found = x.lastTrue(x.block.entries, before)
	}
	return e, found
}
