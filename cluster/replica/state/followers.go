package state

import (
	"cmp"
	"errors"
	"math"
	"time"

	"kserver/internal/planted"
)

// follower holds a leader's view of one follower.
type follower struct {
	id int32
	// epoch is the broker epoch of its last fetch (KIP-903), -1 before the first.
	epoch int64
	// end is its durable end offset, which is its last fetch offset; -1 before the first fetch. next is
	// the offset from which it reads. That is higher while it fetches and syncs at once.
	end, next int64
	// start is its log start offset, -1 if unknown.
	start int64
	// caughtUp is the last time (ms) at which it had the leader's whole log.
	caughtUp int64
	// leaderEnd is the leader's log end offset at the last fetch, and fetched the time (ms) of that fetch.
	// While next is above end, they stay until the follower has synced up to leaderEnd.
	leaderEnd, fetched int64
	// timed is the last leaderEnd whose confirmation was measured.
	timed int64
	// rejected is the last time (ms) at which the controller refused an ISR that it was to join, or 0.
	rejected int64
	// sends counts the reads for the follower since next last changed.
	sends uint32
	// refused is set if a read at that offset has found damaged records.
	refused bool
	inSync  bool // in the ISR
	// joining is set if the controller was asked to add the follower to the ISR, and may have done so.
	joining bool
	// awaited is set if the follower is about to catch up, so the high watermark waits for it.
	// Otherwise it would never reach the high watermark while clients keep writing.
	awaited bool
}

// counts reports whether the high watermark depends on the follower.
func (f *follower) counts() bool {
	mayBeInISR := f.joining && !planted.Is(planted.JoinerNotAwaited)
	return f.inSync || mayBeInISR || f.awaited
}

// followers returns the followers of a leader, or else nil.
func (r *Replication) followers() []follower {
	if r.asLeader == nil {
		return nil
	}
	return r.asLeader.followers
}

// find returns the follower with the given id, or nil.
func (o *leaderState) find(id int32) *follower {
	if o == nil {
		return nil
	}
	for i := range o.followers {
		if o.followers[i].id == id {
			return &o.followers[i]
		}
	}
	return nil
}

// Fetch is what a follower's request says about one partition.
type Fetch struct {
	Follower int32
	// BrokerEpoch and LogStart are -1 if unknown.
	BrokerEpoch, LogStart int64
	// The follower has synced the records before Synced, and reads from Next.
	Synced, Next int64
	// Report marks a sync report, which asks for no records.
	Report bool
	// Excluded says that the follower must stay outside the ISR because it is slow.
	Excluded bool
}

// Outcome is what follows from a Fetch.
type Outcome struct {
	// MayJoin says that the ISR needs a Review.
	MayJoin bool
	// Confirmed says that the follower has just synced the records of an earlier read, after the time Took.
	Confirmed bool
	Took      time.Duration
}

// The errors of Fetched.
var (
	ErrNoFollower     = errors.New("the broker has no replica, or this leader has not seen the reassignment yet")
	ErrOldBrokerEpoch = errors.New("the fetch was sent before the follower restarted")
)

// Fetched records a follower's fetch. end is the leader's log end offset, and now is in ms. The Outcome is also valid with an error.
func (r *Replication) Fetched(fetch Fetch, end, now int64) (out Outcome, _ error) {
	defer r.check()
	f := r.asLeader.find(fetch.Follower)
	if f == nil {
		return out, ErrNoFollower
	}
	unthrottled := f.inSync || fetch.Excluded // a follower that is outside the ISR for another reason may be throttled
	if f.confirms(fetch) && f.timed != f.leaderEnd && unthrottled {
		f.timed = f.leaderEnd
		out.Confirmed, out.Took = true, time.Duration(now-f.fetched)*time.Millisecond
	}
	switch {
	case fetch.Report:
		f.takeReport(fetch)
	case fetch.BrokerEpoch >= 0 && fetch.BrokerEpoch < f.epoch:
		return out, ErrOldBrokerEpoch
	default:
		f.takeFetch(fetch, end, now)
	}
	f.awaited = f.awaited && !fetch.Excluded
	out.MayJoin = !r.asLeader.proposing && !f.inSync && !fetch.Excluded
	return out, nil
}

// confirms reports whether a follower has just synced the records that it was sent at the time fetched.
func (f *follower) confirms(fetch Fetch) bool {
	return f.end >= 0 && f.end < min(fetch.Synced, f.leaderEnd) && fetch.Synced >= min(fetch.Next, f.leaderEnd)
}

// takeReport records a sync report. It is not ordered with the fetches, so it counts only for a follower that the
// high watermark waits for. Any other may have truncated its log since.
func (f *follower) takeReport(report Fetch) {
	if report.BrokerEpoch == f.epoch && f.counts() {
		f.end = max(f.end, report.Synced)
	}
}

func (f *follower) takeFetch(fetch Fetch, leaderEnd, now int64) {
	if fetch.Next != f.next {
		f.sends, f.refused = 0, false
	}
	synced := max(fetch.Synced, min(f.end, fetch.Next)) // a sync report may be newer than the fetch
	hadAll := f.end >= 0 && synced >= f.leaderEnd       // the follower has all records that the leader had at the previous fetch
	switch {
	case synced >= leaderEnd:
		f.caughtUp = max(f.caughtUp, now)
	case hadAll:
		f.caughtUp = max(f.caughtUp, f.fetched)
	}
	if synced == fetch.Next || synced >= f.leaderEnd {
		f.awaited = hadAll && now-f.fetched < followerWait.Milliseconds() && !f.inSync && !f.joining
		f.leaderEnd, f.fetched = leaderEnd, now
	}
	f.epoch, f.start, f.end, f.next = fetch.BrokerEpoch, fetch.LogStart, synced, fetch.Next
}

// Sent counts a read for a follower, and returns how many there have been at its present offset.
func (r *Replication) Sent(id int32) uint32 {
	f := r.asLeader.find(id)
	if f == nil {
		return 0
	}
	f.sends++
	return f.sends
}

// Refused records that a follower cannot get the records at an offset, because they are damaged.
func (r *Replication) Refused(id int32, offset int64) {
	if f := r.asLeader.find(id); f != nil && f.next == offset {
		f.refused = true
	}
}

// Withheld returns the lowest offset at which damage holds up a follower of this leader, or nil.
func (r *Replication) Withheld() (offset *int64) {
	for _, f := range r.followers() {
		if f.refused && (offset == nil || f.next < *offset) {
			offset = new(f.next)
		}
	}
	return offset
}

// MayThrottle reports whether a broker is a follower on which the high watermark does not depend.
func (r *Replication) MayThrottle(id int32) bool {
	f := r.asLeader.find(id)
	return f != nil && !f.counts()
}

// LowestLogStart returns the lowest log start offset among the live followers, -1 if one of them has not reported it yet,
// or math.MaxInt64 if there is none.
func (r *Replication) LowestLogStart(live func(id int32) bool) int64 {
	low := int64(math.MaxInt64)
	for _, f := range r.followers() {
		if live(f.id) {
			low = min(low, f.start)
		}
	}
	return low
}

// ReadReplica returns the follower with the highest log end offset among those that are near, in sync and have an offset.
func (r *Replication) ReadReplica(offset int64, near func(id int32) bool) (id int32, ok bool) {
	var best follower
	for _, f := range r.followers() {
		if !f.inSync || f.start > offset || f.end < offset || !near(f.id) {
			continue
		}
		if !ok || cmp.Or(cmp.Compare(f.end, best.end), cmp.Compare(f.caughtUp, best.caughtUp), cmp.Compare(f.id, best.id)) > 0 {
			best, ok = f, true
		}
	}
	return best.id, ok
}
