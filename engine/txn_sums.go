package engine

import (
	"fmt"
	"hash/crc32"
	"path/filepath"
	"strings"

	"kserver/engine/vfs"
)

// txnSumsFile holds checksums for a partition's transaction indexes. Kafka's index format has no
// checksum and cannot reveal a missing entry, which would make consumers treat aborted records as
// committed. Kafka ignores this file. It is written at checkpoints, in the checkpoint format. Each
// line has a segment's base offset and size, and its index's size and CRC-32C. The last line has base
// -1 and the CRC-32C of the preceding lines.
//
// A checksum covers a prefix of its index; newer entries can be rebuilt from the batches after the
// recovery point. An index without a checksum, as in a directory written by Kafka, is trusted if it is
// self-consistent.
const txnSumsFile = "transaction-index-checksums"

// txnSum is the checksum of a prefix of a transaction index.
type txnSum struct {
	bytes int64
	crc   uint32
	known bool
}

// add extends the checksum with the next bytes, b.
func (s *txnSum) add(b []byte) {
	s.bytes += int64(len(b))
	s.crc = crc32.Update(s.crc, castagnoli, b)
}

// check returns errBadIndex if the file contents b do not match the checksum.
func (s txnSum) check(b []byte) error {
	if !s.known || int64(len(b)) >= s.bytes && crc32.Checksum(b[:s.bytes], castagnoli) == s.crc {
		return nil
	}
	return fmt.Errorf("%w: transaction index of %d bytes is not the one of %d bytes that was written", errBadIndex, len(b), s.bytes)
}

// txnSumLine is a line of the file.
type txnSumLine struct {
	base     int64
	logBytes int64 // the line applies only if the segment has at least this size: compaction and truncation shrink it
	sum      txnSum
}

func (t txnSumLine) String() string {
	return fmt.Sprintf("%d %d %d %d", t.base, t.logBytes, t.sum.bytes, t.sum.crc)
}

// encodeTxnSums writes the file's contents.
func encodeTxnSums(sums []txnSumLine) []byte {
	lines := make([]string, len(sums), len(sums)+1)
	for i, t := range sums {
		lines[i] = t.String()
	}
	lines = append(lines, txnSumLine{base: -1, sum: txnSum{crc: uint32(checksumOf(lines))}}.String())
	return fmt.Appendf(nil, "0\n%d\n%s\n", len(lines), strings.Join(lines, "\n"))
}

// parseTxnSums parses the file's contents. It returns ErrCorrupt if they are invalid.
func parseTxnSums(b []byte) ([]txnSumLine, error) {
	lines, err := checkpointLines(b)
	if err != nil {
		return nil, err
	}
	if len(lines) == 0 {
		return nil, fmt.Errorf("%w: no checksum", ErrCorrupt)
	}
	var sums []txnSumLine
	for i, line := range lines {
		t := txnSumLine{sum: txnSum{known: true}}
		if _, err := fmt.Sscanf(line, "%d %d %d %d", &t.base, &t.logBytes, &t.sum.bytes, &t.sum.crc); err != nil || t.String() != line {
			return nil, fmt.Errorf("%w: line %q", ErrCorrupt, line)
		}
		if i+1 < len(lines) {
			if t.base < 0 || t.logBytes < 0 || t.sum.bytes < 0 {
				return nil, fmt.Errorf("%w: line %q", ErrCorrupt, line)
			}
			sums = append(sums, t)
		} else if t.base != -1 || t.sum.crc != uint32(checksumOf(lines[:i])) {
			return nil, fmt.Errorf("%w: the checksum does not match", ErrCorrupt)
		}
	}
	return sums, nil
}

// loadTxnSums reads the checksum file, if it exists. A damaged file is ignored, and replaced by the
// next checkpoint that syncs a transaction index. The log is being loaded.
func (l *Log) loadTxnSums(end int64) {
	b, err := vfs.ReadFile(l.m.cfg.FS, filepath.Join(l.path, txnSumsFile), maxCheckpointBytes)
	var sums []txnSumLine
	if err == nil {
		sums, err = parseTxnSums(b)
	}
	if err != nil {
		if !isNotExist(err) {
			l.m.logger.Warn("checksums of transaction indexes cannot be read", "topic", l.tp.Topic, "partition", l.tp.Partition, "err", err)
		}
		return
	}
	var bases []int64
	for _, t := range sums {
		s := l.segments[segmentFor(l.segments, t.base)]
		if s.base == t.base && s.size.Load() >= t.logBytes {
			s.txns.vouch(t.sum)
			bases = append(bases, t.base)
		}
	}
	l.noteTxnIndexes(bases, end) // also if the index itself is missing
}

// vouch stores the checksum read from txnSumsFile.
func (x *TransactionIndex) vouch(sum txnSum) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.sum = sum
}

// writeTxnSums writes the file under a temporary name. appendMu is held.
func (l *Log) writeTxnSums(work *checkpointWork) error {
	var sums []txnSumLine
	for _, s := range l.segments {
		s.txns.mu.Lock()
		sum := s.txns.sum
		s.txns.mu.Unlock()
		if sum.known && sum.bytes > 0 {
			sums = append(sums, txnSumLine{s.base, s.size.Load(), sum})
		}
	}
	path := filepath.Join(l.path, txnSumsFile)
	if err := vfs.WriteFile(l.m.cfg.FS, path+tmpSuffix, encodeTxnSums(sums)); err != nil {
		return err
	}
	work.replace(path, l.path, func() {
		l.appendMu.Lock()
		defer l.appendMu.Unlock()
		l.txnSumsLost = true
	})
	return nil
}
