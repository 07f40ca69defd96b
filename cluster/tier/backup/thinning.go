package backup

import "time"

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

// Thin keeps the first point of each slot, and the points that are not Spare. It also keeps the point before each of those: a command
// that names the newest point may not have heard of the next one yet.
func (p *Points) Thin(now time.Time) {
	var kept []*Point
	var first *Point // of the slot
	for i, point := range p.History {
		slot := slotOf(now.Sub(point.Taken))
		if first == nil || !point.Taken.Truncate(slot).Equal(first.Taken.Truncate(slot)) {
			first = point
		}
		nextIsSpare := i+1 < len(p.History) && p.History[i+1].Spare
		if point == first || !point.Spare || !nextIsSpare {
			kept = append(kept, point)
		}
	}
	p.History = kept
}
