package ondisk

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"kserver/engine/vfs"
)

// LogOffsets are one log's entries in the checkpoint files of its log directory. A log without entries has
// the zero value.
type LogOffsets struct {
	RecoveryPoint, LogStart, HighWatermark int64
	Cleaned                                int64 // the offset up to which the log has been compacted
}

// EndingAt returns the highest offsets that a log with the given end can have.
func EndingAt(end int64) LogOffsets { return LogOffsets{end, end, end, end} }

// AtMost caps each offset.
func (o LogOffsets) AtMost(most LogOffsets) LogOffsets {
	return LogOffsets{
		min(o.RecoveryPoint, most.RecoveryPoint), min(o.LogStart, most.LogStart),
		min(o.HighWatermark, most.HighWatermark), min(o.Cleaned, most.Cleaned),
	}
}

// checkpointFiles are Kafka's four files, in the order in which they are written.
var checkpointFiles = [...]struct {
	name   string
	field  func(*LogOffsets) *int64
	sparse bool // an offset of 0 has no line
}{
	{CleanerCheckpointFile, func(o *LogOffsets) *int64 { return &o.Cleaned }, true},
	{LogStartFile, func(o *LogOffsets) *int64 { return &o.LogStart }, true},
	{HighWatermarkFile, func(o *LogOffsets) *int64 { return &o.HighWatermark }, false},
	{RecoveryPointFile, func(o *LogOffsets) *int64 { return &o.RecoveryPoint }, false},
}

// CheckpointChangesFile has a line for each change since the checkpoint files were written. Those list every
// log, so rewriting them for each of many logs would take quadratic time.
const CheckpointChangesFile = "kserver-checkpoint-changes"

// Checkpoints holds the offsets of the logs of a log directory, and keeps them durable. After Read, it is safe for
// concurrent use, and its readers do not wait for the disk.
//
// After an error, Get returns the new offsets, and a crash may leave the old or the new ones. The next call
// that names such a log writes them again.
type Checkpoints struct {
	fs  vfs.FS
	dir string

	writeMu sync.Mutex // held during a change and its I/O; taken before mu
	mu      sync.Mutex // offsets and unsure change with both held
	offsets map[TopicPartition]LogOffsets
	unsure  map[TopicPartition]bool    // the logs whose offsets may not be durable
	stale   [len(checkpointFiles)]bool // the files that differ from offsets

	// These fields describe CheckpointChangesFile.
	lines  int   // appended by this process
	base   int64 // the fingerprint of RecoveryPointFile, which each line repeats
	closed bool  // the file may exist, and must get no more lines
}

// NewCheckpoints returns the checkpoints of a log directory. They are empty until Read.
func NewCheckpoints(fsys vfs.FS, dir string) *Checkpoints {
	return &Checkpoints{fs: fsys, dir: dir, offsets: map[TopicPartition]LogOffsets{}, unsure: map[TopicPartition]bool{}}
}

// Read reads the files. A missing file counts as empty. So does an unusable one, which is passed to report.
// byKafka means that Kafka has written one of them. The next write replaces that file.
func (c *Checkpoints) Read(report func(file string, err error)) (byKafka bool) {
	for i, file := range checkpointFiles {
		path := filepath.Join(c.dir, file.name)
		if info, err := c.fs.Stat(path); err == nil && info.Size == 0 && file.name == CleanerCheckpointFile {
			continue // Kafka leaves it empty until its first cleaning
		}
		found, foreign, err := readOffsetCheckpoint(c.fs, path)
		byKafka = byKafka || foreign
		c.stale[i] = foreign || errors.Is(err, ErrCorrupt) // an unreadable file may become readable again
		if err != nil {
			report(file.name, err)
		}
		for tp, offset := range found {
			o := c.offsets[tp]
			*file.field(&o) = offset
			c.offsets[tp] = o
		}
		c.base = fingerprint(found) // of the last file
	}
	b, err := vfs.ReadFile(c.fs, filepath.Join(c.dir, CheckpointChangesFile), MaxCheckpointBytes)
	if vfs.IsNotExist(err) {
		return byKafka
	}
	if err != nil {
		report(CheckpointChangesFile, err)
	}
	c.closed = true
	for line := range strings.Lines(string(b)) {
		// An invalid line is torn, and was never relied on. One with another base is older than the files:
		// a crash has interrupted rewrite, or a program that knows no changes has used the directory since.
		if tp, o, base, ok := parseChange(line); ok && (base == c.base || c.base == 0) {
			c.set(tp, o, o != LogOffsets{})
		}
	}
	return byKafka
}

// fingerprint identifies the entries of a checkpoint file. It is 0 if there are none.
func fingerprint(offsets map[TopicPartition]int64) (sum int64) {
	for tp, offset := range offsets {
		sum += ChecksumOf([]string{tp.String(), strconv.FormatInt(offset, 10)})
	}
	return sum
}

// Get returns the offsets of a log.
func (c *Checkpoints) Get(tp TopicPartition) LogOffsets {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.offsets[tp]
}

// Lists reports whether Names would include a log.
func (c *Checkpoints) Lists(tp TopicPartition) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, listed := c.offsets[tp]
	return listed || c.unsure[tp]
}

// All returns a copy of all entries.
func (c *Checkpoints) All() map[TopicPartition]LogOffsets {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.offsets)
}

// Names lists the logs that have entries, or may still have them on disk, in order.
func (c *Checkpoints) Names() []TopicPartition {
	c.mu.Lock()
	defer c.mu.Unlock()
	names := maps.Clone(c.unsure)
	for tp := range c.offsets {
		names[tp] = true
	}
	return SortedPartitions(names)
}

// set changes or removes the entries of a log in memory.
func (c *Checkpoints) set(tp TopicPartition, o LogOffsets, listed bool) {
	old, wasListed := c.offsets[tp]
	if old == o && wasListed == listed {
		return
	}
	for i, file := range checkpointFiles {
		c.stale[i] = c.stale[i] || *file.field(&old) != *file.field(&o) || !file.sparse && wasListed != listed
	}
	if c.unsure[tp] = true; listed {
		c.offsets[tp] = o
	} else {
		delete(c.offsets, tp)
	}
}

// Change modifies the offsets of a log. No reader runs between the call and its effect.
type Change func(TopicPartition, *LogOffsets)

// Stage changes the offsets of some logs in memory. Any later write may make them durable, and Write does.
func (c *Checkpoints) Stage(partitions []TopicPartition, change Change) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	c.apply(partitions, change)
}

func (c *Checkpoints) apply(partitions []TopicPartition, change Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, tp := range partitions {
		o := c.offsets[tp]
		if change(tp, &o); o != c.offsets[tp] {
			c.set(tp, o, o != LogOffsets{})
		}
	}
}

// Amend durably changes the offsets of some logs. The zero value removes a log's entries. On average, the
// cost does not depend on the number of other logs.
func (c *Checkpoints) Amend(partitions []TopicPartition, change Change) error {
	if len(partitions) == 0 {
		return nil
	}
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	c.apply(partitions, change)
	var lines []string
	for _, tp := range partitions {
		if c.unsure[tp] {
			lines = append(lines, formatChange(tp, c.offsets[tp], c.base))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	if c.closed || c.lines+len(lines) > len(c.offsets)/2 {
		return c.rewrite()
	}
	if err := c.appendChanges(strings.Join(lines, "")); err != nil {
		c.closed = true // it may end with a torn line, and no later sync of it can be trusted
		return err
	}
	c.lines += len(lines)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, tp := range partitions {
		delete(c.unsure, tp)
	}
	return nil
}

func (c *Checkpoints) appendChanges(text string) error {
	f, err := c.fs.OpenReadWrite(filepath.Join(c.dir, CheckpointChangesFile), true)
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err == nil {
		_, err = f.WriteAt([]byte(text), size)
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil || c.lines > 0 {
		return err
	}
	return c.fs.SyncDir(c.dir)
}

// Write makes all offsets durable, so that Kafka's files alone hold them. Those then list the logs that present returns, and
// no others. present is called like a Change.
func (c *Checkpoints) Write(present func() map[TopicPartition]bool) error {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	c.mu.Lock()
	logs := present()
	for tp := range c.offsets {
		if !logs[tp] {
			c.set(tp, LogOffsets{}, false)
		}
	}
	for tp := range logs {
		c.set(tp, c.offsets[tp], true)
	}
	c.mu.Unlock()
	return c.rewrite()
}

// rewrite writes the stale files and then removes the changes. A crash in between may bring back the offsets
// of the last change of a log. That is safe, because an offset is only ever lowered by a change.
func (c *Checkpoints) rewrite() error {
	hasChanges := c.closed || c.lines > 0
	c.closed = true
	for i, file := range checkpointFiles {
		if !c.stale[i] {
			continue
		}
		column := make(map[TopicPartition]int64, len(c.offsets))
		for tp, o := range c.offsets {
			if offset := *file.field(&o); offset > 0 || !file.sparse {
				column[tp] = offset
			}
		}
		if err := WriteOffsetCheckpoint(c.fs, c.dir, file.name, column); err != nil {
			return fmt.Errorf("write of %s: %w", file.name, err)
		}
		if c.stale[i] = false; file.name == RecoveryPointFile {
			c.base = fingerprint(column)
		}
	}
	if hasChanges {
		if err := c.fs.Remove(filepath.Join(c.dir, CheckpointChangesFile)); err != nil && !vfs.IsNotExist(err) {
			return err
		}
		if err := c.fs.SyncDir(c.dir); err != nil {
			return err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lines, c.closed, c.unsure = 0, false, map[TopicPartition]bool{}
	return nil
}

const changeFormat = "%s %d %d %d %d %d %d"

func formatChange(tp TopicPartition, o LogOffsets, base int64) string {
	line := fmt.Sprintf(changeFormat, tp.Topic, tp.Partition, o.RecoveryPoint, o.LogStart, o.HighWatermark, o.Cleaned, base)
	return fmt.Sprintf("%s %d\n", line, ChecksumOf([]string{line}))
}

func parseChange(line string) (tp TopicPartition, o LogOffsets, base int64, ok bool) {
	_, err := fmt.Sscanf(line, changeFormat, &tp.Topic, &tp.Partition, &o.RecoveryPoint, &o.LogStart, &o.HighWatermark, &o.Cleaned, &base)
	return tp, o, base, err == nil && line == formatChange(tp, o, base)
}
