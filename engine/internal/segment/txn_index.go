package segment

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// TransactionIndex is the file of one segment's aborted transactions. It is small and rarely needed,
// so it is neither kept open nor cached. On a full disk, new entries stay in memory until a later
// write succeeds. Most segments have no such file, and reading their index costs no system call.
type TransactionIndex struct {
	segment *Segment

	mu        sync.Mutex
	pending   []index.AbortedTxn // not in the file yet
	sum       index.TxnChecksum  // checksum of the file's known prefix
	unchecked bool               // entries were added after some that sum does not cover, such as those of Kafka
	stored    bool               // the file was found by the load or written since, so it is damage if it is missing
	lost      bool               // the file was missing at an append, and lacks the earlier entries
	outdated  bool               // the file could not be replaced yet, and pending holds all entries
	cleaned   bool               // the file has the temporary name of a compaction
	unsynced  bool               // the file has changed and is not durable
}

// Path returns the file's path. Only the segment's writer may call it without mu.
func (x *TransactionIndex) Path() string {
	path := x.segment.Prefix() + ondisk.TxnIndexSuffix
	if x.cleaned {
		path += ondisk.CleanedSuffix
	}
	return path
}

// Append adds an entry. A full disk is not an error.
func (x *TransactionIndex) Append(t index.AbortedTxn) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.pending = append(x.pending, t)
	if err := x.flushLocked(); err != nil && !vfs.IsExhausted(err) {
		return err
	}
	return nil
}

func (x *TransactionIndex) flushLocked() error {
	fsys := x.segment.pool.fs
	switch {
	case x.outdated:
		return x.rewrite()
	case len(x.pending) == 0:
		return nil
	case x.stored && !x.sum.Known: // no checksum would show that the file is a new one
		_, err := fsys.Stat(x.Path())
		x.lost = x.lost || vfs.IsNotExist(err)
	}
	f, err := fsys.OpenReadWrite(x.Path(), true)
	if err != nil {
		return err
	}
	x.stored = true
	size, err := f.Size()
	if err == nil {
		x.sum.Known = x.sum.Known || size == 0
		b := encodeTxns(x.pending)
		if _, err = f.WriteAt(b, size); err != nil {
			_ = f.Truncate(size) // if a part of the write stays, the retry makes the index invalid, and it is rebuilt
		} else if x.sum.Known && size == x.sum.Bytes {
			x.sum.Add(b)
		} else {
			x.unchecked = true
		}
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	x.pending, x.unsynced = nil, true
	return nil
}

// read returns the file's contents and its entries, or index.ErrDamaged if the file is damaged. mu is held.
func (x *TransactionIndex) read() (b []byte, txns []index.AbortedTxn, err error) {
	switch {
	case x.outdated:
		return nil, nil, nil
	case x.lost:
		return nil, nil, fmt.Errorf("%w: %s has disappeared", index.ErrDamaged, x.Path())
	case x.stored:
		b, err = vfs.ReadFile(x.segment.pool.fs, x.Path(), index.MaxTxnFileBytes(x.segment.Size()))
	}
	switch {
	case errors.Is(err, vfs.ErrTooLarge), vfs.IsNotExist(err):
		return nil, nil, fmt.Errorf("%w: %w", index.ErrDamaged, err)
	case err != nil:
		return nil, nil, err
	}
	if err := x.sum.Check(b); err != nil {
		return b, nil, err
	}
	txns, err = index.ParseTxns(b, x.segment.Base)
	return b, txns, err
}

// Entries returns all entries, including pending ones, or index.ErrDamaged if the file is damaged.
func (x *TransactionIndex) Entries() ([]index.AbortedTxn, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	_, txns, err := x.read()
	return append(txns, x.pending...), err
}

// ChecksummedEntries returns how many leading entries the checksum covers, or MaxInt if there is no
// checksum.
func (x *TransactionIndex) ChecksummedEntries() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.sum.Known {
		return math.MaxInt
	}
	return int(x.sum.Bytes / index.TxnEntryBytes)
}

// Replace makes txns the entries, and removes the file if there are none. The next checkpoint makes the change durable. Until then a
// crash leaves the old entries or the new ones: without a checksum, a missing or shorter file would look like one without aborts.
func (x *TransactionIndex) Replace(txns []index.AbortedTxn) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	fsys := x.segment.pool.fs
	if !x.stored || len(txns) == 0 {
		if err := fsys.Remove(x.Path()); err != nil && !vfs.IsNotExist(err) {
			return err
		}
		x.stored = false
		x.noteContents(nil)
		x.pending = txns
		return x.flushLocked()
	}
	if old, _, err := x.read(); err == nil && bytes.Equal(old, encodeTxns(txns)) {
		x.noteContents(old)
		return nil
	}
	x.pending, x.outdated = txns, true
	if err := x.rewrite(); !vfs.IsExhausted(err) { // otherwise the entries are pending
		return err
	}
	return nil
}

// rewrite replaces an outdated file with the pending entries. mu is held.
func (x *TransactionIndex) rewrite() error {
	b := encodeTxns(x.pending)
	if err := vfs.ReplaceFileDurably(x.segment.pool.fs, x.segment.Dir(), x.Path(), b); err != nil {
		return err
	}
	x.noteContents(b)
	return nil
}

// noteContents notes that the file has changed to b, which are all entries. mu is held.
func (x *TransactionIndex) noteContents(b []byte) {
	x.pending, x.sum, x.unsynced = nil, index.TxnChecksum{Known: true}, true
	x.unchecked, x.lost, x.outdated = false, false, false
	x.sum.Add(b)
}

func encodeTxns(txns []index.AbortedTxn) (b []byte) {
	for _, t := range txns {
		b = t.AppendTo(b)
	}
	return b
}

// truncate drops the transactions whose marker is at or after end. It shortens the file in place, which needs no space.
func (x *TransactionIndex) truncate(end int64) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	dropped := func(t index.AbortedTxn) bool { return t.LastOffset >= end }
	x.pending = slices.DeleteFunc(x.pending, dropped)
	b, txns, err := x.read()
	if errors.Is(err, index.ErrDamaged) {
		return nil // the next read detects this and rebuilds the index
	}
	kept := slices.IndexFunc(txns, dropped)
	if err != nil || kept < 0 {
		return err
	}
	b = b[:kept*index.TxnEntryBytes]
	if err := x.shorten(int64(len(b))); err != nil {
		return err
	}
	x.noteContents(b)
	return nil
}

// shorten is durable at once, because recovery does not examine a segment that the truncation has sealed.
func (x *TransactionIndex) shorten(size int64) error {
	fsys := x.segment.pool.fs
	if size == 0 {
		if err := fsys.Remove(x.Path()); err != nil {
			return err
		}
		x.stored = false
		return fsys.SyncDir(x.segment.Dir())
	}
	f, err := fsys.OpenReadWrite(x.Path(), false)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(size), f.Sync(), f.Close())
}

// ToSync writes the pending entries and reports whether the caller must sync the file.
func (x *TransactionIndex) ToSync() (bool, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.flushLocked(); err != nil || !x.unsynced {
		return false, err
	}
	if x.unchecked {
		b, _, err := x.read()
		if err != nil && !errors.Is(err, index.ErrDamaged) {
			return false, err
		}
		if err == nil {
			x.noteContents(b)
		}
	}
	x.unsynced = false
	return true, nil
}

// SyncFailed undoes ToSync.
func (x *TransactionIndex) SyncFailed() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.unsynced = true
}

// MarkStored notes that the load has found the file, or its checksum. Otherwise the index of a loaded segment is empty.
func (x *TransactionIndex) MarkStored() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.stored = true
}

// SetChecksum stores the checksum read from ondisk.TxnChecksumsFile.
func (x *TransactionIndex) SetChecksum(sum index.TxnChecksum) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.sum = sum
}

// Checksum returns the checksum of the file's known prefix.
func (x *TransactionIndex) Checksum() index.TxnChecksum {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.sum
}
