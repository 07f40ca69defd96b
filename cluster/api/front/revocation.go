package front

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/login"
	"kserver/netio"
	"kserver/protocol"
	"kserver/security/certificates"
)

// When a client's credential ends, the requests in progress get their responses, and then the output ends. The client closes the
// connection, and repeats its later requests, which are dropped, after a new login.
//
// It would not repeat a Produce with acks=0. So those are still served if the client may well have a valid credential: a renewed
// certificate, or the same password with another salt. They are not delayed for a quota, which the next connection pays.

// dismissalTimeout is how long a dismissed client may take to close its connection.
const dismissalTimeout = 5 * time.Second

// dismissal says which requests a connection still gets served.
type dismissal int8

const (
	notDismissed dismissal = iota
	servesOneWay
	servesNothing
)

// CloseRemoved closes the connections whose password or delegation token was removed or changed.
func (f *Front) CloseRemoved(r *login.Removal) {
	f.handler.forEach(func(c *netio.Conn, k *conn) {
		if r.Ends(k.client.Login) {
			f.handler.dismiss(c, k, login.ErrRemoved, r.MayBeUnchanged(k.client.Login))
		}
	})
}

// CloseRevoked closes the connections whose client certificate is revoked, has expired or has lost its CA.
func (f *Front) CloseRevoked() {
	f.handler.forEach(func(c *netio.Conn, k *conn) {
		if err := f.cfg.CheckRevoked(k.client.Listener, c.TLS()); err != nil {
			f.handler.dismiss(c, k, err, errors.Is(err, certificates.ErrLapsed))
		}
	})
}

// dismiss begins to end a connection.
func (f *connHandler) dismiss(c *netio.Conn, k *conn, err error, mayBeValid bool) {
	first := k.dismissal == notDismissed
	if !mayBeValid {
		k.dismissal = servesNothing
	} else if first {
		k.dismissal = servesOneWay
	}
	if !first {
		return
	}
	c.CloseOutput(err)
	c.Loop().After(dismissalTimeout, func() { c.Finish(err) })
	if k.waiting != nil {
		k.waiting.req.CompleteNow()
	}
	if k.throttle.next != nil {
		f.resume(k)
	}
}

// drops reports whether a request is not served. k.header is its header.
func (k *conn) drops(body []byte) bool {
	return k.dismissal == servesNothing || (k.dismissal == servesOneWay && !isOneWay(&k.header, body))
}

// isOneWay reports whether a request is a Produce with acks=0.
func isOneWay(h *protocol.RequestHeader, body []byte) bool {
	var req protocol.ProduceRequest
	return h.Key == int16(kmsg.Produce) && req.Decode(h.Version, body, protocol.MaxElements) == nil && req.Acks == 0
}
