package backup

import (
	"slices"
	"time"
)

// slotOf returns the period in which one point of an age is enough. Each period is a multiple of the shorter ones, so the
// first point of a day has also been the first of its hour.
func slotOf(age time.Duration) time.Duration {
	switch {
	case age >= 48*time.Hour:
		return 24 * time.Hour
	case age >= time.Hour:
		return time.Hour
	case age >= 5*time.Minute:
		return time.Minute
	case age >= 10*time.Second:
		return time.Second
	}
	return 0
}

// staleReport is how old a command's knowledge of the newest point may be.
const staleReport = 5 * time.Second

// Thin keeps the first point of each slot, and the points that are not Spare. It also keeps each point that was the newest within
// staleReport before one of those, because a command may have named it.
func (p *Points) Thin(now time.Time) {
	named := make([]bool, len(p.History))
	var pinned *Point // the next one that is not Spare
	for i, point := range slices.Backward(p.History) {
		beforeSafe := i+1 == len(p.History) // it is not known yet whether that one is spare
		named[i] = !point.Spare || beforeSafe || (pinned != nil && pinned.Taken.Sub(p.History[i+1].Taken) < staleReport)
		if !point.Spare {
			pinned = point
		}
	}
	var kept []*Point
	var first *Point // of the slot
	for i, point := range p.History {
		slot := slotOf(now.Sub(point.Taken))
		if first == nil || !point.Taken.Truncate(slot).Equal(first.Taken.Truncate(slot)) {
			first = point
		}
		if point == first || named[i] {
			kept = append(kept, point)
		}
	}
	p.History = kept
}
