package front

import (
	"container/list"
	"errors"
	"time"

	"kserver/netio"
)

// On a SASL listener, an unauthenticated connection has tight limits: a few short frames,
// loginTimeout, and one of maxLogins slots. When the slots are full, a new connection evicts the
// oldest.
//
//	Opened -> awaitLogin -> SaslHandshake, SaslAuthenticate ... -> loginStep -> loginOver
//
// After a failed login, the response and the close are delayed by
// connection.failed.authentication.delay.ms, to slow down password guessing.

const (
	// loginTimeout is how long a client may take to log in.
	loginTimeout = 10 * time.Second
	// maxLogins is the maximum number of unauthenticated connections.
	maxLogins = 1024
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
	timer    *netio.Timer
	place    *list.Element // the connection's element (a *netio.Conn) in connHandler.logins
	requests int
	reserved int // this connection's share of connHandler.loginBytes
}

// awaitLogin applies the limits for unauthenticated connections to a new connection.
func (f *connHandler) awaitLogin(c *netio.Conn, k *conn) {
	c.LimitFrames(k.client.Login.MaxMessageBytes())
	k.login = &pendingLogin{timer: c.Loop().After(loginTimeout, func() { c.Close(errLoginTimeout) })}
	c.AdmitFrames(func(length int) bool { return f.reserveLoginBytes(k.login, length) })
	f.mu.Lock()
	defer f.mu.Unlock()
	k.login.place = f.logins.PushBack(c)
	if f.logins.Len() > maxLogins {
		oldest := f.logins.Remove(f.logins.Front()).(*netio.Conn)
		oldest.Loop().Post(func() { oldest.Close(errTooManyLogins) })
	}
}

// reserveLoginBytes reserves memory for a frame of an unauthenticated client, and reports whether it
// succeeded. The memory stays reserved until endLogin.
func (f *connHandler) reserveLoginBytes(l *pendingLogin, length int) bool {
	if length <= max(shortLoginFrame, l.reserved) {
		return true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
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
	f.logins.Remove(k.login.place) // no-op if the connection was evicted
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
