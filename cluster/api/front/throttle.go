package front

import (
	"time"

	"kserver/netio"
)

// Throttling (KIP-219): a response with a throttle time is sent at once, and the connection's next
// request is delayed until that time has passed. The delayed request holds the connection, so later
// requests stay in the socket once the receive buffer is full.
//
//	Send -> throttle.until -> Request -> delay -> (timer, or shutdown) -> resume -> handle

// throttle is the throttling state of a connection. It belongs to the connection's loop.
type throttle struct {
	until time.Time // zero if not throttled
	// overQuota is set while the latest response had a throttle time.
	overQuota bool
	// next is the delayed request, or nil. timer resumes it.
	next  *netio.Request
	timer *netio.Timer
}

// pause applies this request's throttle time to the connection's next request.
func (x *requestContext) pause() {
	if x.req == nil {
		return
	}
	d := x.req.Pause()
	x.conn.throttle.overQuota = d > 0
	if d > 0 {
		if until := time.Now().Add(d); until.After(x.conn.throttle.until) {
			x.conn.throttle.until = until
		}
	}
}

// delay holds nr until the throttle time ends. It returns false if that time has passed, or the broker or the
// connection is about to end. queued means that nr already holds the connection; otherwise call it from Request.
func (f *connHandler) delay(nr *netio.Request, k *conn, queued bool) bool {
	if k.throttle.until.IsZero() {
		return false
	}
	loop := nr.Conn().Loop()
	wait := k.throttle.until.Sub(loop.Now())
	if wait <= 0 || f.broker.Stopping.Load() || k.dismissal != notDismissed {
		k.throttle.until = time.Time{}
		return false
	}
	if !queued {
		nr.Keep()
		nr.Hold()
	}
	k.throttle.next = nr
	f.throttled.Add(1)
	f.await(k, wait)
	return true
}

// await resumes the delayed request after d.
func (f *connHandler) await(k *conn, d time.Duration) {
	loop := k.throttle.next.Conn().Loop()
	k.throttle.timer = loop.After(d, func() {
		// The response to an earlier request may have extended the throttle time.
		if more := k.throttle.until.Sub(loop.Now()); more > 0 {
			f.await(k, more)
			return
		}
		f.resume(k)
	})
}

// resume handles the delayed request.
func (f *connHandler) resume(k *conn) {
	nr := f.takeThrottled(k)
	k.throttle.until = time.Time{}
	f.handle(nr, k, true)
}

// takeThrottled stops the timer, and removes and returns the delayed request.
func (f *connHandler) takeThrottled(k *conn) *netio.Request {
	nr := k.throttle.next
	k.throttle.timer.Stop()
	k.throttle.next, k.throttle.timer = nil, nil
	f.throttled.Add(-1)
	return nr
}

// SendsOneWay implements netio.OneWay.
func (k *conn) SendsOneWay() bool { return k.client.OneWay.Load() }
