package transport

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/peer"
	"kserver/internal/lifetime"
	"kserver/protocol"
	"kserver/security/certificates"
)

// preflightClass is the connection class for the requests of a Preflight.
const preflightClass = "probe"

// Preflight tests the connections of a node without starting the node.
type Preflight struct {
	network  *configs.Network
	security *Security
	peers    peer.Client
}

// NewPreflight loads the certificates of a node. clusterID is the id in its log directories, or "".
func NewPreflight(b *configs.Broker, clusterID string) (*Preflight, error) {
	s, err := OpenSecurity(b, lifetime.New(), slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	return &Preflight{&b.Network, s, NewPeers(b, s, Hooks{ClusterID: func() string { return clusterID }})}, nil
}

// Close closes the connections.
func (p *Preflight) Close() {
	p.peers.Close()
	p.security.Close()
}

// CertificateState returns the sentences on the certificates and revocation lists of all listeners.
func (p *Preflight) CertificateState() certificates.State { return p.security.certificateState() }

// Principal returns this node's principal on a listener of other nodes. It returns false if the
// principal is known only after a login.
func (p *Preflight) Principal(listener string) (string, bool) {
	principal := p.security.principal(listener)
	return principal, strings.HasPrefix(principal, protocol.UserType+":")
}

// CallController connects to a controller, authenticates and sends a request that needs ClusterAction. A negative id accepts any
// controller. active is the id of the active controller that it knows, or -1. The Misconfiguration is nil on success, and also if
// the controller is only unreachable.
func (p *Preflight) CallController(to peer.Node, timeout time.Duration) (active int32, _ *Misconfiguration, _ error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.Version, req.EndpointType = 1, 2 // controller endpoints (KIP-919)
	resp, err := p.Call(to, req, timeout)
	if err == nil {
		switch described := resp.(*kmsg.DescribeClusterResponse); protocol.ErrorCode(described.ErrorCode) {
		case protocol.ClusterAuthorizationFailed:
			err = peer.ErrNotAuthorized
		case protocol.MismatchedEndpointType:
			err = fmt.Errorf("%w: the address is a client listener", &peer.WrongNodeError{NodeID: to.ID})
		default:
			return described.ControllerID, nil, nil
		}
	}
	if m, ok := p.security.explain(p.network, to, err); ok {
		return -1, &m, err
	}
	return -1, nil, err
}

// Call sends a request and waits for the response.
func (p *Preflight) Call(to peer.Node, req kmsg.Request, timeout time.Duration) (resp kmsg.Response, err error) {
	done := make(chan struct{})
	p.peers.Send(to, preflightClass, req, timeout, func(r kmsg.Response, e error) {
		resp, err = r, e
		close(done)
	})
	<-done
	return resp, err
}

// CheckCertificate returns an error if a node with the same settings would reject the certificate
// of a listener at host.
func (p *Preflight) CheckCertificate(listener, host string) error {
	client := p.security.stores[listener].Client(host)
	var shown tls.ConnectionState
	for _, own := range client.Certificates {
		chain, err := x509.ParseCertificates(slices.Concat(own.Certificate...))
		if err != nil {
			return err
		}
		shown.PeerCertificates = chain
	}
	return client.VerifyConnection(shown)
}
