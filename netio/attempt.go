package netio

import "time"

// Some work is too short for a hand-off to another thread, but hangs once in a long while: a write to the page cache of a disk that
// may fail. The loop's thread attempts such work at the start of a turn, where its stack holds nothing of the loop. If the work
// hangs, a new thread replaces it. This needs epoll, because a ring belongs to the thread that created it.

const (
	// replaceAfter is how long an attempt may hold up the loop.
	replaceAfter = 20 * time.Millisecond
	// After an attempt that took slowAttempt or longer, the loop makes none for backoffFactor times as long.
	slowAttempt   = 2 * time.Millisecond
	backoffFactor = 10
)

// attempts is a loop's queue of work that may hang.
type attempts struct {
	queue      []attempt
	next       int         // index in queue
	watchdog   *time.Timer // runs during an attempt; a thread that fails to stop it has lost the loop
	hanging    bool        // a former thread has not returned yet
	backoffEnd time.Duration
}

type attempt struct {
	work func()
	// Either a request's connection and what follows its work in any case, or what replaces the work.
	conn          *Conn
	then, skipped func()
}

// Attempt runs work and afterwards then, for a request that holds its connection. work must not block on purpose, nor touch the
// loop's state, because another thread may have the loop when it ends. The loop may skip it, so then must have another way to get it done.
func (r *Request) Attempt(work, then func()) {
	r.mustBe(requestOpen, "Attempt")
	a := &r.conn.loop.attempts
	a.queue = append(a.queue, attempt{conn: r.conn, work: work, then: then})
}

// runAttempts empties the queue. It returns false if the calling thread has lost the loop, and must not touch it again.
func (l *Loop) runAttempts() bool {
	a := &l.attempts
	_, replaceable := l.drv.(*epollDriver)
	for a.next < len(a.queue) {
		at, now := a.queue[a.next], time.Since(l.start)
		a.next++
		runs := replaceable && !a.hanging && now >= a.backoffEnd
		switch {
		case runs && !l.runWatched(at, now):
			return false
		case at.conn != nil:
			at.then()
			if now-time.Duration(l.nowNs) < turnTime { // the connection's next requests join in, and their responses share a send
				at.conn.deliverBuffered()
			}
		case !runs:
			at.skipped()
		}
	}
	clear(a.queue)
	a.queue, a.next = a.queue[:0], 0
	return true
}

// runWatched runs the work of an attempt. If that has cost the thread its loop, it posts the rest, and returns false.
func (l *Loop) runWatched(at attempt, began time.Duration) bool {
	a := &l.attempts
	a.watchdog.Reset(replaceAfter)
	at.work()
	if a.watchdog.Stop() {
		l.backOff(began)
		return true
	}
	l.Post(func() {
		a.hanging = false
		l.backOff(began)
		if at.conn != nil {
			at.then()
		}
	})
	return false
}

// backOff limits the part of the loop's time that a slow disk can take.
func (l *Loop) backOff(began time.Duration) {
	if now := time.Since(l.start); now-began >= slowAttempt {
		l.attempts.backoffEnd = now + backoffFactor*min(now-began, replaceAfter)
	}
}

// replaceThread continues the loop on the calling goroutine.
func (l *Loop) replaceThread() {
	l.attempts.hanging = true
	l.serve()
}
