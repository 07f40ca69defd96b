package fetcher

import "time"

// shortestPause is the shortest pause of a move. Shorter ones add up until they reach it, so that the
// time of the fetches themselves counts toward the rate.
const shortestPause = 50 * time.Millisecond

// pauseAfter counts a fetch of bytes that ended at the offset end, and returns how long to pause
// fetching. Only a replica below the high watermark pauses, because the high watermark may be waiting
// for any other replica.
func (f *fetcher) pauseAfter(part *partition, bytes int, end, highWatermark int64) (pause time.Duration) {
	switch role := part.replica.Role(); {
	case role.Throttled:
		now := f.cfg.Clock.Now()
		f.set.throttle.Record(bytes, now)
		pause = f.set.throttle.Pause(now)
	case role.Arriving:
		now, share := f.cfg.Clock.Now(), part.backlog.share(part.next, end, highWatermark)
		limit := part.replica.MoveThrottle()
		reservation := limit.Reserve(int(share*float64(bytes)), now)
		if due := limit.Until(reservation, now); due > shortestPause && share > 0 && end < highWatermark {
			pause, part.reservation = due-shortestPause/2, reservation
		}
	}
	if end >= highWatermark {
		return 0
	}
	return pause
}

// pauseLeft returns how much longer an arriving replica must pause, when its last pause has ended.
func (f *fetcher) pauseLeft(part *partition) time.Duration {
	if due := part.replica.MoveThrottle().Until(part.reservation, f.cfg.Clock.Now()); due > shortestPause && part.replica.Role().Arriving {
		return due - shortestPause/2
	}
	return 0
}

// backlog tracks the lag of an arriving replica. The throttle of moves limits only how fast the lag
// shrinks. If it also counted what producers add meanwhile, a busy partition would never catch up.
type backlog struct {
	lowest int64 // the lowest lag so far, in offsets; 0 before the first fetch
}

// share returns which part of a fetch, from the offset start to end, reduced the lag below its lowest value.
func (b *backlog) share(start, end, highWatermark int64) float64 {
	if b.lowest == 0 {
		b.lowest = highWatermark - start
	}
	lag := max(0, highWatermark-end)
	gained := max(0, b.lowest-lag)
	b.lowest = min(b.lowest, lag)
	return min(1, float64(gained)/float64(max(1, end-start)))
}
