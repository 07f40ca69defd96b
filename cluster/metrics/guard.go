package metrics

import (
	"crypto/tls"
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
)

// Guard decides which clients on other machines may read the metrics.
type Guard interface {
	// TLS returns the configuration of the https:// listeners, which may ask for a client certificate.
	TLS() *tls.Config
	// Admit returns nil if the sender of r may read the metrics, and otherwise the status and the text of the refusal.
	Admit(r *http.Request) (status int, refusal error)
}

var errStarting = errors.New("the broker is starting; " + ReadyPath + " shows what it is waiting for")

// SetGuard lets clients log in. Until then, an endpoint that is not open serves the metrics only to its own machine.
func (e *Endpoint) SetGuard(g Guard) {
	if e != nil && !e.open {
		e.guard.Store(&g)
	}
}

// admit is like Guard.Admit, for every client.
func (e *Endpoint) admit(r *http.Request) (status int, refusal error) {
	if e.open || fromLocalhost(r) {
		return http.StatusOK, nil
	}
	if g := e.guard.Load(); g != nil {
		return (*g).Admit(r)
	}
	return http.StatusServiceUnavailable, errStarting
}

// fromLocalhost reports whether r comes from 127.0.0.1 or ::1. The other loopback addresses do not count, because service meshes
// forward the connections of other machines from them. Nor does a request for another host name: a proxy has forwarded it, or another
// site has made its name resolve to this machine (DNS rebinding).
func fromLocalhost(r *http.Request) bool {
	host := (&url.URL{Host: r.Host}).Hostname()
	if _, err := netip.ParseAddr(host); err != nil && !strings.EqualFold(host, "localhost") {
		return false
	}
	peer, _ := netip.ParseAddrPort(r.RemoteAddr) // an invalid address is neither
	return peer.Addr().Unmap() == netip.AddrFrom4([4]byte{127, 0, 0, 1}) || peer.Addr() == netip.IPv6Loopback()
}

// guardedTLS returns a configuration that is own until there is a guard, and then the guard's.
func (e *Endpoint) guardedTLS(own *tls.Config) *tls.Config {
	return &tls.Config{MinVersion: own.MinVersion, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if g := e.guard.Load(); g != nil {
			return (*g).TLS().GetConfigForClient(hello)
		}
		return own.GetConfigForClient(hello)
	}}
}

// refuse also closes the connection, whose handshake may have been too early to ask for a certificate.
func refuse(w http.ResponseWriter, status int, refusal error) {
	w.Header().Set("Connection", "close")
	if status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Basic realm="kserver", charset="UTF-8"`)
	}
	http.Error(w, refusal.Error(), status)
}
