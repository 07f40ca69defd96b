package segment

import (
	"errors"
	"fmt"
	"math"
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

	mu       sync.Mutex
	pending  []index.AbortedTxn // not in the file yet
	sum      index.TxnChecksum  // checksum of the file's known prefix
	stored   bool               // the file was found by the load or written since, so it is damage if it is missing
	cleaned  bool               // the file has the temporary name of a compaction
	unsynced bool               // the file has changed and is not durable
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
	if len(x.pending) == 0 {
		return nil
	}
	f, err := x.segment.pool.fs.OpenReadWrite(x.Path(), true)
	if err != nil {
		return err
	}
	x.stored = true
	size, err := f.Size()
	if err == nil {
		x.sum.Known = x.sum.Known || size == 0
		var b []byte
		for _, t := range x.pending {
			b = t.AppendTo(b)
		}
		if _, err = f.WriteAt(b, size); err != nil {
			_ = f.Truncate(size) // if a part of the write stays, the retry makes the index invalid, and it is rebuilt
		} else if x.sum.Known && size == x.sum.Bytes { // a shorter file is damaged; a longer one has entries that Kafka added
			x.sum.Add(b)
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
	if x.stored {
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

// Replace rewrites the file with txns, or removes it if txns is empty. The next checkpoint makes the
// change durable.
func (x *TransactionIndex) Replace(txns []index.AbortedTxn) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.segment.pool.fs.Remove(x.Path()); err != nil && !vfs.IsNotExist(err) {
		return err
	}
	x.pending, x.sum, x.stored, x.unsynced = txns, index.TxnChecksum{Known: true}, false, true
	return x.flushLocked()
}

// truncate drops the transactions whose marker is at or after end.
func (x *TransactionIndex) truncate(end int64) error {
	txns, err := x.Entries()
	if errors.Is(err, index.ErrDamaged) {
		return nil // the next read detects this and rebuilds the index
	}
	if err != nil {
		return err
	}
	for i, t := range txns {
		if t.LastOffset >= end {
			if err := x.Replace(txns[:i]); !vfs.IsExhausted(err) { // otherwise the entries are pending
				return err
			}
			break
		}
	}
	return nil
}

// ToSync writes the pending entries and reports whether the caller must sync the file.
func (x *TransactionIndex) ToSync() (bool, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.flushLocked(); err != nil || !x.unsynced {
		return false, err
	}
	if !x.sum.Known { // a file written by Kafka, to which kserver added an entry
		b, _, err := x.read()
		if err != nil && !errors.Is(err, index.ErrDamaged) {
			return false, err
		}
		if err == nil {
			x.sum.Known = true
			x.sum.Add(b)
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
