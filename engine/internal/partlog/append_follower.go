package partlog

import (
	"fmt"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
)

// AppendAsFollower appends batches exactly as the leader wrote them, including offsets and epochs. b
// holds one or more batches; a trailing partial batch is ignored. Offsets may have gaps but must not
// be below the log end offset. leaderEpoch is the epoch of the leader that b was fetched from; no
// batch may have a newer one.
//
// Errors: ErrFencedEpoch, ErrUnexpectedOffset, *recordbatch.InvalidError, ErrStorage, ErrLogClosed. On
// error, no part of b is in the log, unless b reaches 2^31 offsets past the log end: then its first batches may be.
func (l *Log) AppendAsFollower(b []byte, leaderEpoch int32) (AppendInfo, error) {
	return l.AsFollower(leaderEpoch).Replicate(place.OnWorker, b, nil)
}

// Replicate is AppendAsFollower in any place, and as part of g unless that is nil. A leader uses it to copy its records from a backup
// or from another cluster. On a loop, it fails with ErrWouldBlock unless a write to the page cache is enough.
func (w Writer) Replicate(here place.Place, b []byte, g *CommitGroup) (AppendInfo, error) {
	o := AppendOptions{LeaderEpoch: w.epoch, Origin: originReplication, Place: here, Group: g}
	a := pendingAppend{AppendOptions: o, log: w.log, role: w.role}
	return a.run(b)
}

// replicate is the part of a follower's append that holds no lock. It needs no slot of an isolated directory, which has its own fetchers.
func (a *pendingAppend) replicate(b []byte, open bool) (err error) {
	l := a.log
	if !open {
		if err := l.prepareForAppends(); err != nil {
			return err
		}
	}
	a.batches, err = checkBatches(b)
	if err != nil {
		return err
	}
	end := l.logEnd.Load()
	if len(a.batches) == 0 {
		a.info.FirstOffset, a.info.LastOffset, a.info.LogStartOffset = end, end-1, l.logStart.Load()
		return nil
	}
	sum := a.batches.summary()
	switch fits := ondisk.FitsSegment(end, sum.last); {
	case fits && a.Place.MayWait():
		return a.slowPath()
	case fits:
		return a.fastPath()
	case !a.Place.MayWait():
		return blockedByRoll
	}
	// Together, the batches could leave a gap that only the last of them justifies, and a truncation could remove that one.
	for _, batch := range a.batches.all() {
		a.batches = checkedBatches(batch)
		if err := a.slowPath(); err != nil {
			return err
		}
	}
	a.info.FirstOffset = sum.first
	return nil
}

// checkOffsets verifies that the batches follow the log's end, and are from no later epoch than their leader. appendMu is held.
func (a *pendingAppend) checkOffsets() error {
	l := a.log
	a.cfg = l.cfg.Load()
	next := l.logEnd.Load()
	for _, batch := range a.batches.all() {
		if batch.BaseOffset() < next {
			return fmt.Errorf("%w: %s: batch starts at offset %d, but the log end offset is %d",
				ErrUnexpectedOffset, l.tp, batch.BaseOffset(), next)
		}
		if batch.PartitionLeaderEpoch() > a.LeaderEpoch {
			return fmt.Errorf("%w: %s: batch has leader epoch %d, which is newer than the leader's epoch %d",
				ErrFencedEpoch, l.tp, batch.PartitionLeaderEpoch(), a.LeaderEpoch)
		}
		next = batch.NextOffset()
	}
	return nil
}
