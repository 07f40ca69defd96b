package front

import (
	"container/list"
	"errors"
	"time"

	"kserver/netio"
)

// On a SASL listener, an unauthenticated connection has tight limits: a few short frames,
// a timeout, and a part of the memory for logins. When that memory is used up, the oldest
// connections are evicted.
//
//	Opened -> awaitLogin -> SaslHandshake, SaslAuthenticate ... -> loginStep -> loginOver
//
// After a failed login, the response and the close are delayed by
// connection.failed.authentication.delay.ms, to slow down password guessing.

const (
	// defaultLoginTimeout is how long a client may take to log in.
	defaultLoginTimeout = 10 * time.Second
	// The memory for logins is an eighth of the request memory, and at least minLoginMemory. Each
	// unauthenticated connection is charged its longest short frame, and at least minLoginCharge.
	minLoginMemory = 16 << 20
	minLoginCharge = 4 << 10
	// maxLoginRequests limits the requests of an unauthenticated connection. This also limits the
	// responses that it can leave unread. A login needs about five requests.
	maxLoginRequests = 32
	// An unauthenticated connection may always send frames of up to shortLoginFrame bytes. Larger
	// frames, up to sasl.server.max.receive.size, share a budget of maxLoginBytes. A frame may exceed
	// the budget only if no other frame uses it.
	shortLoginFrame = 16 << 10
	maxLoginBytes   = 16 << 20
)

var (
	errLoginTimeout  = errors.New("the client did not authenticate in time")
	errLoginRequests = errors.New("too many requests before authentication")
	errTooManyLogins = errors.New("too many unauthenticated connections")
)

// pendingLogin tracks the limits of an unauthenticated connection.
type pendingLogin struct {
	conn     *netio.Conn
	timer    *netio.Timer
	requests int
	reserved int // this connection's share of connHandler.loginBytes
	// place is the login's element in connHandler.logins, or nil once it is removed. charge is its share
	// of connHandler.loginCharges. Both are guarded by connHandler.mu.
	place  *list.Element
	charge int
}

// awaitLogin applies the limits for unauthenticated connections to a new connection.
func (f *connHandler) awaitLogin(c *netio.Conn, k *conn) {
	c.LimitFrames(k.client.Login.MaxMessageBytes())
	k.login = &pendingLogin{conn: c, timer: c.Loop().After(f.loginTimeout, func() { c.Close(errLoginTimeout) })}
	c.AdmitFrames(func(length int) bool { return f.reserveLoginBytes(k.login, length) })
	f.mu.Lock()
	defer f.mu.Unlock()
	k.login.place = f.logins.PushBack(k.login)
	f.chargeLogin(k.login, minLoginCharge)
}

// chargeLogin raises the charge of a login to bytes, and evicts the oldest logins until all fit in their
// memory. f.mu is held.
func (f *connHandler) chargeLogin(l *pendingLogin, bytes int) {
	if l.place == nil || bytes <= l.charge {
		return
	}
	f.loginCharges, l.charge = f.loginCharges+int64(bytes-l.charge), bytes
	for f.loginCharges > max(minLoginMemory, f.broker.Configs.Network.RequestMemoryBytes/8) {
		oldest := f.logins.Front().Value.(*pendingLogin)
		f.removeLogin(oldest)
		oldest.conn.Loop().Post(func() { oldest.conn.Close(errTooManyLogins) })
	}
}

// removeLogin releases the charge of a login, unless it was evicted. f.mu is held.
func (f *connHandler) removeLogin(l *pendingLogin) {
	if l.place != nil {
		f.logins.Remove(l.place)
		f.loginCharges, l.place = f.loginCharges-int64(l.charge), nil
	}
}

// reserveLoginBytes reserves memory for a frame of an unauthenticated client, and reports whether it
// succeeded. The memory stays reserved until endLogin.
func (f *connHandler) reserveLoginBytes(l *pendingLogin, length int) bool {
	if length <= max(minLoginCharge, l.reserved) {
		return true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if length <= shortLoginFrame {
		f.chargeLogin(l, length)
		return true
	}
	others := f.loginBytes - l.reserved
	if others > 0 && others+length > maxLoginBytes {
		return false
	}
	f.loginBytes, l.reserved = others+length, length
	return true
}

// endLogin lifts the limits of awaitLogin when the client has authenticated or the connection has closed.
func (f *connHandler) endLogin(c *netio.Conn, k *conn) {
	if k.login == nil {
		return
	}
	c.LimitFrames(0)
	c.AdmitFrames(nil)
	k.login.timer.Stop()
	f.mu.Lock()
	f.removeLogin(k.login)
	f.loginBytes -= k.login.reserved
	f.mu.Unlock()
	k.login = nil
}

// loginStep checks the SASL session before a request ends; answered says whether the request has a
// response. If the login has failed, loginStep returns true, and ends the request and the connection
// after a delay.
func (f *connHandler) loginStep(nr *netio.Request, k *conn, answered bool) (failed bool) {
	session, c := k.client.Login, nr.Conn()
	if session == nil {
		return false
	}
	k.refused = session.Announced()
	err := session.Err()
	if err == nil {
		if k.login != nil && session.Done() {
			f.endLogin(c, k)
			c.Authenticated()
		}
		return false
	}
	c.Loop().After(f.broker.Configs.Network.FailedLoginDelay, func() {
		if answered {
			nr.Respond()
		} else {
			nr.NoResponse()
		}
		c.Finish(err)
	})
	return true
}
