package index

import (
	"fmt"
	"hash/crc32"
	"strings"

	"kserver/engine/internal/ondisk"
)

// TxnChecksum is the checksum of a prefix of a transaction index.
type TxnChecksum struct {
	Bytes int64
	crc   uint32
	Known bool
}

// Add extends the checksum with the next bytes, b.
func (s *TxnChecksum) Add(b []byte) {
	s.Bytes += int64(len(b))
	s.crc = crc32.Update(s.crc, ondisk.Castagnoli, b)
}

// Check returns ErrDamaged if the file contents b do not match the checksum.
func (s TxnChecksum) Check(b []byte) error {
	if !s.Known || int64(len(b)) >= s.Bytes && crc32.Checksum(b[:s.Bytes], ondisk.Castagnoli) == s.crc {
		return nil
	}
	return fmt.Errorf("%w: transaction index of %d bytes does not match the checksum of the %d bytes that were written",
		ErrDamaged, len(b), s.Bytes)
}

// TxnChecksumLine is a line of ondisk.TxnChecksumsFile: the checksum of one segment's index.
type TxnChecksumLine struct {
	Base     int64
	LogBytes int64 // the line applies only if the segment has at least this size: compaction and truncation shrink it
	Sum      TxnChecksum
}

// String returns the line as it is stored, without the newline.
func (t TxnChecksumLine) String() string {
	return fmt.Sprintf("%d %d %d %d", t.Base, t.LogBytes, t.Sum.Bytes, t.Sum.crc)
}

// EncodeTxnChecksums returns the contents of the checksum file.
func EncodeTxnChecksums(sums []TxnChecksumLine) []byte {
	lines := make([]string, len(sums), len(sums)+1)
	for i, t := range sums {
		lines[i] = t.String()
	}
	lines = append(lines, TxnChecksumLine{Base: -1, Sum: TxnChecksum{crc: uint32(ondisk.ChecksumOf(lines))}}.String())
	return fmt.Appendf(nil, "0\n%d\n%s\n", len(lines), strings.Join(lines, "\n"))
}

// ParseTxnChecksums parses the checksum file's contents. It returns ErrCorrupt if they are invalid.
func ParseTxnChecksums(b []byte) ([]TxnChecksumLine, error) {
	lines, err := ondisk.CheckpointLines(b)
	if err != nil {
		return nil, err
	}
	if len(lines) == 0 {
		return nil, fmt.Errorf("%w: the checksum line is missing", ondisk.ErrCorrupt)
	}
	var sums []TxnChecksumLine
	for i, line := range lines {
		t := TxnChecksumLine{Sum: TxnChecksum{Known: true}}
		if _, err := fmt.Sscanf(line, "%d %d %d %d", &t.Base, &t.LogBytes, &t.Sum.Bytes, &t.Sum.crc); err != nil || t.String() != line {
			return nil, fmt.Errorf("%w: invalid line %q", ondisk.ErrCorrupt, line)
		}
		if i+1 < len(lines) {
			if t.Base < 0 || t.LogBytes < 0 || t.Sum.Bytes < 0 {
				return nil, fmt.Errorf("%w: invalid line %q", ondisk.ErrCorrupt, line)
			}
			sums = append(sums, t)
		} else if t.Base != -1 || t.Sum.crc != uint32(ondisk.ChecksumOf(lines[:i])) {
			return nil, fmt.Errorf("%w: the checksum does not match", ondisk.ErrCorrupt)
		}
	}
	return sums, nil
}
