package cluster

import (
	"context"
	"net"
	"strconv"
	"strings"

	"kserver/security/certificates"
)

// Dial connects an in-process client to a listener of this broker, or to the same listener of
// another broker. The client presents no certificate and must authenticate like any other client.
func (b *Broker) Dial(ctx context.Context, listener, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if e := b.env.Endpoints[listener]; address == net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))) {
		address = b.localAddress(listener) // the advertised name may not be reachable from this host
	}
	return b.security.Dial(ctx, listener, host, address)
}

// Certificates returns the certificates of a listener, or nil if the listener does not use TLS.
func (b *Broker) Certificates(listener string) *certificates.Store {
	return b.security.Certificates(listener)
}

// localAddress returns the local address of one of this broker's listeners.
func (b *Broker) localAddress(listener string) string {
	for _, l := range b.Listening() {
		name, address, _ := strings.Cut(l, "://")
		host, port, err := net.SplitHostPort(address)
		if name != listener || err != nil {
			continue
		}
		if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
			host = "localhost"
		}
		return net.JoinHostPort(host, port)
	}
	return ""
}
