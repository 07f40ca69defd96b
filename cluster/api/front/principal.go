package front

import (
	"errors"
	"fmt"

	"kserver/netio"
	"kserver/protocol"
	"kserver/security/certificates"
)

var errNoUser = errors.New("no rule in ssl.principal.mapping.rules matches the client's certificate")

// certificatePrincipal returns the principal of the client's TLS certificate. It returns Anonymous if
// there is no certificate or the listener uses SASL.
func (f *connHandler) certificatePrincipal(c *netio.Conn) (protocol.Principal, error) {
	l := f.broker.Configs.Network.Security[c.Listener()]
	state := c.TLS()
	if state == nil || len(state.PeerCertificates) == 0 || l.Protocol.SASL() {
		return protocol.Anonymous, nil
	}
	name := certificates.Name(state.PeerCertificates[0].RawSubject)
	user, ok := l.TLS.Users.User(name)
	if !ok {
		return protocol.Anonymous, fmt.Errorf("%w: %s", errNoUser, name)
	}
	return protocol.Principal{Type: protocol.Anonymous.Type, Name: user}, nil
}
