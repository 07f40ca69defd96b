package backup

import (
	"bufio"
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
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// readBytes is how much of a log is read at a time.
const readBytes = 64 << 10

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
	Grace     time.Duration

	// last is the content of the last snapshot. The other fields describe its head.
	generation int64
	last       *engine.Pinned
	version    string
	expiry     time.Time

	salvaged *Archive // what withoutHead has found

	// These describe the snapshot that has begun. w stays after one that was abandoned.
	w      *archiveWriter
	pinned *engine.Pinned
	copied int64 // bytes of pinned
}

// Outdated reports whether there is a reason for a new snapshot.
func (s *Snapshotter) Outdated(generation int64, now time.Time) bool {
	return s.last == nil || generation != s.generation || s.last.Outdated() || passed(s.expiry, now)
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
	if next.Earlier, err = s.keptVersions(ctx, old, givesUp, now); err != nil {
		return false, err
	}
	if s.w != nil {
		w.reuseUploads(s.w)
	}
	next.Start, w.end = pinned.Start, pinned.Start
	if s.last != nil && s.version == old.version && pinned.Extends(s.last) {
		w.keepFullParts()
	}
	s.w, s.pinned, s.copied = w, pinned, next.Bytes()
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
		return false, fmt.Errorf("a later leader has written the snapshot: generation %d, leader epoch %d. %s", wrote, old.LeaderEpoch,
			LacksAdvice)
	case continues && old.End > end:
		return false, fmt.Errorf("the high watermark %d has not yet reached the end of the snapshot, offset %d", end, old.End)
	case continues:
		return false, nil
	case s.MayGiveUp(before, old.LeaderEpoch):
		return true, nil
	}
	return false, fmt.Errorf("%w, which ends at offset %d and is kept. %s", ErrLogLacks, old.End, LacksAdvice)
}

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

// keptVersions returns the versions whose parts the successor of old keeps: those that were given up, for the grace
// period, and those of the group offsets that the Checkpoints name, or may be about to name.
func (s *Snapshotter) keptVersions(ctx context.Context, old *Archive, givesUp bool, now time.Time) (kept []Version, _ error) {
	versions := old.versions()
	if givesUp {
		versions[len(versions)-1].KeepUntil = now.Add(s.Grace).UTC()
	}
	var named []int
	if s.Log.TopicPartition().Topic == protocol.ConsumerOffsetsTopic {
		c, err := LoadCheckpoints(ctx, s.Store, s.Partition.TopicID)
		if err != nil && !manifest.Lost(err) {
			return nil, err
		}
		named = []int{c.Safe.find(s.Partition.Index, versions), c.Pending.find(s.Partition.Index, versions), len(versions) - 1}
	}
	for i, v := range versions {
		if passed(v.KeepUntil, now) {
			v.KeepUntil = time.Time{}
		}
		if !v.KeepUntil.IsZero() || slices.Contains(named, i) {
			kept = append(kept, v)
		}
	}
	return kept, nil
}

// Copied reports whether the snapshot has all its parts.
func (s *Snapshotter) Copied() bool { return s.copied >= s.pinned.Size() }

// CopyPart adds the next part to the snapshot. If the store lacks that part, CopyPart first passes its size to admit,
// and does nothing unless that returns true.
func (s *Snapshotter) CopyPart(admit func(bytes int) bool) error {
	batches, end, err := readPart(s.pinned.Reader(s.copied), s.pinned.Size()-s.copied, s.w.end, s.pinned.End)
	if err != nil {
		return err
	}
	err = s.w.addPart(batches, end, admit)
	s.copied = s.w.next.Bytes()
	return err
}

// readPart reads and verifies the batches of one part, and returns the offset after them. from has left bytes, which
// hold the offsets from next up to end.
func readPart(from io.Reader, left, next, end int64) (part []byte, _ int64, _ error) {
	r := bufio.NewReaderSize(from, int(min(left, readBytes)))
	part = make([]byte, 0, min(left, partBytes))
	for len(part) < partBytes && int64(len(part)) < left {
		header, err := r.Peek(recordbatch.LengthOverhead)
		if err != nil {
			return nil, 0, fmt.Errorf("reading the log at offset %d: %w", next, err)
		}
		at := len(part)
		size, err := recordbatch.PeekSize(header)
		if err != nil || int64(at+size) > left {
			return nil, 0, fmt.Errorf("%w: no complete batch at offset %d", engine.ErrCorrupt, next)
		}
		part = slices.Grow(part, size)[:at+size]
		if _, err := io.ReadFull(r, part[at:]); err != nil {
			return nil, 0, fmt.Errorf("reading the log at offset %d: %w", next, err)
		}
		b, _, err := recordbatch.Next(part[at:])
		if err == nil {
			err = b.CheckCRC()
		}
		if err == nil && (b.NextOffset() <= next || b.NextOffset() > end) { // the CRC does not cover the base offset
			err = errors.New("its offsets are out of order")
		}
		if err != nil {
			return nil, 0, fmt.Errorf("%w: the batch at offset %d: %w", engine.ErrCorrupt, next, err)
		}
		next = b.NextOffset()
	}
	return part, next, nil
}

// Commit replaces the head. It may succeed, and still return the error with which it failed to delete the old parts.
// After objstore.ErrConflict the snapshot must begin again.
func (s *Snapshotter) Commit() (committed bool, _ error) {
	s.w.next.End, s.w.next.LastEpoch = s.w.end, new(s.Log.EpochForOffset(s.w.end-1))
	written, err := s.w.commit()
	if written == nil {
		return false, err
	}
	s.last, s.generation, s.version, s.expiry = s.pinned, written.Generation, written.version, written.expiry()
	s.w, s.pinned = nil, nil
	return true, err
}
