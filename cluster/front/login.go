package front

import (
	"container/list"
	"errors"
	"time"

	"kserver/netio"
)

// Where clients log in, a connection has little before it has done so: a few short frames, loginTimeout,
// and one of maxLogins places, from which the next ones drive it out.
//
//	Opened -> awaitLogin -> SaslHandshake, SaslAuthenticate ... -> loginStep -> loginOver
//
// The answer to a login that fails waits for connection.failed.authentication.delay.ms, and with it the end of the
// connection: so guessing takes time.

const (
	// loginTimeout is how long a client may take to log in.
	loginTimeout = 10 * time.Second
	// maxLogins is how many connections may be without login at the same time.
	maxLogins = 1024
	// maxLoginRequests bounds the requests of a connection before its login, and with them the responses
	// that it can leave unread. A login takes about five.
	maxLoginRequests = 32
	// Each such connection may send frames of shortLoginFrame bytes. Longer frames, up to
	// sasl.server.max.receive.size, share maxLoginBytes; one alone may exceed that.
	shortLoginFrame = 16 << 10
	maxLoginBytes   = 16 << 20
)

var (
	errLoginTimeout  = errors.New("the client did not log in in time")
	errLoginRequests = errors.New("too many requests before the login")
	errLoginCrowd    = errors.New("too many connections wait for a login")
)

// pendingLogin is what ends a connection whose client does not log in.
type pendingLogin struct {
	timer    *netio.Timer
	place    *list.Element // of a *netio.Conn in connHandler.logins
	requests int
	reserved int // bytes of connHandler.loginBytes
}

// awaitLogin begins to wait for the client of a new connection.
func (f *connHandler) awaitLogin(c *netio.Conn, k *conn) {
	c.LimitFrames(k.client.Login.MaxMessageBytes())
	k.login = &pendingLogin{timer: c.Loop().After(loginTimeout, func() { c.Close(errLoginTimeout) })}
	c.AdmitFrames(func(length int) bool { return f.reserveLoginBytes(k.login, length) })
	f.mu.Lock()
	defer f.mu.Unlock()
	k.login.place = f.logins.PushBack(c)
	if f.logins.Len() > maxLogins {
		oldest := f.logins.Remove(f.logins.Front()).(*netio.Conn)
		oldest.Loop().Post(func() { oldest.Close(errLoginCrowd) })
	}
}

// reserveLoginBytes reports whether there is room for a frame of a client that has not logged in. The room
// stays reserved until loginOver.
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

// loginOver ends the wait: the client has logged in, or the connection has closed.
func (f *connHandler) loginOver(c *netio.Conn, k *conn) {
	if k.login == nil {
		return
	}
	c.LimitFrames(0)
	c.AdmitFrames(nil)
	k.login.timer.Stop()
	f.mu.Lock()
	f.logins.Remove(k.login.place) // nothing if the place was taken
	f.loginBytes -= k.login.reserved
	f.mu.Unlock()
	k.login = nil
}

// loginStep looks at the client's login before a request ends, with an answer or without, and reports whether the login
// has failed: then the request ends later, and the connection closes.
func (f *connHandler) loginStep(nr *netio.Request, k *conn, answered bool) (failed bool) {
	session, c := k.client.Login, nr.Conn()
	if session == nil {
		return false
	}
	k.refused = session.Announced()
	err := session.Err()
	if err == nil {
		if k.login != nil && session.Done() {
			f.loginOver(c, k)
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
