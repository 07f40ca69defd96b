package front

import (
	"kserver/cluster/api/login"
	"kserver/netio"
)

// CloseRemoved closes the connections whose password or delegation token was removed or changed.
func (f *Front) CloseRemoved(r *login.Removal) {
	f.handler.forEach(func(c *netio.Conn, k *conn) {
		if r.Ends(k.client.Login) {
			c.Close(login.ErrRemoved)
		}
	})
}

// CloseRevoked closes the connections whose certificates are revoked, expired or not trusted any more.
func (f *Front) CloseRevoked() {
	f.handler.forEach(func(c *netio.Conn, k *conn) {
		if err := f.cfg.CheckRevoked(k.client.Listener, c.TLS()); err != nil {
			c.Close(err)
		}
	})
}
