package ondisk

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path/filepath"
	"strconv"
	"strings"

	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// MaxCheckpointBytes limits the size of a checkpoint file; it allows several hundred thousand partitions.
const MaxCheckpointBytes = 64 << 20

// CheckpointLines splits a checkpoint file of version 0 into its entries: a line with the version, one with
// the count, then the entries.
func CheckpointLines(b []byte) ([]string, error) {
	lines := strings.Split(strings.TrimSuffix(string(b), "\n"), "\n")
	if len(lines) < 2 || lines[0] != "0" {
		return nil, fmt.Errorf("%w: checkpoint has a missing or unsupported version (expected 0)", ErrCorrupt)
	}
	n, err := strconv.Atoi(lines[1])
	if err != nil || n != len(lines)-2 {
		return nil, fmt.Errorf("%w: checkpoint declares %s entries but has %d", ErrCorrupt, lines[1], len(lines)-2)
	}
	return lines[2:], nil
}

// checksumLine is the topic name of a checkpoint's last line, which has partition -1 and the CRC-32C
// of the preceding entries as its offset. Kafka's format has no checksum, so a flipped bit could yield
// another valid number. Kafka treats the line as an unknown partition and does not write it.
const checksumLine = "__kserver_checksum"

// ChecksumOf returns the CRC-32C of a checkpoint's lines, each followed by a newline.
func ChecksumOf(lines []string) int64 {
	crc := crc32.New(Castagnoli)
	for _, line := range lines {
		_, _ = io.WriteString(crc, line+"\n") // never fails
	}
	return int64(crc.Sum32())
}

// ReadOffsetCheckpoint reads a file of "topic partition offset" lines. A missing file counts as empty.
func ReadOffsetCheckpoint(fsys vfs.FS, path string) (map[TopicPartition]int64, error) {
	offsets, _, err := readOffsetCheckpoint(fsys, path)
	return offsets, err
}

// readOffsetCheckpoint also reports whether Kafka has written the file: it then has no checksum.
func readOffsetCheckpoint(fsys vfs.FS, path string) (_ map[TopicPartition]int64, byKafka bool, _ error) {
	b, err := vfs.ReadFile(fsys, path, MaxCheckpointBytes)
	if vfs.IsNotExist(err) {
		return map[TopicPartition]int64{}, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	lines, err := CheckpointLines(b)
	if err != nil {
		return nil, false, fmt.Errorf("%s: %w", path, err)
	}
	offsets := make(map[TopicPartition]int64, len(lines))
	for i, line := range lines {
		f := strings.Split(line, " ")
		if len(f) != 3 {
			return nil, false, fmt.Errorf("%w: %s: invalid line %q", ErrCorrupt, path, line)
		}
		partition, err1 := strconv.ParseInt(f[1], 10, 32)
		offset, err2 := strconv.ParseInt(f[2], 10, 64)
		if err := errors.Join(err1, err2); err != nil || offset < 0 {
			return nil, false, fmt.Errorf("%w: %s: invalid line %q", ErrCorrupt, path, line)
		}
		if partition < 0 {
			if f[0] != checksumLine || i != len(lines)-1 || offset != ChecksumOf(lines[:i]) && !planted.Is(planted.ChecksumIgnored) {
				return nil, false, fmt.Errorf("%w: %s: the checksum does not match", ErrCorrupt, path)
			}
			return offsets, false, nil
		}
		offsets[TopicPartition{f[0], int32(partition)}] = offset
	}
	return offsets, true, nil
}

// WriteOffsetCheckpoint replaces the file durably; entries are sorted, so that the same offsets always
// produce the same file.
func WriteOffsetCheckpoint(fsys vfs.FS, dir, name string, offsets map[TopicPartition]int64) error {
	tps := SortedPartitions(offsets)
	var b bytes.Buffer
	lines := make([]string, len(tps), len(tps)+1)
	for i, tp := range tps {
		lines[i] = fmt.Sprintf("%s %d %d", tp.Topic, tp.Partition, offsets[tp])
	}
	lines = append(lines, fmt.Sprintf("%s -1 %d", checksumLine, ChecksumOf(lines)))
	fmt.Fprintf(&b, "0\n%d\n", len(lines))
	for _, line := range lines {
		fmt.Fprintln(&b, line)
	}
	path := filepath.Join(dir, name)
	if planted.Is(planted.RenameBeforeSync) {
		return errors.Join(vfs.WriteFile(fsys, path+TmpSuffix, b.Bytes()), fsys.Rename(path+TmpSuffix, path), fsys.SyncDir(dir))
	}
	return vfs.ReplaceFileDurably(fsys, dir, path, b.Bytes())
}
