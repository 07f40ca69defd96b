package link

import (
	"sync/atomic"
	"time"

	"kserver/protocol/operations"
)

const (
	// A rate covers between one and two ratePeriods, and is unknown until it covers minRatePeriod.
	ratePeriod, minRatePeriod = 5 * time.Second, time.Second
	// maxWatchGap is the longest time without news from the source after which the rates are still known.
	maxWatchGap = 5 * time.Second
	// doubtPeriod is how long a forwarded batch without a response is expected to take to appear.
	doubtPeriod = 2 * time.Second
)

// traffic counts the offsets that the source's partitions of one topic have gained while this broker led their mirrors, and
// these forwarded. It only grows.
type traffic struct{ forwarded, direct atomic.Int64 }

// tally is the offsets that a watch has counted up to a time.
type tally struct {
	at                time.Time
	forwarded, direct int64
}

// watch is what one leader can tell the operator about the recent records of a partition. It is zero until it begins. If it cannot
// tell whether a record is a direct one, it begins again, so that it claims neither a record nor a time without one.
type watch struct {
	// from is the source's end when forwarding began.
	from int64
	// since is when it last began. lastDirect is when it last found a direct record after that, or zero. After a gap, the record
	// may be older: that errs on the safe side of a promotion.
	since, lastDirect time.Time
	// Until doubtUntil, an offset that seems direct may be a forwarded one whose response this leader has not got.
	doubtUntil time.Time
	// The rates are the difference of latest and older. newer replaces older next.
	older, newer, latest tally
}

func beginWatch(end int64, now time.Time) watch {
	t := tally{at: now}
	return watch{from: end, since: now, older: t, newer: t, latest: t}
}

func (w *watch) begun() bool { return !w.since.IsZero() }

func (w *watch) doubt(now time.Time) { w.doubtUntil = now.Add(doubtPeriod) }

// note adds the offsets that have arrived since the last call.
func (w *watch) note(forwarded, direct int64, now time.Time) {
	if !w.begun() {
		return
	}
	gap := now.Sub(w.latest.at) > maxWatchGap
	unsure := direct > 0 && now.Before(w.doubtUntil)
	w.latest = tally{now, w.latest.forwarded + forwarded, w.latest.direct + direct}
	switch {
	case unsure:
		w.since, w.lastDirect = now, time.Time{}
	case direct > 0:
		w.lastDirect = now
	}
	switch {
	case gap || unsure:
		w.older, w.newer = w.latest, w.latest
	case now.Sub(w.newer.at) >= ratePeriod:
		w.older, w.newer = w.newer, w.latest
	}
}

// recent returns nil if the watch has no current news.
func (w *watch) recent(now time.Time) *operations.RecentTraffic {
	if !w.begun() || now.Sub(w.latest.at) > maxWatchGap {
		return nil
	}
	r := &operations.RecentTraffic{
		ForwardedRate: operations.Unknown, DirectRate: operations.Unknown, LastDirectMs: operations.Unknown,
		WatchedMs: max(0, now.Sub(w.since).Milliseconds()),
	}
	if !w.lastDirect.IsZero() {
		r.LastDirectMs = max(0, now.Sub(w.lastDirect).Milliseconds())
	}
	if period := w.latest.at.Sub(w.older.at); period >= minRatePeriod {
		r.ForwardedRate = float64(w.latest.forwarded-w.older.forwarded) / period.Seconds()
		r.DirectRate = float64(w.latest.direct-w.older.direct) / period.Seconds()
	}
	return r
}

// addRecent combines the reports on two sets of partitions. nil is unknown.
func addRecent(a, b *operations.RecentTraffic) *operations.RecentTraffic {
	if a == nil || b == nil {
		return nil
	}
	sum := &operations.RecentTraffic{
		ForwardedRate: operations.Unknown, DirectRate: operations.Unknown, LastDirectMs: operations.Unknown,
		WatchedMs: min(a.WatchedMs, b.WatchedMs),
	}
	if a.DirectRate >= 0 && b.DirectRate >= 0 {
		sum.ForwardedRate, sum.DirectRate = a.ForwardedRate+b.ForwardedRate, a.DirectRate+b.DirectRate
	}
	for _, ms := range []int64{min(a.LastDirectMs, b.LastDirectMs), max(a.LastDirectMs, b.LastDirectMs)} {
		if ms >= 0 && ms <= sum.WatchedMs { // before that, the other set may have had a later record
			sum.LastDirectMs = ms
			break
		}
	}
	return sum
}
