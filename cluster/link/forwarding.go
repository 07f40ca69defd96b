package link

import (
	"cmp"
	"slices"
	"time"

	"kserver/protocol/operations"
)

// The rules by which applications move while they run (rules 11 and 12). They do no I/O, and testdata/forwarding has their scripts.
//
//	            hold                    the mirror stops             it is promoted
//	sending <──────────> holding ────────────────────────> holding ────────────────> appending
//	     release, or the hold expires
//
// A hold is not stored, because no idempotent producer depends on it: wherever the mirror is cut, it has every such batch that was
// acknowledged, and knows the producers of those that were not.

// verdict says what happens to a client's batch.
type verdict int8

const (
	sendToSource verdict = iota
	holdBatch
	appendHere
	refuseBatch
)

// forwarding is the state of one partition in one leader epoch. It tells the offsets that this leader has sent to the source from
// all others, whether their fetch or their acknowledgement arrives first.
type forwarding struct {
	*traffic
	// forwards is the mirror's setting. watch is zero without it.
	forwards  bool
	watch     watch
	heldUntil time.Time
	// end is the source's last known end. All offsets below counted have been classified.
	end, counted int64
	// quietSince is when the last direct offset was found, or the first end was seen. It is zero before that.
	quietSince time.Time
	// unanswered has, in ascending order, the value of end when each batch was sent that has no response yet.
	unanswered []int64
	// accepted has the offsets from counted on that the source has given to batches, in order.
	accepted []offsetRange
	// exposedEnd is past the last batch that may be acknowledged although the mirror lacks it. Another leader may have sent it.
	exposedEnd int64
}

// offsetRange is the offsets from first to next, exclusive.
type offsetRange struct{ first, next int64 }

// decide returns the verdict for a batch. current means that the mirror would get it back soon, and mayWait that the batch may
// wait for the leader's first response from the source. After a refusal, some producers pause for seconds.
func (f *forwarding) decide(state operations.MirrorState, current, mayWait bool, now time.Time) verdict {
	switch starting := f.quietSince.IsZero(); {
	case state == operations.MirrorPromoted:
		return appendHere
	case state != operations.Mirroring || now.Before(f.heldUntil) || (starting && mayWait):
		return holdBatch
	case !current || starting:
		return refuseBatch
	}
	return sendToSource
}

// drained reports whether the source can get no further record from this leader, apart from those whose responses were lost.
func (f *forwarding) drained(now time.Time) bool {
	return now.Before(f.heldUntil) && len(f.unanswered) == 0
}

// send notes a batch, and returns the lowest offset that it can get, unless it is a duplicate.
func (f *forwarding) send() (floor int64) {
	f.unanswered = append(f.unanswered, f.end)
	return f.end
}

// answered ends a send. got is empty unless the source has accepted the batch. If it has, but its response was lost, the
// offsets count as direct: a promotion must not overlook a producer, and can be repeated.
func (f *forwarding) answered(floor int64, got offsetRange, now time.Time) {
	at := slices.Index(f.unanswered, floor)
	f.unanswered = slices.Delete(f.unanswered, at, at+1)
	at, duplicate := slices.BinarySearchFunc(f.accepted, got, func(a, b offsetRange) int { return cmp.Compare(a.first, b.first) })
	if !duplicate && got.next > f.counted {
		f.accepted = slices.Insert(f.accepted, at, got)
	}
	f.count(now)
}

// saw notes an end of the source.
func (f *forwarding) saw(end int64, now time.Time) {
	f.end = max(f.end, end)
	if f.forwards && !f.watch.begun() {
		f.watch = beginWatch(f.end, now)
	}
	if f.quietSince.IsZero() {
		f.counted, f.exposedEnd, f.quietSince = end, end, now
		f.watch.doubt(now) // the last leader's batches may be on their way
	}
	f.count(now)
	if f.counted >= f.end {
		f.watch.note(0, 0, now)
	}
}

// setForwards follows the mirror's setting.
func (f *forwarding) setForwards(forwards bool) {
	f.forwards = forwards
	if !forwards {
		f.watch = watch{}
	}
}

// count classifies the offsets that no unanswered batch can have.
func (f *forwarding) count(now time.Time) {
	limit := f.end
	if len(f.unanswered) > 0 {
		limit = f.unanswered[0]
	}
	if f.counted >= limit {
		return
	}
	var forwarded, direct int64
	for f.counted < limit {
		next := offsetRange{limit, limit}
		if len(f.accepted) > 0 && f.accepted[0].first < limit {
			next, f.accepted = f.accepted[0], f.accepted[1:]
		}
		if next.first > f.counted {
			if f.watch.begun() {
				direct += max(0, next.first-max(f.counted, f.watch.from))
			}
			f.counted, f.quietSince = next.first, now
		}
		forwarded += max(0, next.next-f.counted)
		f.counted = max(f.counted, next.next)
	}
	f.forwarded.Add(forwarded)
	f.direct.Add(direct)
	f.watch.note(forwarded, direct, now)
}

// expose notes an accepted batch without a producer id. Its acknowledgement waits for the mirror only briefly.
func (f *forwarding) expose(got offsetRange) { f.exposedEnd = max(f.exposedEnd, got.next) }

// exposed is operations.MirrorPartition.Exposed, for a mirror that has ever forwarded.
func (f *forwarding) exposed(highWatermark int64) int64 {
	if f.quietSince.IsZero() {
		return operations.Unknown
	}
	return max(0, f.exposedEnd-highWatermark)
}

// quietMs is operations.MirrorTraffic.QuietMs.
func (f *forwarding) quietMs(now time.Time) int64 {
	if f.quietSince.IsZero() {
		return operations.Unknown
	}
	return max(0, now.Sub(f.quietSince).Milliseconds())
}
