package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/peer"
	"kserver/internal/clock"
	"kserver/security/certificates"
)

// security holds the TLS and SASL settings for the inbound and outbound connections of this node.
type security struct {
	listeners map[string]configs.Security
	stores    map[string]*certificates.Store // of the listeners with TLS
	logger    *slog.Logger
}

// openSecurity loads the certificates of all listeners, and reloads them whenever their files change.
func openSecurity(b *configs.Broker, logger *slog.Logger) (*security, error) {
	n := &b.Network
	s := &security{listeners: n.Security, stores: make(map[string]*certificates.Store), logger: logger}
	for name, l := range n.Security {
		if l.TLS == nil {
			continue
		}
		store, err := certificates.Open(l.TLS.Certificates, certificates.Options{
			Name: "listener " + name, Clock: clock.System, Logger: logger, Uses: certificateUses(b, name),
		})
		if err != nil {
			s.close()
			return nil, fmt.Errorf("listener %s: %w", name, err)
		}
		store.Watch()
		s.stores[name] = store
	}
	return s, nil
}

// certificateUses returns the purposes for which this node uses the certificates of a listener.
func certificateUses(b *configs.Broker, listener string) certificates.Uses {
	n := &b.Network
	named := func(l configs.Listener) bool { return l.Name == listener }
	uses := certificates.Uses{
		Server:       slices.ContainsFunc(slices.Concat(n.Listeners, n.Controller), named),
		BetweenNodes: listener == n.InterBroker || listener == n.ToController, HasPeers: joins(b),
	}
	advertised := append(slices.Clone(n.Advertised), n.ControllerAddress)
	if at := slices.IndexFunc(advertised, named); at >= 0 {
		uses.Host = advertised[at].Host
	}
	return uses
}

// configure applies dynamic changes of the certificate settings.
func (s *security) configure(n *configs.Network) {
	for name, store := range s.stores {
		if err := store.Configure(n.Security[name].TLS.Certificates); err != nil {
			s.logger.Warn("changed certificates are not used, and those from before stay", "for", "listener "+name, "err", err)
		}
	}
}

// check returns an error if the given certificates cannot replace those in use.
func (s *security) check(listeners map[string]configs.Security) error {
	for name, store := range s.stores {
		if err := store.Check(listeners[name].TLS.Certificates); err != nil {
			return fmt.Errorf("listener %s: %w", name, err)
		}
	}
	return nil
}

func (s *security) close() {
	for _, store := range s.stores {
		store.Close()
	}
}

// expire returns the earliest expiry of a listener certificate, or the zero time if there is none.
func (s *security) expire() (first time.Time) {
	for _, store := range s.stores {
		if t := store.Expires(); first.IsZero() || !t.IsZero() && t.Before(first) {
			first = t
		}
	}
	return first
}

// server returns the TLS configuration of a listener, or nil if the listener does not use TLS.
func (s *security) server(listener string) *tls.Config {
	if store := s.stores[listener]; store != nil {
		return store.Server()
	}
	return nil
}

// protect performs the TLS handshake on a new connection to another node, if the listener uses TLS.
func (s *security) protect(ctx context.Context, conn net.Conn, to peer.Node) (net.Conn, error) {
	l, ok := s.listeners[to.Listener]
	if !ok {
		return nil, fmt.Errorf("nothing says how listener %q of node %d is protected", to.Listener, to.ID)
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
	return secured, nil
}
