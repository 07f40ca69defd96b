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
	var m Misconfiguration
	switch remote, _ := errors.AsType[*net.OpError](err); {
	case isError[*peer.WrongNodeError](err):
		m.What = "the wrong node responds at the address of another node"
		m.Fix = "if this persists, correct DNS, " + addresses + ", or log.dirs"
	case errors.Is(err, protocol.ErrOldNode):
		m.What, m.Fix = "refusing a node", "follow docs/upgrade.md"
	case errors.Is(err, peer.ErrNotAuthorized):
		m.What = "another node does not authorize this node"
		m.Fix = "add " + s.principal(to.Listener) + " to super.users on all nodes, or allow it ClusterAction on the cluster; " +
			"a controller that is starting serves only super users"
	case errors.Is(err, peer.ErrSecurityProtocol):
		m.What = "another node may be using a different security protocol"
		m.Fix = "unless that node is restarting, give listener " + to.Listener + " the same protocol in " +
			"listener.security.protocol.map of all nodes; this node uses " + s.listeners[to.Listener].Protocol.String()
	case errors.Is(err, peer.ErrMechanism):
		m.What = "another node does not accept this node's SASL mechanism"
		m.Fix = "change " + mechanism + " on this node, or sasl.enabled.mechanisms on the other node"
	case errors.Is(err, peer.ErrNoCredentials):
		m.What = "this node has no token or ticket to log in to another node"
		m.Fix = "if this persists, check the identity provider or the KDC, and this node's credentials for it"
	case errors.Is(err, peer.ErrLogin):
		key := "listener.name." + strings.ToLower(to.Listener+"."+s.listeners[to.Listener].Login.Name()) + ".sasl.jaas.config"
		m.What = "another node rejects this node's credentials"
		m.Fix = "correct the credentials in " + key + " on this node, or the user on the other node"
	case isError[x509.HostnameError](err):
		m.What = "the certificate of another node does not match its host name"
		m.Fix = "put a certificate for " + to.Host + " into ssl.keystore.location on the other node, or correct " + addresses +
			"; ssl.endpoint.identification.algorithm controls this check"
	case isError[x509.UnknownAuthorityError](err):
		m.What = "the certificate of another node is not trusted"
		m.Fix = "add its CA to ssl.truststore.location on this node, or change ssl.keystore.location on the other node"
	case isError[x509.CertificateInvalidError](err), errors.Is(err, certificates.ErrRevoked):
		m.What = "the certificate of another node is not valid"
		m.Fix = "replace the certificate in ssl.keystore.location on the other node"
	case remote != nil && remote.Op == "remote error": // a TLS alert
		m.What = "another node rejects this node's TLS handshake"
		m.Fix = "see the other node's log: its ssl.truststore.location must trust this node's ssl.keystore.location, " +
			"and ssl.enabled.protocols and ssl.cipher.suites must overlap"
	}
	return m, m.What != ""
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
