package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"

	"kserver/cluster/configs"
	"kserver/cluster/peer"
	"kserver/internal/clock"
	"kserver/internal/lifetime"
	"kserver/protocol"
	"kserver/security/certificates"
	"kserver/security/sasl"
	"kserver/security/sasl/kerberos"
)

// Security holds the TLS and SASL settings for the inbound and outbound connections of this node.
type Security struct {
	listeners map[string]configs.Security
	stores    map[string]*certificates.Store // of the listeners with TLS
	watched   map[string]*certificates.Store // stores, and those for identity providers
	between   []string                       // the listeners on which this node connects to other nodes
	clients   map[string]sasl.Client         // with which this node logs in, by listener; nil without SASL
	logger    *slog.Logger
	scope     *lifetime.Scope
	peers     peerCertificates
	saved     savedRevocations

	// Start sets these fields.
	logins  []*ownLogin
	revoked func()
	stop    context.CancelFunc
}

// OpenSecurity loads the certificates of all listeners. scope waits for the work that Close cancels.
func OpenSecurity(b *configs.Broker, scope *lifetime.Scope, logger *slog.Logger) (*Security, error) {
	n := &b.Network
	s := &Security{listeners: n.Security, stores: make(map[string]*certificates.Store), logger: logger, scope: scope, stop: func() {}}
	s.between = []string{n.InterBroker, n.ToController}
	s.saved.read(b.Storage.AllDirs())
	s.clients = make(map[string]sasl.Client)
	for name, l := range n.Security {
		s.clients[name] = kerberos.Client(l.Login)
		if l.TLS == nil {
			continue
		}
		store, err := certificates.Open(l.TLS.Certificates, certificates.Options{
			Name: "listener " + name, Clock: scope, Logger: logger, Uses: certificateUses(b, name), HasData: b.Storage.HoldsData(),
			Previous: s.saved.lists[name],
			Revoked: func() {
				s.revoked()
				s.saveRevocations()
			},
		})
		if err != nil {
			return nil, fmt.Errorf("listener %s: %w", name, err)
		}
		s.stores[name] = store
	}
	s.watched = maps.Clone(s.stores)
	s.openProviderStores()
	return s, nil
}

// Start keeps the certificates and this node's tokens current, until Close. revoked is called after new revocation lists were loaded.
func (s *Security) Start(revoked func()) {
	ctx, stop := context.WithCancel(context.Background())
	s.revoked, s.stop = revoked, stop
	for _, store := range s.watched {
		store.Watch()
	}
	for _, listener := range s.between {
		if client := s.clients[listener]; client != nil {
			s.logins = append(s.logins, s.startLogin(ctx, client))
		}
	}
	s.scope.Go(func() {
		for len(s.stores) > 0 && ctx.Err() == nil {
			if s.saved.failed.Load() != nil {
				s.saveRevocations()
			}
			s.RecheckPeers(ctx)
			clock.Sleep(clock.System, recheckInterval, ctx.Done())
		}
	})
}

// CheckRevoked returns an error if the certificate of a listener's client is revoked. state is nil without TLS.
func (s *Security) CheckRevoked(listener string, state *tls.ConnectionState) error {
	return s.stores[listener].CheckRevoked(state)
}

// certificateUses returns the purposes for which this node uses the certificates of a listener.
func certificateUses(b *configs.Broker, listener string) certificates.Uses {
	n := &b.Network
	named := func(l configs.Listener) bool { return l.Name == listener }
	uses := certificates.Uses{
		Server:       slices.ContainsFunc(slices.Concat(n.Listeners, n.Controller), named) || n.Security[listener].HTTPS,
		BetweenNodes: listener == n.InterBroker || listener == n.ToController, HasPeers: b.JoinsCluster(),
	}
	advertised := append(slices.Clone(n.Advertised), n.ControllerAddress)
	if at := slices.IndexFunc(advertised, named); at >= 0 {
		uses.Host = advertised[at].Host
	}
	return uses
}

// Configure applies dynamic changes of the certificate settings.
func (s *Security) Configure(n *configs.Network) { s.apply(n, (*certificates.Store).Configure) }

// Resume applies the certificate settings that a starting node finds in its own metadata log; see certificates.Store.Resume.
func (s *Security) Resume(n *configs.Network) { s.apply(n, (*certificates.Store).Resume) }

func (s *Security) apply(n *configs.Network, configure func(*certificates.Store, *certificates.Config) error) {
	for name, store := range s.stores {
		if err := configure(store, n.Security[name].TLS.Certificates); err != nil {
			s.logger.Warn("cannot use the changed certificates: keeping the previous ones", "for", "listener "+name, "err", err)
		}
	}
}

// Check returns an error if the given certificates cannot replace those in use.
func (s *Security) Check(listeners map[string]configs.Security) error {
	for name, store := range s.stores {
		if err := store.Check(listeners[name].TLS.Certificates); err != nil {
			return fmt.Errorf("listener %s: %w", name, err)
		}
	}
	return nil
}

// NodePrincipals returns the principals as which this node connects to other nodes, as far as its settings tell.
func (s *Security) NodePrincipals() (out []string) {
	for _, listener := range s.between {
		if principal := s.principal(listener); strings.HasPrefix(principal, protocol.UserType+":") {
			out = append(out, principal)
		}
	}
	return out
}

// Close undoes Start.
func (s *Security) Close() {
	s.stop()
	for _, store := range s.watched {
		store.Close()
	}
}

// Certificates returns the certificates of a listener, or nil if the listener does not use TLS.
func (s *Security) Certificates(listener string) *certificates.Store { return s.stores[listener] }

// Server returns the TLS configuration of a listener, or nil if the listener does not use TLS.
func (s *Security) Server(listener string) *tls.Config {
	if store := s.stores[listener]; store != nil {
		return store.Server()
	}
	return nil
}

// Handshake performs the TLS handshake on a new connection to another node, if the listener uses TLS.
func (s *Security) Handshake(ctx context.Context, conn net.Conn, to peer.Node) (net.Conn, error) {
	l, ok := s.listeners[to.Listener]
	if !ok {
		return nil, fmt.Errorf("no security protocol is configured for listener %q of node %d", to.Listener, to.ID)
	}
	if l.TLS == nil {
		return conn, nil
	}
	secured := tls.Client(conn, s.stores[to.Listener].Client(to.Host))
	if err := secured.HandshakeContext(ctx); err != nil {
		if _, other := errors.AsType[tls.RecordHeaderError](err); other || errors.Is(err, io.EOF) {
			err = fmt.Errorf("%w: %w", err, peer.ErrSecurityProtocol)
		}
		return nil, fmt.Errorf("TLS handshake for listener %s: %w", to.Listener, err)
	}
	s.peers.add(to, conn)
	return secured, nil
}

// Dial connects to a listener at address as an ordinary client, without a client certificate. If the
// listener uses TLS, its certificate must be valid for host.
func (s *Security) Dial(ctx context.Context, listener, host, address string) (net.Conn, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	store := s.stores[listener]
	if store == nil {
		return conn, nil
	}
	secured := tls.Client(conn, store.AnonymousClient(host))
	if err := secured.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return secured, nil
}
