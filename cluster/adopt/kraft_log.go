package adopt

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"kserver/cluster/metadata"
	"kserver/engine/vfs"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// ErrDamaged means that a metadata log or snapshot fails validation. No part of it is adopted.
var ErrDamaged = errors.New("adopt: metadata is corrupt")

// Names and bounds of Kafka's metadata log (KafkaRaftLog, Snapshots, KafkaRaftClient).
const (
	metadataTopic  = protocol.ClusterMetadataTopic
	metadataDir    = metadataTopic + "-0"
	segmentSuffix  = ".log"
	snapshotSuffix = ".checkpoint"
	// maxBatchBytes limits the size of a batch. Kafka's own limit is 8 MiB of records.
	maxBatchBytes = 8<<20 + 64<<10
)

// kraftLog is the result of replaying a metadata log, Kafka's or kserver's, from its latest snapshot.
type kraftLog struct {
	draft *metadata.Draft
	// end is the offset after the last record. epoch is the leader epoch of the last batch, or of
	// the snapshot if no batch follows it.
	end   int64
	epoch int32
	// voters is the number of voters in the last control record that lists any, or 0.
	voters int
	// snapshot is the file name of the snapshot that was loaded, or "".
	snapshot string
	// kserverFeature is true if the snapshot or a later record finalizes kserver.version, at any level.
	kserverFeature bool
}

// readKRaftLog reads the log in dir: the newest snapshot, if any, and the batches after it. An
// error either wraps ErrDamaged or is an I/O error.
func readKRaftLog(fsys vfs.FS, dir, clusterID string) (*kraftLog, error) {
	return replayLog(fsys, dir, metadata.NewDraft(clusterID))
}

// readOwnLog is readKRaftLog for kserver's log, which it reads as a starting node does.
func readOwnLog(fsys vfs.FS, dir, clusterID string) (*kraftLog, error) {
	draft := metadata.NewDraft(clusterID)
	draft.Lenient = true
	return replayLog(fsys, dir, draft)
}

// StoredImage returns the metadata in one of kserver's log directories. It changes nothing, so the node may be running,
// but it can then fail at a batch that is being written.
func StoredImage(fsys vfs.FS, logDir string) (*metadata.MetadataImage, error) {
	log, err := readOwnLog(fsys, filepath.Join(logDir, metadataDir), "")
	if err != nil {
		return nil, err
	}
	return log.draft.Image(), nil
}

func replayLog(fsys vfs.FS, dir string, draft *metadata.Draft) (*kraftLog, error) {
	entries, err := fsys.List(dir)
	if err != nil {
		return nil, err
	}
	var segments []int64
	l := &kraftLog{draft: draft}
	newest := metadata.SnapshotID{EndOffset: -1}
	for _, e := range entries {
		if base, ok := parseOffset(e.Name, segmentSuffix); ok && !e.Dir {
			segments = append(segments, base)
		}
		if id, ok := metadata.ParseSnapshotName(e.Name); ok && !e.Dir && id.Compare(newest) > 0 {
			newest, l.snapshot = id, e.Name
		}
	}
	slices.Sort(segments)
	if l.snapshot != "" {
		if err := l.readSnapshot(fsys, filepath.Join(dir, l.snapshot), newest); err != nil {
			return nil, err
		}
	}
	if len(segments) == 0 && l.snapshot == "" {
		return nil, fmt.Errorf("%w: %s has neither a log nor a snapshot", ErrDamaged, dir)
	}
	if len(segments) > 0 && segments[0] > l.end {
		return nil, fmt.Errorf("%w: %s begins at offset %d, and no snapshot covers the earlier offsets", ErrDamaged, dir, segments[0])
	}
	for i, base := range segments {
		next := int64(-1) // where the segment must end
		if i+1 < len(segments) {
			next = segments[i+1]
		}
		if next >= 0 && next <= l.end && i+1 < len(segments) {
			continue // the snapshot covers the whole segment
		}
		if err := l.readSegment(fsys, filepath.Join(dir, offsetName(base)+segmentSuffix), base, next); err != nil {
			return nil, err
		}
	}
	return l, nil
}

// readSegment applies the batches of a segment that the snapshot does not cover.
func (l *kraftLog) readSegment(fsys vfs.FS, path string, base, next int64) error {
	at := base
	err := eachBatch(fsys, path, func(b recordbatch.Batch) error {
		if b.BaseOffset() != at || b.LastOffset() < at || b.PartitionLeaderEpoch() < 0 {
			return fmt.Errorf("batch with offsets %d to %d (epoch %d) does not start at the expected offset %d",
				b.BaseOffset(), b.LastOffset(), b.PartitionLeaderEpoch(), at)
		}
		at = b.NextOffset()
		switch {
		case at <= l.end:
			return nil // covered by the snapshot
		case b.BaseOffset() < l.end:
			return fmt.Errorf("the snapshot ends inside the batch of offsets %d to %d", b.BaseOffset(), b.LastOffset())
		case b.PartitionLeaderEpoch() < l.epoch:
			return fmt.Errorf("leader epoch %d at offset %d is lower than the previous epoch %d",
				b.PartitionLeaderEpoch(), b.BaseOffset(), l.epoch)
		}
		l.end, l.epoch = at, b.PartitionLeaderEpoch()
		return l.apply(b)
	})
	if err == nil && next >= 0 && at != next {
		err = fmt.Errorf("%w: %s ends at offset %d, the next segment begins at %d", ErrDamaged, path, at, next)
	}
	return err
}

// readSnapshot applies a snapshot, which consists of a header control record, the records and a
// footer control record. A snapshot without the footer is incomplete.
func (l *kraftLog) readSnapshot(fsys vfs.FS, path string, id metadata.SnapshotID) error {
	first, last := int16(-1), int16(-1)
	at := int64(0)
	err := eachBatch(fsys, path, func(b recordbatch.Batch) error {
		if b.BaseOffset() != at {
			return fmt.Errorf("batch at offset %d: expected offset %d", b.BaseOffset(), at)
		}
		at = b.NextOffset()
		last = -1
		if b.IsControl() {
			kinds, err := l.control(b)
			if err != nil {
				return err
			}
			if last = kinds[len(kinds)-1]; first < 0 {
				first = kinds[0]
			}
			return nil
		}
		return l.apply(b)
	})
	if err == nil && (first != metadata.ControlSnapshotHeader || last != metadata.ControlSnapshotFooter) {
		err = fmt.Errorf("%w: %s has no header or no footer", ErrDamaged, path)
	}
	l.end, l.epoch = id.EndOffset, id.Epoch
	return err
}

func (l *kraftLog) apply(b recordbatch.Batch) error {
	if b.IsControl() {
		_, err := l.control(b)
		return err
	}
	c, err := metadata.DecodeBatch(b)
	if err != nil {
		return err
	}
	for _, r := range c.Records {
		if level, ok := r.(*metadata.FeatureLevelRecord); ok && level.Name == metadata.KServerFeature {
			l.kserverFeature = true
		}
	}
	return l.draft.Apply(b)
}

// control reads the control records of a batch and returns their types. The batch must have at least
// one record.
func (l *kraftLog) control(b recordbatch.Batch) (kinds []int16, err error) {
	for r, err := range b.Records(maxBatchBytes) {
		if err != nil {
			return nil, err
		}
		c, err := readControlRecord(r.Key, r.Value)
		if err != nil {
			return nil, fmt.Errorf("offset %d: %w", b.BaseOffset()+int64(r.OffsetDelta), err)
		}
		if c.voters > 0 {
			l.voters = c.voters
		}
		kinds = append(kinds, c.kind)
	}
	if len(kinds) == 0 {
		return nil, fmt.Errorf("control batch at offset %d has no records", b.BaseOffset())
	}
	voters, err := metadata.DecodeVoters(b)
	if len(voters) > 0 {
		l.voters = len(voters)
	}
	return kinds, err
}

// eachBatch reads a file batch by batch, verifies each CRC and calls visit. The batch is valid only
// during the call. An invalid batch or an error from visit is returned as ErrDamaged, with path and
// position.
func eachBatch(fsys vfs.FS, path string, visit func(recordbatch.Batch) error) error {
	f, err := fsys.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	buf := make([]byte, 0, 64<<10)
	for pos := int64(0); pos < size; {
		var b recordbatch.Batch
		b, buf, err = readBatch(f, pos, size, buf)
		if err != nil {
			return err
		}
		if b != nil {
			err = b.CheckCRC()
		} else {
			err = fmt.Errorf("the remaining %d bytes do not start with a valid batch", size-pos)
		}
		if err == nil {
			err = visit(b)
		}
		if err != nil {
			return fmt.Errorf("%w: %s at position %d: %w", ErrDamaged, path, pos, err)
		}
		pos += int64(len(b))
	}
	return nil
}

// readBatch reads the batch at pos into buf, and returns the buffer, which may have grown. The
// batch is nil if the bytes are not a valid batch. An error is always an I/O error.
func readBatch(f vfs.File, pos, size int64, buf []byte) (recordbatch.Batch, []byte, error) {
	if size-pos < recordbatch.HeaderSize {
		return nil, buf, nil
	}
	buf = slices.Grow(buf[:0], recordbatch.HeaderSize)[:recordbatch.HeaderSize]
	if err := readFull(f, buf, pos); err != nil {
		return nil, buf, err
	}
	n, err := recordbatch.PeekSize(buf)
	if err != nil || n > maxBatchBytes || int64(n) > size-pos {
		return nil, buf, nil
	}
	buf = slices.Grow(buf[:0], n)[:n]
	if err := readFull(f, buf, pos); err != nil {
		return nil, buf, err
	}
	b, _, err := recordbatch.Next(buf)
	if err != nil {
		return nil, buf, nil
	}
	return b, buf, nil
}

func readFull(f vfs.File, p []byte, pos int64) error {
	n, err := f.ReadAt(p, pos)
	if n == len(p) {
		return nil
	}
	if err == nil || err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return err
}

// parseOffset parses a file name that consists of 20 digits and suffix.
func parseOffset(name, suffix string) (int64, bool) {
	text, found := strings.CutSuffix(name, suffix)
	if !found || len(text) != 20 {
		return 0, false
	}
	n, err := strconv.ParseUint(text, 10, 63)
	return int64(n), err == nil
}

func offsetName(offset int64) string { return fmt.Sprintf("%020d", offset) }
