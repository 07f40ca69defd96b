package tier

import (
	"errors"
	"slices"
	"time"

	"kserver/cluster/tier/manifest"
	"kserver/internal/planted"
)

// expire drops the oldest remote segments that retention.ms, retention.bytes or DeleteRecords have
// passed from the manifest: at most one page of them. It deletes those whose time in the store is over.
func (l *leader) expire() (time.Duration, error) {
	if s := l.unsettled(); s != nil && s != l.uploads.share {
		l.uploads.share, l.uploads.shareStart = s, l.written.Start
	}
	if !l.written.Empty() { // the high watermark may have been too low for adoptStart
		if err := l.raiseStart(min(l.written.Start, l.log.HighWatermark())); err != nil {
			return never, err
		}
	}
	segments, err := l.firstSegments()
	if manifest.Lost(err) && l.written != nil && l.written.Pages[0].End <= l.logStart() {
		next := *l.written
		next.Pages = next.Pages[1:] // DeleteRecords is the way past a page that cannot be rebuilt
		l.sweepSoon()
		return 0, l.writeStart(next)
	}
	if err != nil {
		return never, err
	}
	next := *l.written
	n := l.expired(segments)
	if n == 0 {
		start := l.logStart()
		startMoved := start > next.Start || (start < next.Start && next.Empty())
		if startMoved || len(l.unexpired(next.Deleted)) < len(next.Deleted) {
			err = l.writeStart(next)
		}
		return never, errors.Join(err, l.deleteDropped())
	}
	if err := l.raiseStart(segments[n-1].End); err != nil {
		return never, err
	}
	var keys []string
	switch {
	case len(next.Pages) == 0:
		next.Tail = slices.Clone(segments[n:])
	case n < len(segments):
		next.Pages = slices.Concat([]manifest.Page{next.Pages[0].Narrow(segments[n:])}, next.Pages[1:])
		l.oldest = segments[n]
	default:
		keys = append(keys, l.p.id.PageKey(next.Pages[0]))
		next.Pages = next.Pages[1:]
	}
	if err := l.writeStart(next); err != nil {
		return never, err
	}
	l.m.counters.expired.Add(int64(n))
	l.logger().Info("deleting remote segments", "segments", n, "logStartOffset", l.written.Start)
	l.dropped = append(l.dropped, segments[:n]...)
	return 0, l.deleteDropped(keys...)
}

// deletionSlots is the number of steps in which deleted records expire within remote.log.backup.retention.ms.
const deletionSlots = 96

// deletedBelow returns Manifest.Deleted for the successor of m, which starts at an offset.
func (l *leader) deletedBelow(m *manifest.Manifest, start int64) []manifest.Deletion {
	slotMs := max(1, l.m.points.retention().Milliseconds()/deletionSlots)
	return l.unexpired(m.DeletedBelow(start, l.latest().UnixMilli(), slotMs))
}

// unexpired returns the deletions whose records stay in the store.
func (l *leader) unexpired(deleted []manifest.Deletion) []manifest.Deletion {
	if i := slices.IndexFunc(deleted, func(d manifest.Deletion) bool { return l.keepsDeleted(time.UnixMilli(d.At)) }); i >= 0 {
		return deleted[i:]
	}
	return nil
}

// keepsDeleted reports whether the records that were deleted at a time stay in the store.
func (t *task) keepsDeleted(at time.Time) bool {
	retention, copying, knownAt := t.m.points.retentionFor(t)
	known := !knownAt.IsZero()
	switch {
	case known && retention == 0: // this also erases what a clock that was ahead has dated
		return false
	case !known || copying:
		return true
	}
	if planted.Is(planted.DeletedTooEarly) {
		retention /= 4
	}
	asOf := t.earliest().Add(knownAt.Sub(t.now())) // a copy may have begun since the points were read
	return asOf.Sub(at) < retention
}

// deleteDropped deletes the dropped segments that have expired and that no recovery point needs, together with other objects.
func (l *leader) deleteDropped(keys ...string) error {
	if l.written == nil { // the store may have a manifest that keeps them
		return nil
	}
	needs := l.m.points.needsOf(l.task)
	l.dropped = slices.DeleteFunc(l.dropped, func(s manifest.Segment) bool {
		if len(keys)+2 > listLimit || l.written.KeepsDeleted(s) || needs.overlap(s) {
			return false
		}
		keys = append(keys, l.p.id.IndexKey(s), l.p.id.LogKey(s))
		return true
	})
	l.historyBytes.Store(bytesOf(l.dropped))
	if len(keys) == 0 {
		return nil
	}
	err := l.m.cfg.Store.Delete(l.ctx, keys...)
	if err != nil {
		l.sweepSoon()
	}
	return err
}

// trail is all that the leader of a rehearsal does: it gives up the records that the bucket's owner has deleted.
// A read that misses an object has fetched the new manifest.
func (l *leader) trail() error {
	if m := l.p.known.Load(); m != nil {
		return l.raiseStart(min(m.Start, l.log.LocalLogStartOffset()))
	}
	return nil
}

// firstSegments returns the segments of the first page, or the tail if there are no pages. It reads no page
// if it knows that the first segment stays.
func (l *leader) firstSegments() ([]manifest.Segment, error) {
	if len(l.written.Pages) == 0 {
		return l.written.Tail, nil
	}
	if known := []manifest.Segment{l.oldest}; l.oldest.Name != "" && l.oldest.Base == l.written.Base() && l.expired(known) == 0 {
		return known, nil
	}
	segments, err := l.loadOrRepairPage(l.written.Pages[0])
	if err == nil {
		l.oldest = segments[0]
	}
	return segments, err
}

// writeStart writes next with the log's start offset.
func (l *leader) writeStart(next manifest.Manifest) error {
	start := l.logStart()
	if !next.Empty() {
		start = min(max(start, next.Start), next.End())
	}
	next.Start, next.Deleted = start, l.deletedBelow(l.written, start)
	next.CutDeleted()
	return l.write(next)
}

// expired returns how many of the first segments of the manifest are to be deleted. As in Kafka, the size
// of the log is that of the remote segments and of the local records that follow them, and a segment is
// deleted only if the rest still reaches retention.bytes.
func (l *leader) expired(segments []manifest.Segment) int {
	cfg, start, highWatermark, now := l.log.Config(), l.logStart(), l.log.HighWatermark(), l.earliest().UnixMilli()
	maxMs, excess := cfg.RetentionMsAt(now), int64(-1)
	if cfg.Delete && cfg.RetentionBytes >= 0 {
		excess = l.written.Bytes() - cfg.RetentionBytes
		// A local segment that is uploaded in part does not count: counting a byte twice would delete too much.
		for _, local := range l.log.Segments() {
			if local.BaseOffset >= l.written.End() {
				excess += local.Size
			}
		}
	}
	for i, s := range segments {
		newest := s.Uploaded
		if s.MaxTimestamp >= 0 && !cfg.CountsFromAppend(now) { // the upload is the only bound of the append that the bucket has
			newest = min(newest, s.MaxTimestamp)
		}
		tooOld := maxMs >= 0 && now-newest > maxMs
		pastLimit := (tooOld || excess >= s.Bytes) && s.End <= l.log.RetentionEnd() && !l.settings.Load().BackupOnly
		if s.End > highWatermark || (s.End > start && !pastLimit) {
			return i
		}
		excess -= s.Bytes
	}
	return len(segments)
}
