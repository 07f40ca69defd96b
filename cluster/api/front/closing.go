package front

import (
	"errors"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"time"

	"kserver/cluster/api/handlers"
	"kserver/cluster/api/login"
	"kserver/internal/invariants"
	"kserver/netio"
	"kserver/protocol"
	"kserver/security/certificates"
)

// Connections that the client did not close itself are counted by reason. They are also logged with
// peer, API and error, at most one line per second for each reason.

var (
	errShortFrame = errors.New("frame is shorter than a request header")
	errHandlerBug = errors.New("internal error")
)

// closeReasons maps errors to reason names. The first matching entry applies.
var closeReasons = []struct {
	name string
	err  error
}{
	{"malformed_request", protocol.ErrMalformed},
	{"request_limit", protocol.ErrLimit},
	{"short_frame", errShortFrame},
	{"unserved_api", protocol.ErrUnknownAPI},
	{"handler_panic", errHandlerBug},
	{"failed_login", login.ErrRefused},
	{"undecided_login", login.ErrUndecided},
	{"removed_user", login.ErrRemoved},
	{"revoked_certificate", certificates.ErrRevoked},
	{"revoked_certificate", certificates.ErrLapsed},
	{"no_login", login.ErrNotLoggedIn},
	{"no_login", errLoginTimeout},
	{"no_login", errTooManyLogins},
	{"no_login", errLoginRequests},
	{"expired_session", login.ErrExpired},
	{"unknown_certificate", errNoUser},
	{"frame_length", netio.ErrFrameTooLarge},
	{"slow_frame", netio.ErrFrameTimeout},
	{"memory_short", netio.ErrInputStalled},
	{"unread_answers", netio.ErrOutputStalled},
	{"half_closed", netio.ErrHalfClosed},
	{"tls_key_limit", netio.ErrKeyLimit},
	{"tls_key_update", netio.ErrKeyUpdate},
	{"idle", netio.ErrIdle},
}

// OtherReason is the reason for errors that are not in closeReasons: broken sockets, failed log
// reads, and errors of acks=0 requests.
const OtherReason = "other"

// closeCounts counts closed connections by index in closeReasons.
type closeCounts [32]atomic.Int64

// reasonOf returns the index of err in closeReasons, or len(closeReasons) if there is no match.
func reasonOf(err error) int {
	for i := range closeReasons {
		if errors.Is(err, closeReasons[i].err) {
			return i
		}
	}
	return len(closeReasons)
}

// Closed counts closed connections by reason, except for those closed by the client or by a shutdown.
func (f *Front) Closed() map[string]int64 {
	out := make(map[string]int64, len(closeReasons)+1)
	for i := range closeReasons {
		out[closeReasons[i].name] += f.handler.closes[i].Load()
	}
	out[OtherReason] = f.handler.closes[len(closeReasons)].Load()
	return out
}

// closed counts and logs the end of a connection.
func (f *connHandler) closed(c *netio.Conn, k *conn, err error) {
	if k.refused != nil {
		err = k.refused // even if the client disconnects without acknowledging the failure
	}
	if err == nil || errors.Is(err, netio.ErrServerClosed) || errors.Is(err, netio.ErrShutDown) {
		return
	}
	reason := reasonOf(err)
	f.closes[reason].Add(1)
	if reason == len(closeReasons) || errors.Is(err, netio.ErrIdle) {
		f.logger.Debug("connection closed", "peer", c.RemoteAddr(), "err", err)
		return
	}
	if k.client.IsNode && errors.Is(err, login.ErrRefused) {
		f.logNodeLogin(k, err)
		return
	}
	if errors.Is(err, protocol.ErrUnknownAPI) && k.client.From&handlers.Clients != 0 {
		f.unserved.note(&k.header, k.client.Addr.Addr().Unmap(), time.Now())
	}
	if n, ok := f.closeLines.AllowCounted(reason, time.Now()); ok {
		attrs := []any{"peer", c.RemoteAddr(), "reason", closeReasons[reason].name, "err", err}
		if k.header.Key != noRequest {
			attrs = append(attrs, "client_id", shortClientID(&k.header))
			attrs = append(attrs, "last_api", protocol.APIName(k.header.Key), "last_api_version", k.header.Version)
		} else if hint := greetingHint(err); hint != "" {
			attrs = append(attrs, "hint", hint)
		}
		f.logger.Warn("connection closed", append(attrs, "dropped_lines", n)...)
	}
}

// nodeLogin is the rate limit key for warnings about another node's failed logins.
type nodeLogin struct {
	host, listener string
	node           int32
}

// logNodeLogin logs another node's failed login, with a rate limit, because nodes retry several times
// per second.
func (f *connHandler) logNodeLogin(k *conn, err error) {
	c := &k.client
	if !f.nodeLogins.Allow(nodeLogin{c.Host, c.Listener, c.NodeID}, time.Now()) {
		return
	}
	fix := "add the mechanism to sasl.enabled.mechanisms on this node, or change sasl.mechanism.inter.broker.protocol or " +
		"sasl.mechanism.controller.protocol on the other node"
	if mechanism := c.Login.Mechanism(); mechanism != "" {
		fix = "correct the credentials in listener.name." + strings.ToLower(c.Listener+"."+mechanism) +
			".sasl.jaas.config on the other node, or the user on this node"
	}
	f.logger.Warn("another node failed to authenticate", "peer", c.Addr, "listener", c.Listener, "node", c.NodeID, "reason", "failed_login",
		"err", err, "fix", fix)
}

// recover logs a handler's panic with its request and closes only that connection. Builds with the
// invariants tag panic again, so that tests cannot miss the bug.
func (x *requestContext) recover() {
	v := recover()
	if v == nil {
		return
	}
	x.f.logger.Error("handler panicked", "peer", x.conn.client.Addr, "api", protocol.APIName(x.req.Key), "api_version", x.req.Version,
		"correlation_id", x.req.CorrelationID, "client_id", x.req.ClientIDString(), "body_bytes", len(x.req.Body),
		"panic", v, "stack", string(debug.Stack()))
	if invariants.Enabled {
		panic(v)
	}
	x.req.Close(errHandlerBug)
}
