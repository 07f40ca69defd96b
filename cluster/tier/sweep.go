package tier

import (
	"slices"
	"time"

	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
)

const (
	// listLimit is the number of keys in one listing, and the most that S3 returns.
	listLimit = 1000
	// sweepIntervals is the delay, in task intervals, of a sweep after an event that may leave objects.
	sweepIntervals = 10
	// sweepPeriod is the time between other sweeps. They find the writes that took effect after they failed.
	sweepPeriod = 24 * time.Hour
)

// sweepState is the progress of a leader's sweeps.
type sweepState struct {
	due   time.Time // when the next sweep begins
	begun bool
	after string // the last key that the sweep has seen, if it has begun
}

func (l *leader) sweepSoon() {
	if soon := l.now().Add(sweepIntervals * l.m.cfg.Interval); l.sweeps.due.IsZero() || soon.Before(l.sweeps.due) {
		l.sweeps.due = soon
	}
}

// keepsUnnamed reports whether segments that have left the manifest, other than by retention or a merge, must stay.
func (l *leader) keepsUnnamed() bool {
	until := time.UnixMilli(l.written.KeepUntil)
	return l.written.KeepUntil > 0 && (l.earliest().Before(until) || l.m.points.keepsBefore(until))
}

// sweep continues a sweep, or begins one that is due.
func (l *leader) sweep() (time.Duration, error) {
	s, now := &l.sweeps, l.now()
	if s.due.IsZero() {
		s.due = now.Add(sweepPeriod)
	}
	if l.uploads.unnamed != nil || l.keepsUnnamed() || !s.begun && now.Before(s.due) {
		return never, nil
	}
	if !s.begun {
		s.begun, s.due = true, now.Add(sweepPeriod)
	}
	_, err := l.sweepSome()
	if err != nil { // do not hold up the uploads with a backoff at every step
		s.begun, s.after = false, ""
		l.sweepSoon()
	}
	return 0, err
}

// sweepSome lists the next keys, and deletes the objects that the manifest does not name. It reports
// whether it has reached the last key.
func (l *leader) sweepSome() (complete bool, _ error) {
	store := l.m.cfg.Store
	listed, err := store.List(l.ctx, l.p.id.Prefix(), l.sweeps.after, listLimit)
	if err != nil {
		return false, err
	}
	// A later leader uploads only after it has replaced the manifest. So if the manifest is still this
	// leader's after the listing, no listed object is a later leader's.
	_, version, err := manifest.Load(l.ctx, store, l.p.id)
	if err != nil && !manifest.Lost(err) {
		return false, err
	}
	if err != nil || version != l.version {
		l.written = nil
		return false, nil
	}
	keys, err := l.leftovers(listed)
	if err == nil && len(keys) > 0 {
		err = store.Delete(l.ctx, keys...)
	}
	if err != nil {
		return false, err
	}
	l.m.counters.swept.Add(int64(len(keys)))
	if len(listed) < listLimit {
		l.sweeps.begun, l.sweeps.after = false, ""
		return true, nil
	}
	l.sweeps.after = listed[len(listed)-1].Key
	return false, nil
}

// leftovers returns the keys of the listed objects that the manifest does not name. It leaves keys of
// other forms alone, and segments past its end.
func (l *leader) leftovers(listed []objstore.Info) (keys []string, err error) {
	var loaded manifest.Page
	var inPage []manifest.Segment
	for _, info := range listed {
		o, ok := l.p.id.ParseKey(info.Key)
		if !ok {
			continue
		}
		if o.Suffix == manifest.PageSuffix {
			if !slices.ContainsFunc(l.written.Pages, func(p manifest.Page) bool { return p.Name == o.Name }) {
				keys = append(keys, info.Key)
			}
			continue
		}
		// Unless this leader's own upload has failed, such records may be the only copy, of which the manifest is too old to know.
		own := o.LeaderEpoch == l.epoch && o.Base >= l.log.LocalLogStartOffset() && o.Base < l.log.LogEndOffset()
		if l.enabled && o.Base >= l.written.End() && !own && !l.mayGiveUp(l.written.Generation, o.LeaderEpoch) {
			continue
		}
		segments := l.written.Tail
		if page, ok := l.written.FindPage(o.Base); ok {
			if page != loaded { // keys are sorted by offset, so each page is read once
				if inPage, err = l.loadOrRepairPage(page); err != nil {
					return nil, err
				}
			}
			loaded, segments = page, inPage
		}
		if s, _ := manifest.Find(segments, o.Base); s.Name == o.Name {
			continue
		}
		if stays, err := l.staysDropped(o); err != nil {
			return nil, err
		} else if !stays {
			keys = append(keys, info.Key)
		}
	}
	return keys, nil
}

// staysDropped reports whether an unnamed object is of a dropped segment. It takes over those of earlier leaders.
func (l *leader) staysDropped(o manifest.Object) (bool, error) {
	if !l.enabled || o.Base >= l.written.Base() {
		return false, nil
	}
	if slices.ContainsFunc(l.dropped, func(s manifest.Segment) bool { return s.Name == o.Name }) {
		return true, nil
	}
	s, err := manifest.LoadSegment(l.ctx, l.m.cfg.Store, l.p.id, o.Name)
	if manifest.Lost(err) { // an operator may put the index back
		s, err = manifest.Segment{Name: o.Name, Base: o.Base, End: l.written.Base()}, nil
	}
	if err != nil || (!l.written.KeepsDeleted(s) && !l.m.points.needsOf(l.task).overlap(s)) {
		return false, err
	}
	l.dropped = append(l.dropped, s)
	return true, nil
}
