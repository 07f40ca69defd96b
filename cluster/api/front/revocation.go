package front

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/login"
	"kserver/netio"
	"kserver/protocol"
)

// A client whose credential has ended may well have a valid one: a renewed certificate, or the same password with another salt. So its
// connection ends without a lost or a repeated record:
//
//   - The requests in progress get their responses, and then the output ends. The client closes the connection, and logs in again.
//   - Later requests are dropped, and the client repeats them. It would not repeat a Produce with acks=0, so that is still served.

// dismissalTimeout is how long a dismissed client may take to close its connection.
const dismissalTimeout = 5 * time.Second

// CloseRemoved closes the connections whose password or delegation token was removed or changed.
func (f *Front) CloseRemoved(r *login.Removal) {
	f.handler.forEach(func(c *netio.Conn, k *conn) {
		if r.Ends(k.client.Login) {
			k.dismiss(c, login.ErrRemoved)
		}
	})
}

// CloseRevoked closes the connections whose certificates are revoked, expired or not trusted any more.
func (f *Front) CloseRevoked() {
	f.handler.forEach(func(c *netio.Conn, k *conn) {
		if err := f.cfg.CheckRevoked(k.client.Listener, c.TLS()); err != nil {
			k.dismiss(c, err)
		}
	})
}

// dismiss begins to end a connection.
func (k *conn) dismiss(c *netio.Conn, err error) {
	if k.dismissed {
		return
	}
	k.dismissed = true
	c.CloseOutput(err)
	c.Loop().After(dismissalTimeout, func() { c.Finish(err) })
	if k.waiting != nil {
		k.waiting.req.CompleteNow()
	}
}

// isOneWay reports whether a request is a Produce with acks=0.
func isOneWay(h *protocol.RequestHeader, body []byte) bool {
	var req protocol.ProduceRequest
	return h.Key == int16(kmsg.Produce) && req.Decode(h.Version, body, protocol.MaxElements) == nil && req.Acks == 0
}
