package engine

import (
	"fmt"
	"path/filepath"
	"slices"

	"kserver/engine/index"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
)

// loadTxnChecksums reads the checksum file, if it exists. A damaged file is ignored, and replaced by the
// next checkpoint that syncs a transaction index. The log is being loaded.
func (l *Log) loadTxnChecksums(end int64) {
	sums, err := l.readTxnChecksums()
	if err != nil {
		if !vfs.IsNotExist(err) {
			l.m.logger.Warn("checksums of transaction indexes cannot be read", "topic", l.tp.Topic, "partition", l.tp.Partition, "err", err)
		}
		return
	}
	var bases []int64
	for _, t := range sums {
		s := l.segments[segment.IndexOf(l.segments, t.Base)]
		if s.Base == t.Base && s.Size() >= t.LogBytes {
			s.Txns.SetChecksum(t.Sum)
			bases = append(bases, t.Base)
		}
	}
	l.noteTxnIndexes(bases, end) // also if the index itself is missing
}

// writeTxnChecksums writes the file under a temporary name. appendMu is held.
func (l *Log) writeTxnChecksums(work *checkpointWork) error {
	var sums []index.TxnChecksumLine
	for _, s := range l.segments {
		if sum := s.Txns.Checksum(); sum.Known && sum.Bytes > 0 {
			sums = append(sums, index.TxnChecksumLine{Base: s.Base, LogBytes: s.Size(), Sum: sum})
		}
	}
	path := filepath.Join(l.path, ondisk.TxnChecksumsFile)
	if err := vfs.WriteFile(l.m.fs, path+ondisk.TmpSuffix, index.EncodeTxnChecksums(sums)); err != nil {
		return err
	}
	work.replace(l, path, func() {
		l.appendMu.Lock()
		defer l.appendMu.Unlock()
		l.txnChecksumsStale = true
	})
	return nil
}

func (l *Log) readTxnChecksums() ([]index.TxnChecksumLine, error) {
	b, err := vfs.ReadFile(l.m.fs, filepath.Join(l.path, ondisk.TxnChecksumsFile), ondisk.MaxCheckpointBytes)
	if err != nil {
		return nil, err
	}
	return index.ParseTxnChecksums(b)
}

// dropTxnChecksums durably removes the checksums of segments that are about to be replaced. A line names its segment by the base
// offset, so it would make the index of a successor look damaged. That only costs a rebuild, so it is no error if space is lacking.
// filesMu and appendMu are held.
func (l *Log) dropTxnChecksums(old []*segment.Segment) error {
	sums, _ := l.readTxnChecksums() // a load ignores an unusable file too
	kept := slices.DeleteFunc(slices.Clone(sums), func(t index.TxnChecksumLine) bool {
		return old[0].Base <= t.Base && t.Base <= old[len(old)-1].Base
	})
	if len(kept) == len(sums) {
		return nil
	}
	l.txnChecksumsStale = true
	err := vfs.ReplaceFileDurably(l.m.fs, l.path, filepath.Join(l.path, ondisk.TxnChecksumsFile), index.EncodeTxnChecksums(kept))
	if disk.IsFailure(err) {
		return l.dir().Fail(fmt.Errorf("%s of %s: %w", ondisk.TxnChecksumsFile, l.tp, err))
	}
	return nil
}
