package backup

import (
	"context"
	"slices"
	"time"

	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol/recordbatch"
)

// Removed marks a Version that stays for a Copy, because later snapshots lack its records: the log start has passed them, or the
// topic has begun to compact more.
type Removed struct {
	// Start and End are the offsets for which the version stays; End is exclusive. Its parts may have more.
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	// At is the time from which it counts as deleted.
	At time.Time `json:"at"`
}

// below returns the version that keeps the records of a before an offset.
func (a *Archive) below(offset int64, at time.Time) Version {
	parts := a.Parts
	if i := slices.IndexFunc(parts, func(p Part) bool { return p.End >= offset }); i >= 0 {
		parts = parts[:i+1]
	}
	return Version{Sequence: a.Sequence, Parts: parts, Content: contentOf(parts), Removed: &Removed{a.Start, min(offset, a.End), at.UTC()}}
}

// withoutRemovedAfter drops the Removed versions with records from an offset on, for a log that gets other records there.
func withoutRemovedAfter(versions []Version, offset int64) []Version {
	return slices.DeleteFunc(versions, func(v Version) bool { return v.Removed != nil && v.Removed.End > offset })
}

// piece is a range of offsets that a copy takes from one version.
type piece struct {
	Removed
	parts []Part
}

// pieces returns the ranges of a copy in their order. Each offset comes from the oldest version that has it, which is the least
// compacted. Offsets between two pieces were deleted before their upload. The last piece has records, unless it is the only one.
func (a *Archive) pieces() (pieces []piece) {
	for _, v := range append(slices.Clip(a.Earlier), a.below(a.End, a.Written)) {
		if v.Removed == nil {
			continue
		}
		p := piece{*v.Removed, v.Parts}
		if len(pieces) > 0 {
			p.Start = max(p.Start, pieces[len(pieces)-1].End)
		}
		if len(pieces) == 0 || (p.Start < p.End && len(p.parts) > 0) {
			pieces = append(pieces, p)
		}
	}
	return pieces
}

// withRemoved changes the description of a into that of its pieces.
func (a *Archive) withRemoved(s *Stored) {
	pieces := a.pieces()
	s.Start, s.End, s.Bytes = pieces[0].Start, pieces[0].Start, 0
	for _, p := range pieces {
		s.Gaps, s.End = s.Gaps+p.Start-s.End, p.End
		for _, part := range p.parts {
			if part.End > p.Start {
				s.Bytes += part.Bytes
			}
		}
	}
	s.Missed, s.Spans = a.End-s.End, pieces[len(pieces)-1].At.Sub(pieces[0].At)
}

// readPieces passes each batch of the pieces to f once, in order. It calls atGap before a piece that follows a gap.
func (a *Archive) readPieces(ctx context.Context, store objstore.Store, atGap func(), f func(recordbatch.Batch) error) error {
	pieces, next := a.pieces(), int64(0)
	for i, p := range pieces {
		if i > 0 && pieces[i-1].End < p.Start {
			atGap()
		}
		err := (&Archive{prefix: a.prefix, Parts: p.parts}).Read(ctx, store, max(next, p.Start), func(b recordbatch.Batch) error {
			if b.BaseOffset() >= p.End {
				return nil
			}
			next = b.NextOffset()
			return f(b)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// undecided returns the base offsets of the batches whose transaction is open at a gap. Its marker may have been in the gap, and the
// producer's next marker must not decide it.
func (a *Archive) undecided(ctx context.Context, store objstore.Store) (map[int64]bool, error) {
	open, found := map[int64][]int64{}, map[int64]bool{}
	atGap := func() {
		for _, offsets := range open { // the order has no effect
			for _, offset := range offsets {
				found[offset] = true
			}
		}
	}
	return found, a.readPieces(ctx, store, atGap, func(b recordbatch.Batch) error {
		if b.IsControl() {
			delete(open, b.ProducerID())
		} else if b.IsTransactional() {
			open[b.ProducerID()] = append(open[b.ProducerID()], b.BaseOffset())
		}
		return nil
	})
}

// writePieces is writeSnapshot with the records of the Removed versions. Their parts overlap, so it writes new ones.
func (c *Copy) writePieces(ctx context.Context, store objstore.Store, from *Archive, stored *Stored, to manifest.Partition) error {
	w, err := newArchiveWriter(ctx, store, &Archive{prefix: snapshotPrefix(to)}, from.Written)
	if err != nil {
		return err
	}
	var undecided map[int64]bool
	if stored.Gaps > 0 {
		undecided, err = from.undecided(ctx, store)
		if err != nil {
			return err
		}
	}
	a := &w.next
	a.Cluster, a.Topic, a.Generation, a.LeaderEpoch = from.Cluster, c.Name, from.Generation, from.LeaderEpoch
	a.Start, w.end = stored.Start, stored.Start
	err = from.readPieces(ctx, store, func() {}, func(b recordbatch.Batch) error {
		if undecided[b.BaseOffset()] {
			return nil
		}
		a.LastEpoch = new(b.PartitionLeaderEpoch())
		return w.add(b)
	})
	if err == nil {
		err = w.endPart()
	}
	if err != nil {
		return err
	}
	a.End, a.Content = w.end, contentOf(a.Parts)
	_, err = put(ctx, store, a.prefix+headName, a, "")
	return err
}
