package cluster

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
	"kserver/protocol"
)

// Rehearsal tests the connections of a node without starting the node.
type Rehearsal struct {
	network  *configs.Network
	security *security
	peers    peer.Client
}

// NewRehearsal loads the certificates of a node. clusterID is the id in its log directories, or "".
func NewRehearsal(b *configs.Broker, clusterID string) (*Rehearsal, error) {
	s, err := openSecurity(b, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	return &Rehearsal{&b.Network, s, newPeers(b, s, PeerHooks{ClusterID: func() string { return clusterID }})}, nil
}

// Close closes the connections.
func (r *Rehearsal) Close() {
	r.peers.Close()
	r.security.close()
}

// Principal returns this node's principal on a listener of other nodes. It returns false if the
// principal is known only after a login.
func (r *Rehearsal) Principal(listener string) (string, bool) {
	principal := r.security.principal(listener)
	return principal, strings.HasPrefix(principal, protocol.UserType+":")
}

// CallController connects to a controller, authenticates and sends a request that needs
// ClusterAction. A negative id accepts any controller. The Mistake is nil on success, and also if
// the controller is only unreachable.
func (r *Rehearsal) CallController(id int32, host string, port int32, timeout time.Duration) (*Mistake, error) {
	to := peer.Node{ID: id, Host: host, Port: port, Listener: r.network.ToController}
	req := kmsg.NewPtrDescribeClusterRequest()
	req.Version, req.EndpointType = 1, 2 // controller endpoints (KIP-919)
	done := make(chan error, 1)
	r.peers.Send(to, probeClass, req, timeout, func(resp kmsg.Response, err error) {
		if err == nil {
			switch code := protocol.ErrorCode(resp.(*kmsg.DescribeClusterResponse).ErrorCode); code {
			case protocol.ClusterAuthorizationFailed:
				err = peer.ErrNotAuthorized
			case protocol.MismatchedEndpointType:
				err = fmt.Errorf("%w: it is a listener for clients", &peer.WrongNodeError{NodeID: id})
			}
		}
		done <- err
	})
	err := <-done
	if m, ok := r.security.explain(r.network, to, err); ok {
		return &m, err
	}
	return nil, err
}

// CheckCertificate returns an error if a node with the same settings would reject the certificate
// of a listener at host.
func (r *Rehearsal) CheckCertificate(listener, host string) error {
	client := r.security.stores[listener].Client(host)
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
