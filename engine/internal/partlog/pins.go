package partlog

import "slices"

// A Pin needs records that the log may be about to remove. Compaction, retention and deletion first ask it to detach, and the
// first two wait if it cannot. Package upload implements it. viewMu is not held during the calls.
type Pin interface {
	// NeededFrom returns the first offset that the log must keep, or NoOffset.
	NeededFrom() int64
	// Detach tries to raise NeededFrom to upTo. It may block on the disk. No lock of the log is held.
	Detach(upTo int64)
	// Truncated reports that the records from an offset on are about to be removed in any case.
	Truncated(offset int64)
}

// BeforeDeletion has f called before the log start offset rises to an offset, so that it can pin the records. It replaces an
// earlier f. No lock of the log is held during the calls, and the deletion may still fail.
func (l *Log) BeforeDeletion(f func(offset int64)) { l.tier.ensure().beforeDeletion.Store(&f) }

func (l *Log) announceDeletion(offset int64) {
	if f := l.tier.get().beforeDeletion.Load(); f != nil && offset > l.logStart.Load() {
		(*f)(min(offset, l.highWatermark.Load()))
	}
}

type pinList []Pin

// pins returns the pins of the log. viewMu must not be held.
func (l *Log) pins() pinList {
	t := l.tier.state.Load()
	if t == nil {
		return nil
	}
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return slices.Clone(t.pins)
}

// neededFrom is the lowest NeededFrom.
func (pins pinList) neededFrom() int64 {
	from := int64(NoOffset)
	for _, p := range pins {
		from = min(from, p.NeededFrom())
	}
	return from
}

// detach tries to make the pins independent of the log's segments below an offset, and reports whether they are.
func (pins pinList) detach(upTo int64) bool {
	all := true
	for _, p := range pins {
		if p.NeededFrom() < upTo {
			p.Detach(upTo)
			all = all && p.NeededFrom() >= upTo
		}
	}
	return all
}

func (pins pinList) truncate(offset int64) {
	for _, p := range pins {
		p.Truncated(offset)
	}
}
