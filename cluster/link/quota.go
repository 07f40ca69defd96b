package link

import "time"

// windowGrowth divides the bytes that the source has taken without a throttle time, to give the growth of the window.
const windowGrowth = 16

// produceQuota obeys the quota that one broker of the source has for the link's user. It does no I/O, and its zero value admits all.
//
// The source throttles only the connection of a response, so the link applies each pause to all that produce there. That is not
// enough: Kafka forgets usage after 11 s, and a burst after each pause would exceed the quota for good. So a pause also closes a window
// for the bytes in flight to one client request. It reopens slowly enough that the excess stays a small part of what was allowed.
//
// Fetches have a quota of their own, which the source enforces with empty responses.
type produceQuota struct {
	pausedUntil time.Time
	// limited is set while window applies. inFlight counts the admitted bytes that have no response.
	limited          bool
	window, inFlight int
	// last is the client request of the last admitted batch. Its other batches may follow, because Kafka takes a request as a whole.
	last *forwardRequest
	// refusedAt is when a batch has last waited in vain.
	refusedAt time.Time
	// blocked is set once a batch waits, so that no later one overtakes it. Clear it before the waiting batches ask again.
	blocked bool
}

// admit reports whether a batch may be sent now. If so, release must follow.
func (q *produceQuota) admit(of *forwardRequest, bytes int, now time.Time) bool {
	fits := !q.limited || q.inFlight == 0 || q.inFlight+bytes <= q.window
	if now.Before(q.pausedUntil) || (of != q.last && (q.blocked || !fits)) {
		q.blocked = true
		return false
	}
	q.last, q.inFlight = of, q.inFlight+bytes
	return true
}

func (q *produceQuota) release(bytes int) {
	q.inFlight -= bytes
	if q.inFlight == 0 {
		q.last = nil // it refers to its records
	}
}

// responded notes the throttle time of the response to a request with so many bytes.
func (q *produceQuota) responded(bytes int, throttle time.Duration, now time.Time) {
	switch {
	case throttle > 0:
		q.pausedUntil, q.limited, q.window = now.Add(max(throttle, q.pause(now))), true, 0
	case q.limited:
		q.window += 1 + bytes/windowGrowth
		q.limited = q.window < maxForwardBytes
	}
}

// forget ends a pause, because the operator may have raised the quota. Otherwise the next response begins another.
func (q *produceQuota) forget() { q.pausedUntil = time.Time{} }

// pause returns how long the source still forbids requests.
func (q *produceQuota) pause(now time.Time) time.Duration { return max(0, q.pausedUntil.Sub(now)) }

// holdsBack reports whether the quota does more than slow the producers.
func (q *produceQuota) holdsBack(now time.Time) bool {
	return q.pause(now) > maxForwardLag || now.Sub(q.refusedAt).Abs() < maxForwardTimeout
}

// Throttle says how the quotas of the source slow a producer.
type Throttle struct {
	// Pause is how long its connection's next request must wait.
	Pause time.Duration
	// Waited is how long its request has already waited for a quota.
	Waited time.Duration
}

// throttleOf returns the Throttle of a request whose batches are all answered.
func throttleOf(batches []*Batch, now time.Time) (t Throttle) {
	for _, b := range batches {
		if b.quota != nil {
			t = Throttle{Pause: max(t.Pause, b.quota.pause(now)), Waited: max(t.Waited, b.waited)}
		}
	}
	return t
}
