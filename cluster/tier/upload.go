package tier

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"kserver/cluster/tier/manifest"
	"kserver/engine"
	"kserver/engine/objstore"
	"kserver/engine/producer"
	"kserver/internal/planted"
	"kserver/internal/throttle"
	"kserver/protocol/operations"
)

// uploadState is what a leader remembers of its next upload.
type uploadState struct {
	// unnamed is a segment whose objects are complete, but which the manifest may not name yet. It saves a
	// second upload after a failed manifest write.
	unnamed *manifest.Segment
	from    int64 // where the upload begins
	warned  bool  // it has logged that recovery points cut the topic's lag short
	// shareStart is the start of the manifest before retention first ran beside share. Its point keeps the segments from there on.
	share      *share
	shareStart int64
}

// upload copies the next sealed segment, or the rest of it, if it is due. For a recovery point it copies up to the cut.
func (l *leader) upload() (time.Duration, error) {
	from := l.written.End()
	if s := l.uploads.unnamed; s != nil && s.Base == from {
		return 0, l.appendSegment(*s)
	}
	l.uploads.unnamed = nil
	if from != l.uploads.from { // a reservation may be left for records that were deleted
		l.uploads.from = from
		l.cancelReservation()
	}
	if from < l.logStart() {
		return never, nil // retention empties the manifest first
	}
	l.m.points.inherit(l.task)
	s := l.settings.Load()
	held := s.CopyDisabled || s.lags() && !l.lagReached(s, from)
	l.delayed.Store(held)
	rescue := l.firstRescue() // before the share: a later one may end after the point
	share := l.unsettled()
	beforeShare := share != nil && from < share.pinned.Start
	switch {
	case rescue != nil && (s.CopyDisabled || from >= rescue.End):
		l.complete.Store(max(l.complete.Load(), rescue.began.UnixNano()))
		l.endRescue()
		return 0, nil
	case rescue != nil && beforeShare:
		return l.uploadRescue(rescue, from)
	case s.CopyDisabled: // the point leaves the topic out
		return never, nil
	case share != nil:
		return l.uploadShare(share, from)
	case held && rescue == nil:
		return l.sealIfDue(from) // only a sealed segment can reach the lag
	case l.m.points.awaitsPredecessor(l.task):
		return minBackoff, nil
	case rescue != nil:
		return l.uploadRescue(rescue, from)
	case from < l.log.LogStartOffset():
		return never, nil
	}
	if wait := l.quotaWait(); wait > 0 {
		return wait, nil
	}
	sealed, err := engine.UploadsOf(l.log).OpenSealed(from)
	if err != nil {
		return never, err
	}
	if sealed == nil {
		return l.sealIfDue(from)
	}
	defer sealed.Range.Release()
	return l.uploadSealed(from, sealed)
}

// uploadShare uploads the next part of a share, or settles it. No lag applies: a point that waited would put off the backup of the
// whole cluster, and one without the topic would split transactions.
func (l *leader) uploadShare(share *share, from int64) (time.Duration, error) {
	switch wait := l.quotaWait(); {
	case from >= share.pinned.End && share.inherited:
		return 0, l.settleInherited(share)
	case from >= share.pinned.End:
		l.settle(share)
		return 0, nil
	case wait > 0:
		return wait, nil
	}
	sealed, err := share.pinned.Open(from)
	switch {
	case errors.Is(err, engine.ErrOffsetOutOfRange), err != nil && share.result() != nil:
		share.settle(deletedEarly)
		return 0, nil
	case sealed == nil: // a transaction is open, or the last records are not yet committed
		return l.retryDelay(share), err
	}
	defer sealed.Range.Release()
	if l.delayed.Load() && !l.uploads.warned {
		l.uploads.warned = true
		l.logger().Warn("recovery points upload records before remote.copy.lag.ms or remote.copy.lag.bytes is reached: " +
			"to upload later, raise remote.log.backup.interval.ms and remote.log.upload.max.delay.ms")
	}
	if share.inherited && l.reservation == nil && l.m.quota.Pause(l.now()) == 0 {
		// The next leader would begin the wait again, so this upload comes first, and later ones wait for its bytes.
		l.m.quota.Reserve(sealed.Range.Len(), l.now())
		l.reservation = new(throttle.Reservation)
	}
	return l.uploadSealed(from, sealed)
}

// settle settles a share whose end the manifest has reached.
func (l *leader) settle(s *share) {
	m := l.written
	if m.End() != s.pinned.End || m.Start > l.logStart() {
		s.settle(outcome{failure: "its uploads have passed the point"})
		return
	}
	mark := operations.Mark{Start: max(m.Start, s.pinned.Start), End: m.End()}
	if s == l.uploads.share {
		mark.Start = max(min(l.uploads.shareStart, m.Start), s.pinned.Start)
	}
	if last, ok := m.Last(); ok {
		mark.LastEpoch = last.LastEpoch
	} else if mark.Start < mark.End {
		mark.LastEpoch = s.target.LastEpoch
	}
	l.fulfil(s, mark)
}

// uploadSealed uploads a segment from offset from on when the quota allows it, and adds it to the manifest.
func (l *leader) uploadSealed(from int64, sealed *engine.Sealed) (time.Duration, error) {
	if wait := l.reserveQuota(sealed.Range.Len()); wait > 0 {
		return wait, nil
	}
	segment, err := l.putSegment(from, sealed)
	if err != nil {
		l.sweepSoon()
		return never, err
	}
	l.uploads.unnamed, l.sent = &segment, l.sent+segment.Bytes
	l.m.counters.uploadedSegments.Add(1)
	l.m.counters.uploadedBytes.Add(segment.Bytes)
	return 0, l.appendSegment(segment)
}

// lags reports whether the topic delays its uploads.
func (s *Settings) lags() bool { return s.CopyLagMs != 0 && s.CopyLagBytes != 0 }

// lagReached reports whether the segment that holds offset from is sealed, and is as old as
// remote.copy.lag.ms or followed by remote.copy.lag.bytes (KIP-1241).
func (l *leader) lagReached(s *Settings, from int64) bool {
	cfg, lagMs, lagBytes := l.log.Config(), s.CopyLagMs, s.CopyLagBytes
	if lagMs < 0 {
		lagMs = cfg.LocalRetentionMs
	}
	if lagBytes < 0 {
		lagBytes = cfg.LocalRetentionBytes
	}
	segments := l.log.Segments()
	next := slices.IndexFunc(segments, func(s engine.SegmentInfo) bool { return s.BaseOffset > from })
	if next <= 0 {
		return false
	}
	var newer int64
	for _, s := range segments[next:] {
		newer += s.Size
	}
	age := l.now().UnixMilli() - segments[next-1].MaxTimestamp
	return lagMs >= 0 && (age < 0 || age >= lagMs) || lagBytes >= 0 && newer >= lagBytes
}

// sealIfDue rolls the active segment if the next record to upload is in it and has reached the time limit. A backup leaves the
// segment as it is, or retention would delete its first records earlier.
func (l *leader) sealIfDue(from int64) (time.Duration, error) {
	limit := l.m.cfg.TimeLimit
	pending, oldest := engine.UploadsOf(l.log).Pending(from)
	if limit <= 0 || pending == 0 || l.activeBase() > from {
		return never, nil
	}
	backupOnly := l.settings.Load().BackupOnly
	if complete := time.Unix(0, l.complete.Load()); backupOnly && complete.After(oldest) {
		oldest = complete
	}
	if left := limit - l.now().Sub(oldest); left > 0 {
		return left, nil
	}
	if backupOnly {
		if l.log.LastStableOffset() > from {
			l.rescueBelow(from + 1)
		}
		return time.Second, nil
	}
	return time.Second, l.log.Seal() // the segment can be uploaded when it is durable
}

// putSegment writes the records and the index of a segment.
func (l *leader) putSegment(from int64, sealed *engine.Sealed) (manifest.Segment, error) {
	x := &manifest.Index{
		End: sealed.End, Uploaded: l.latest().UnixMilli(), LastEpoch: sealed.LastEpoch(),
		Aborted: sealed.Aborted, Epochs: sealed.Epochs, Producers: sealed.Producers,
	}
	if planted.Is(planted.AbortsNotUploaded) {
		x.Aborted = nil
	}
	size := int64(sealed.Range.Len())
	records, err := verifyRecords(l.ctx, io.NewSectionReader(sealed.Range, sealed.Range.Offset(), size), from, sealed.End)
	damage, damaged := errors.AsType[*damageError](err)
	if damaged && !l.deleted {
		l.log.Verify(damage.offset, manifest.ChunkBytes) // starts the repair
	}
	if err == nil && records.end < sealed.End && !l.deleted {
		err = l.checkHole(records.end, sealed.End)
	}
	if damaged || errors.Is(err, engine.ErrCorrupt) {
		err = fmt.Errorf("%w. Uploads wait for a repair from another replica. If there is none, delete the records before offset %d, "+
			"which deletes all earlier records from the store too", err, sealed.End)
	}
	if err != nil {
		return manifest.Segment{}, err
	}
	// A snapshot inside a segment is replayed from the segment's start, and so has producers that have expired since.
	if known := l.log.Producers(); l.hasRole() { // otherwise the log may have been truncated or closed
		if x.Producers, err = producer.PruneSnapshot(x.Producers, known); err != nil {
			return manifest.Segment{}, err
		}
	}
	return l.putObjects(records, x, l.epoch)
}

// putObjects writes verified records, and then their index x, to which it adds the chunks. writer is the leader epoch in their name.
func (l *leader) putObjects(records *records, x *manifest.Index, writer int32) (manifest.Segment, error) {
	x.Chunks = records.chunks
	name, err := manifest.NewName(x.Chunks[0].Base, writer, l.m.cfg.Random)
	if err != nil {
		return manifest.Segment{}, err
	}
	s, index := x.Encode(name)
	if _, _, err := manifest.DecodeIndex(name, index); err != nil || s.IndexBytes > manifest.MaxIndexBytes {
		return s, errors.Join(errors.New("the index of the segment could not be read back"), err)
	}
	if err := l.put(l.p.id.LogKey(s), records, s.Bytes); err != nil && !planted.Is(planted.UploadTrusted) {
		return s, err
	}
	return s, l.put(l.p.id.IndexKey(s), bytes.NewReader(index), s.IndexBytes)
}

// checkHole fails, and starts the repair, if the offsets from the end of a segment's batches up to the next
// segment were lost and not compacted. Other replicas would delete their copies if the store claimed them.
func (l *leader) checkHole(from, end int64) error {
	info, err := l.log.Read(from, 1, end, false)
	if info.Range != nil {
		info.Range.Release()
	}
	return err
}

// put writes an immutable object. Its name is new, so the write needs no condition.
func (l *leader) put(key string, body io.ReaderAt, size int64) error {
	_, err := l.m.cfg.Store.Put(l.ctx, key, body, size, objstore.Condition{})
	return err
}

// appendSegment writes the manifest with one more segment.
func (l *leader) appendSegment(s manifest.Segment) error {
	next := *l.written
	next.Tail = slices.Concat(next.Tail, []manifest.Segment{s})
	if err := next.WritePages(l.ctx, l.m.cfg.Store, l.m.cfg.Random); err != nil {
		l.sweepSoon()
		return err
	}
	if err := l.write(next); err != nil {
		return err
	}
	l.uploads.unnamed = nil
	return nil
}

// activeBase returns the first offset of the log's active segment.
func (l *leader) activeBase() int64 {
	segments := l.log.Segments()
	if len(segments) == 0 {
		return 0
	}
	return segments[len(segments)-1].BaseOffset
}
