package transport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"strings"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/peer"
	"kserver/internal/loglimit"
	"kserver/protocol"
	"kserver/security/certificates"
	"kserver/security/sasl"
)

// Misconfiguration describes a wrong setting that makes another node reject this node, or the reverse.
type Misconfiguration struct {
	// What is a fixed text for the kind of problem, and Fix names the settings to change.
	What, Fix string
}

// explain returns the misconfiguration that caused a request to another node to fail. It returns
// false if the error only means that the node is unreachable.
func (s *Security) explain(n *configs.Network, to peer.Node, err error) (Misconfiguration, bool) {
	addresses, mechanism := "advertised.listeners of that node", "sasl.mechanism.inter.broker.protocol"
	if to.Listener == n.ToController {
		addresses = "controller.quorum.voters or controller.quorum.bootstrap.servers"
		mechanism = "sasl.mechanism.controller.protocol"
	}
	remote, _ := errors.AsType[*net.OpError](err)
	switch {
	case isError[*peer.WrongNodeError](err):
		return Misconfiguration{"the wrong node answers at the address of a node", "if this lasts, correct DNS, " + addresses + ", or log.dirs"}, true
	case errors.Is(err, peer.ErrNotAuthorized):
		return Misconfiguration{"another node does not authorize this one", "add " + s.principal(to.Listener) +
			" to super.users on all nodes, or allow it ClusterAction on the cluster; a controller that is starting serves only super users"}, true
	case errors.Is(err, peer.ErrSecurityProtocol):
		return Misconfiguration{"another node may use another security protocol", "unless that node is restarting, give listener " + to.Listener +
			" the same protocol in listener.security.protocol.map of all nodes; here it is " + s.listeners[to.Listener].Protocol.String()}, true
	case errors.Is(err, peer.ErrMechanism):
		return Misconfiguration{"another node does not accept the SASL mechanism of this one",
			"change " + mechanism + " here, or sasl.enabled.mechanisms there"}, true
	case errors.Is(err, peer.ErrLogin):
		key := "listener.name." + strings.ToLower(to.Listener+"."+s.listeners[to.Listener].Login.Name()) + ".sasl.jaas.config"
		return Misconfiguration{"another node refuses the login of this one", "correct the credentials in " + key + " here, or the user there"}, true
	case isError[x509.HostnameError](err):
		return Misconfiguration{"the certificate of another node is for another host", "put a certificate for " + to.Host +
			" into ssl.keystore.location there, or correct " + addresses + "; ssl.endpoint.identification.algorithm controls this check"}, true
	case isError[x509.UnknownAuthorityError](err):
		return Misconfiguration{"the certificate of another node is not trusted",
			"add its CA to ssl.truststore.location here, or change ssl.keystore.location there"}, true
	case isError[x509.CertificateInvalidError](err):
		return Misconfiguration{"the certificate of another node is not valid", "replace the certificate in ssl.keystore.location there"}, true
	case remote != nil && remote.Op == "remote error": // a TLS alert
		return Misconfiguration{"another node refuses the TLS handshake of this one", "its log has the reason: ssl.truststore.location there must " +
			"trust ssl.keystore.location here, and ssl.enabled.protocols and ssl.cipher.suites must overlap"}, true
	}
	return Misconfiguration{}, false
}

func isError[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// principal returns this node's principal on a listener of other nodes, assuming that they
// configure the listener in the same way.
func (s *Security) principal(listener string) string {
	l := s.listeners[listener]
	if l.Login != nil {
		if user := sasl.User(l.Login); user != "" {
			return protocol.UserType + ":" + user
		}
		return "the principal of this node's " + l.Login.Name() + " login"
	}
	if own := s.clientCertificate(listener); own != nil {
		name := certificates.Name(own.Leaf.RawSubject)
		if user, ok := l.TLS.Users.User(name); ok {
			name = user
		}
		return protocol.UserType + ":" + name
	}
	return protocol.Anonymous.String()
}

// clientCertificate returns the certificate that this node presents on a listener of other nodes, or nil.
func (s *Security) clientCertificate(listener string) *tls.Certificate {
	store := s.stores[listener]
	if store == nil || s.listeners[listener].TLS.Certificates.ClientAuth == "none" {
		return nil
	}
	if own := store.Client("").Certificates; len(own) > 0 {
		return &own[0]
	}
	return nil
}

// logMisconfigurations returns a peer.Config.Failed that logs each misconfiguration at a limited rate.
func (s *Security) logMisconfigurations(n *configs.Network) func(peer.Node, error) bool {
	type subject struct {
		to   peer.Node
		what string
	}
	var limit loglimit.Limiter[subject]
	return func(to peer.Node, err error) bool {
		m, ok := s.explain(n, to, err)
		if ok && limit.Allow(subject{to, m.What}, time.Now()) {
			s.logger.Warn(m.What, "node", to.ID, "address", to.Addr(), "listener", to.Listener, "principal", s.principal(to.Listener),
				"err", err, "fix", m.Fix)
		}
		return ok
	}
}
