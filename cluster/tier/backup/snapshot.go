package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"kserver/cluster/tier/manifest"
	"kserver/engine"
	"kserver/engine/objstore"
	"kserver/internal/clock"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

// Snapshotter writes the snapshots of a compacted partition in one leader epoch. A snapshot takes a call of
// Begin, calls of CopyPart until it is Copied, and one of Commit. The last two may be repeated after an error.
// Package tier decides when.
type Snapshotter struct {
	Store       objstore.Store
	Log         *engine.Log
	Partition   manifest.Partition
	LeaderEpoch int32
	// MayGiveUp reports whether a snapshot by the given writer may be replaced although the log lacks some of
	// its records. It then stays in the bucket for the time Grace.
	MayGiveUp func(generation int64, leaderEpoch int32) bool
	Grace     func() time.Duration
	Majority  *clock.Majority
	// Needed reports whether a recovery point may name the version with an Archive.Content.
	Needed func(content int64) bool
	// KeepsDeleted reports whether records that were deleted at a time stay in the store.
	KeepsDeleted func(at time.Time) bool

	// last is the content of the last snapshot, and head its head.
	last *engine.Pinned
	head *Archive

	salvaged *Archive // what withoutHead has found

	// These describe the snapshot that has begun. w stays after one that was abandoned.
	w      *archiveWriter
	pinned *engine.Pinned
	size   int64 // of the log when it began
	copied int64 // the offset up to which w has pinned
}

// Outdated reports whether a snapshot of pinned could change anything in the store.
func (s *Snapshotter) Outdated(pinned *engine.Pinned, generation int64, now time.Time) bool {
	return s.last == nil || generation != s.head.Generation || pinned.End != s.last.End || !pinned.Extends(s.last) ||
		len(s.kept(s.head.Earlier, s.head.Content, now)) < len(s.head.Earlier)
}

// HistoryBytes returns the size of the parts that only the earlier snapshots have.
func (s *Snapshotter) HistoryBytes() int64 {
	if s.head == nil {
		return 0
	}
	return s.head.historyBytes()
}

// Mark returns the mark of the last snapshot.
func (s *Snapshotter) Mark() operations.Mark {
	return operations.Mark{Start: s.head.Start, End: s.head.End, LastEpoch: s.last.EpochBefore(s.head.End), Snapshot: s.head.Content}
}

// Begin begins a snapshot of batches of the log, which must stay pinned until it is committed or abandoned.
// givesUp is true if it will replace records that the log lacks.
func (s *Snapshotter) Begin(ctx context.Context, pinned *engine.Pinned, cluster string, generation int64, now time.Time) (
	givesUp bool, _ error,
) {
	old, err := LoadSnapshot(ctx, s.Store, s.Partition)
	if manifest.Lost(err) {
		old, err = s.withoutHead(ctx, old)
	}
	if err != nil {
		return false, err
	}
	if givesUp, err = s.checkSuccession(old, pinned.End, generation); err != nil {
		return false, err
	}
	if old.version == "" && len(old.Parts) == 0 { // an empty head comes first, so that parts without a head show a loss
		if old.version, err = put(ctx, s.Store, old.prefix+headName, old, ""); err != nil {
			return false, err
		}
	}
	s.salvaged = nil
	w, err := newArchiveWriter(ctx, s.Store, old, now)
	if err != nil {
		return false, err
	}
	next := &w.next
	next.Cluster, next.Topic, next.Generation, next.LeaderEpoch = cluster, s.Log.TopicPartition().Topic, generation, s.LeaderEpoch
	if next.Earlier = old.versions(); givesUp {
		next.Earlier[len(next.Earlier)-1].KeepUntil = s.Majority.Latest(now).Add(s.Grace()).UTC()
	}
	deleted := pinned.Start > old.Start && old.Sequence > 0
	if givesUp {
		next.Earlier = withoutRemovedAfter(next.Earlier, pinned.Start)
	} else if deleted {
		next.Earlier = append(next.Earlier, old.below(pinned.Start, s.Majority.Latest(now)))
	}
	if s.w != nil {
		w.reuseUploads(s.w)
	}
	next.Start, w.end = pinned.Start, pinned.Start
	size := s.Log.Size()
	if s.last != nil && s.head.version == old.version && pinned.Extends(s.last) {
		w.keepParts(max(size-s.size, 1))
	}
	s.w, s.pinned, s.copied, s.size = w, pinned, w.end, size
	return givesUp, nil
}

// withoutHead is salvage, but reads the parts only once while the log is refused.
func (s *Snapshotter) withoutHead(ctx context.Context, lost *Archive) (*Archive, error) {
	left, err := s.Store.List(ctx, lost.prefix, "", 1)
	if err == nil && (len(left) == 0 || s.salvaged == nil || s.salvaged.version != lost.version) {
		s.salvaged, err = lost.salvage(ctx, s.Store)
	}
	return s.salvaged, err
}

// checkSuccession returns an error unless a snapshot of the log up to offset end may replace old.
func (s *Snapshotter) checkSuccession(old *Archive, end, generation int64) (givesUp bool, _ error) {
	wrote := max(old.Generation, 1)
	before := wrote
	if old == s.salvaged && len(old.Parts) > 0 { // its generation is unknown, but that of a later claim is its time in Unix seconds
		before = old.Parts[len(old.Parts)-1].Sequence / 1000
	}
	switch continues := old.isAncestorOf(s.Log); {
	case cmp.Or(cmp.Compare(wrote, generation), cmp.Compare(old.LeaderEpoch, s.LeaderEpoch)) > 0:
		return false, fmt.Errorf("%w: generation %d, leader epoch %d. %s", ErrLaterLeader, wrote, old.LeaderEpoch, LacksAdvice)
	case continues && old.End > end:
		return false, fmt.Errorf("the high watermark %d has not yet reached the end of the snapshot, offset %d", end, old.End)
	case continues:
		return false, nil
	case s.MayGiveUp(before, old.LeaderEpoch):
		return true, nil
	}
	return false, fmt.Errorf("%w, which ends at offset %d and is kept. %s", ErrLogLacks, old.End, LacksAdvice)
}

// ErrLaterLeader means that the writer no longer leads, or that its disk is an old copy.
var ErrLaterLeader = errors.New("a later leader has written the snapshot")

// ErrLogLacks means that the store keeps records which a leader's log does not have.
var ErrLogLacks = errors.New("the log has lost records of its backup")

// LacksAdvice says how an operator ends ErrLogLacks.
const LacksAdvice = "If this broker's disk is an old copy, restore the backup, or give up its newer records with kserver restore claim"

// isAncestorOf reports whether log continues the log of which a is a snapshot. If not, the snapshot may be the
// only copy of committed records.
func (a *Archive) isAncestorOf(log *engine.Log) bool {
	return a.End <= log.LogStartOffset() || a.End <= log.LogEndOffset() && a.sameLastRecord(log)
}

// sameLastRecord reports whether the log has or had the last record of a. An offset and a leader epoch identify a record.
func (a *Archive) sameLastRecord(log *engine.Log) bool {
	switch epoch := log.EpochForOffset(a.End - 1); {
	case a.LastEpoch == nil || *a.LastEpoch < 0:
		return epoch <= a.LeaderEpoch
	case epoch >= *a.LastEpoch:
		return epoch == *a.LastEpoch
	}
	// A replica that copied a compacted log does not know the epochs of the batches that were removed.
	batches, err := log.ReadBatches(a.End-1, readBytes)
	if err != nil {
		return false
	}
	b, _, err := recordbatch.Next(batches)
	return err == nil && b.BaseOffset() >= a.End
}

// kept returns the versions that a head with the given content keeps: those that were given up, for the grace period, those
// of the recovery points, and those with removed records.
func (s *Snapshotter) kept(versions []Version, content int64, now time.Time) (kept []Version) {
	now = s.Majority.Earliest(now)
	undoes := false // an older Removed version stays, so all later ones must
	for _, v := range versions {
		if v.Removed != nil {
			undoes = undoes || s.KeepsDeleted(v.Removed.At)
		}
		switch {
		case v.Removed != nil && !undoes:
		case v.Removed != nil, now.Before(v.KeepUntil), v.Sequence > 0 && v.Content != content && s.Needed(v.Content):
			kept = append(kept, v)
		}
	}
	return kept
}

// Copied reports whether the snapshot has all its parts.
func (s *Snapshotter) Copied() bool { return s.copied >= s.pinned.End }

// CopyPart adds the next part to the snapshot. If the store lacks that part, CopyPart first passes its size to admit,
// and does nothing unless that returns true.
func (s *Snapshotter) CopyPart(admit func(bytes int) bool) error {
	var part []byte
	end, copied := s.w.end, s.copied
	for len(part) < partBytes && copied < s.pinned.End {
		next, err := s.pinned.ReadSegment(copied, func(batches *io.SectionReader) (err error) {
			part, end, err = fillPart(part, batches, end, s.pinned.End)
			return err
		})
		if err != nil {
			return fmt.Errorf("reading the log at offset %d: %w", end, err)
		}
		if copied = next; len(part) >= partBytes {
			copied = end
		}
	}
	if len(part) > 0 {
		if err := s.w.addPart(part, end, admit); err != nil || s.w.end < end {
			return err
		}
	}
	s.copied = copied
	return nil
}

// fillPart appends batches until the part is full, and returns the offset after them. They must hold offsets from next up to end.
func fillPart(part []byte, batches *io.SectionReader, next, end int64) ([]byte, int64, error) {
	part = slices.Grow(part, int(min(batches.Size(), int64(partBytes-len(part)))))
	for b, err := range readBatches(batches, batches.Size()) {
		if err == nil && (b.NextOffset() <= next || b.NextOffset() > end) { // the CRC does not cover the base offset
			err = fmt.Errorf("%w: the offsets of a batch are out of order", engine.ErrCorrupt)
		}
		if err != nil {
			return nil, next, err
		}
		if part, next = append(part, b...), b.NextOffset(); len(part) >= partBytes {
			break
		}
	}
	return part, next, nil
}

// Commit replaces the head. It may succeed, and still return the error with which it failed to delete the old parts.
// After objstore.ErrConflict the snapshot must begin again. With keep, all its records stay like deleted ones.
func (s *Snapshotter) Commit(keep bool) (committed bool, _ error) {
	next := &s.w.next
	next.End, next.LastEpoch, next.Content = s.w.end, new(s.pinned.EpochBefore(s.w.end)), contentOf(next.Parts)
	repeated := slices.ContainsFunc(next.Earlier, func(v Version) bool { return v.Sequence == next.Sequence })
	if keep && !repeated {
		next.Earlier = append(next.Earlier, next.below(next.End, s.Majority.Latest(next.Written)))
	}
	next.Earlier = s.kept(next.Earlier, next.Content, next.Written)
	written, err := s.w.commit()
	if written == nil {
		return false, err
	}
	s.last, s.head = s.pinned, written
	s.w, s.pinned = nil, nil
	return true, err
}
