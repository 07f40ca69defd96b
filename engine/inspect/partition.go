package inspect

import (
	"fmt"
	"path/filepath"
	"slices"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/producer"
	"kserver/engine/vfs"
)

// Partition describes the on-disk state of one partition.
type Partition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	TopicID   string `json:"topic_id"` // empty if partition.metadata does not contain it

	LogStartOffset int64 `json:"log_start_offset"`
	// LocalLogStartOffset is above LogStartOffset if the offsets in between are only in tiered storage.
	LocalLogStartOffset int64 `json:"local_log_start_offset"`
	LogEndOffset        int64 `json:"log_end_offset"` // offset after the last valid batch
	// RecoveryPoint and HighWatermark are those of the checkpoint files.
	RecoveryPoint int64 `json:"recovery_point"`
	HighWatermark int64 `json:"high_watermark"`
	// CompactedTo is the offset up to which the log has been compacted, or 0 if it was never compacted.
	CompactedTo int64 `json:"compacted_to"`
	Size        int64 `json:"size"` // bytes of the segments, indexes not counted

	Segments  []Segment          `json:"segments"`
	Epochs    []LeaderEpochStart `json:"leader_epochs"`
	Snapshots []Snapshot         `json:"producer_snapshots"`
	// Recovery describes the recovery that the next startup performs, or is nil if none is needed.
	Recovery *RecoveryPlan `json:"recovery"`
	Problems []Problem     `json:"problems"`
}

// LeaderEpochStart is one line of leader-epoch-checkpoint.
type LeaderEpochStart struct {
	Epoch       int32 `json:"epoch"`
	StartOffset int64 `json:"start_offset"`
}

// Snapshot describes a producer snapshot.
type Snapshot struct {
	Offset           int64 `json:"offset"` // the snapshot covers all lower offsets
	Producers        int   `json:"producers"`
	OpenTransactions int   `json:"open_transactions"`
}

// RecoveryPlan describes how startup recovers a log after an unclean shutdown.
type RecoveryPlan struct {
	// FromSegment and FromPosition are where validation begins. ScanBytes is how much it reads.
	FromSegment  int64 `json:"from_segment"`
	FromPosition int64 `json:"from_position"`
	ScanBytes    int64 `json:"scan_bytes"`
	// CutBytes is the size of the torn tail to truncate. DropSegments counts the later segments to
	// delete.
	CutBytes     int64 `json:"cut_bytes"`
	DropSegments int   `json:"drop_segments"`
}

// inspector inspects one partition.
type inspector struct {
	fsys          vfs.FS
	dir           string
	verify, clean bool
	p             *Partition
}

func (in inspector) problem(file string, position int64, s Severity, format string, args ...any) {
	in.p.Problems = append(in.p.Problems, Problem{file, position, s, fmt.Sprintf(format, args...)})
}

// inspect fills in p. The caller has already set its name and its checkpointed offsets.
func (in inspector) inspect(p *Partition) {
	in.p = p
	p.Segments, p.Epochs, p.Snapshots, p.Problems = []Segment{}, []LeaderEpochStart{}, []Snapshot{}, []Problem{}
	files, err := ondisk.ListLogFiles(in.fsys, in.dir)
	if err != nil {
		p.LogStartOffset = 0
		in.problem("", -1, Damage, "cannot be listed: %v", err)
		return
	}
	in.topicID()
	in.segments(files.Bases)
	if in.verify && len(files.NoGaps) > 0 {
		in.gaps(slices.Max(files.NoGaps), files.RemotePart)
	}
	in.starts(files.RemotePart)
	if p.LogEndOffset < p.RecoveryPoint {
		in.problem("", -1, Damage, "the log ends at %d, below its recovery point %d: durable records are missing",
			p.LogEndOffset, p.RecoveryPoint)
	}
	in.epochs()
	in.snapshots(files.Snapshots)
}

// gaps reports the segments that are missing from the offset from on; see ondisk.NoGapsName.
func (in inspector) gaps(from int64, hasRemotePart bool) {
	missing := func(start, end int64) {
		in.problem("", -1, Damage, "no segment has the offsets from %d to %d", start, end-1)
	}
	if start := max(from, in.p.LogStartOffset); len(in.p.Segments) > 0 && start < in.p.Segments[0].BaseOffset && !hasRemotePart {
		missing(start, in.p.Segments[0].BaseOffset)
	}
	for i := 1; i < len(in.p.Segments); i++ {
		s, next := in.p.Segments[i-1], in.p.Segments[i].BaseOffset
		end := max(s.endOffset, s.BaseOffset)
		if s.BaseOffset >= from && max(end, in.p.LogStartOffset) < next && !in.gapAllowed(s.BaseOffset, next) {
			missing(end, next)
		}
	}
}

// starts sets both start offsets, as the next startup will.
func (in inspector) starts(hasRemotePart bool) {
	p := in.p
	first := p.LogEndOffset
	if len(p.Segments) > 0 {
		first = p.Segments[0].BaseOffset
	}
	remote := &ondisk.RemotePart{Start: first, End: first}
	if hasRemotePart {
		var err error
		if remote, err = ondisk.ReadRemotePart(in.fsys, in.dir); err != nil {
			in.problem(ondisk.RemotePartFile, -1, Repairable, "%v: will be rebuilt from the checkpoints", err)
			remote = &ondisk.RemotePart{End: first}
		}
		if len(p.Segments) == 0 {
			p.LogEndOffset = max(p.LogEndOffset, remote.End)
		}
	}
	if len(p.Segments) > 0 || hasRemotePart {
		p.LogStartOffset = min(max(p.LogStartOffset, remote.Start), p.LogEndOffset)
	}
	p.LocalLogStartOffset = max(p.LogStartOffset, min(max(first, remote.End), p.LogEndOffset))
}

func (in inspector) topicID() {
	id, ok, err := ondisk.ReadTopicID(in.fsys, in.dir)
	switch {
	case err != nil:
		in.problem(ondisk.PartitionMetadataFile, -1, Damage, "cannot be read: %v", err)
	case !ok:
		in.problem(ondisk.PartitionMetadataFile, -1, Repairable, "missing or damaged: rewritten at the next startup")
	default:
		in.p.TopicID = ondisk.UUIDText(id)
	}
}

// segments inspects all segments, oldest first, and sets LogEndOffset, Size and Recovery.
func (in inspector) segments(bases []int64) {
	p := in.p
	if len(bases) == 0 {
		p.LogEndOffset = max(p.RecoveryPoint, 0)
		return
	}
	recoverFrom := len(bases)
	if !in.clean {
		recoverFrom = 0
		for i, base := range bases {
			if base <= p.RecoveryPoint {
				recoverFrom = i
			}
		}
		p.Recovery = &RecoveryPlan{FromSegment: bases[recoverFrom], FromPosition: -1}
	}
	sums := in.txnSums()
	end := bases[0]
	torn := false
	for i, base := range bases {
		if torn || (i > recoverFrom && base != end && !in.gapAllowed(bases[i-1], base)) {
			p.Recovery.DropSegments = len(bases) - i
			in.problem(ondisk.OffsetFileName(base)+".log", -1, Repairable,
				"follows a gap in the log, which ends at offset %d: the segment was never durable", end)
			return
		}
		s := segmentInspector{inspector: in, active: i == len(bases)-1, recovered: i >= recoverFrom, minOffset: end, txnSum: sums[base]}
		if i+1 < len(bases) {
			s.nextBase = bases[i+1]
		}
		var found Segment
		found, torn = s.inspect(base)
		p.Segments = append(p.Segments, found)
		p.Size += found.Size
		if found.endOffset > end {
			end = found.endOffset
		}
		torn = torn && i >= recoverFrom
	}
	p.LogEndOffset = end
}

// gapAllowed is ondisk.GapAllowed for two segments. If the second cannot be read, it returns true, and the inspection of that
// segment reports the error.
func (in inspector) gapAllowed(base, nextBase int64) bool {
	f, err := in.fsys.Open(filepath.Join(in.dir, ondisk.OffsetFileName(nextBase)+ondisk.LogSuffix))
	if err != nil {
		return true
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return true
	}
	allowed, err := ondisk.GapAllowed(base, nextBase, f, size)
	return allowed || err != nil
}

// txnSums reads the transaction index checksums that still apply to the current segments.
func (in inspector) txnSums() map[int64]index.TxnChecksum {
	b, err := vfs.ReadFile(in.fsys, filepath.Join(in.dir, ondisk.TxnChecksumsFile), ondisk.MaxCheckpointBytes)
	if vfs.IsNotExist(err) {
		return nil
	}
	var lines []index.TxnChecksumLine
	if err == nil {
		lines, err = index.ParseTxnChecksums(b)
	}
	if err != nil {
		in.problem(ondisk.TxnChecksumsFile, -1, Repairable, "%v: rewritten when the next transaction is aborted", err)
	}
	sums := map[int64]index.TxnChecksum{}
	for _, t := range lines {
		path := filepath.Join(in.dir, ondisk.OffsetFileName(t.Base)+".log")
		if info, err := in.fsys.Stat(path); err == nil && info.Size >= t.LogBytes {
			sums[t.Base] = t.Sum
		}
	}
	return sums
}

func (in inspector) epochs() {
	b, err := vfs.ReadFile(in.fsys, filepath.Join(in.dir, ondisk.LeaderEpochFile), ondisk.MaxCheckpointBytes)
	if vfs.IsNotExist(err) && in.p.Size == 0 {
		return // written with the first checkpoint
	}
	var epochs []ondisk.EpochEntry
	if err == nil {
		epochs, err = ondisk.ParseLeaderEpochs(b)
	}
	if err != nil {
		in.problem(ondisk.LeaderEpochFile, -1, Repairable, "%v: will be rebuilt from the log", err)
		return
	}
	for _, e := range epochs {
		in.p.Epochs = append(in.p.Epochs, LeaderEpochStart{e.Epoch, e.Start})
	}
}

func (in inspector) snapshots(offsets []int64) {
	for _, at := range offsets {
		name := ondisk.OffsetFileName(at) + ondisk.SnapshotSuffix
		budget := producer.NewBudget(producer.MaxPerState, nil)
		state := budget.NewState()
		if err := state.ReadSnapshot(in.fsys, filepath.Join(in.dir, name), at); err != nil {
			in.problem(name, -1, Repairable, "%v: producer state will be rebuilt from an older snapshot and the log", err)
			continue
		}
		in.p.Snapshots = append(in.p.Snapshots, Snapshot{at, state.Len() + int(budget.Evicted()), len(state.OpenTxns())})
	}
}
