package link

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/peer"
	"kserver/internal/lifetime"
	"kserver/internal/version"
	"kserver/protocol/operations"
	"kserver/security/clientconfig"
	"kserver/security/sasl"
)

// Connection is a client of a source, with the addresses to which its credentials belong.
type Connection struct {
	Client    peer.Client
	Bootstrap []peer.Node
	Tuning    Tuning
	// Reload, if not nil, reads the link's file again, for the sockets that Client opens from now on. Those that are open stay.
	// It returns false if the file needs another Connection.
	Reload func() bool
}

// Connector makes the Connection of a link. Its client must refuse any other cluster than clusterID, unless that is "".
type Connector func(link string, s *operations.LinkSettings, clusterID string) (*Connection, error)

const (
	connectTimeout = 9 * time.Second // less than askTimeout, so that the cause is reported
	// maxRedial is the longest pause between two attempts to connect.
	maxRedial = 2 * time.Second
)

// Sockets returns the Connector of a real broker. Each call reads the link's file again.
func Sockets(b *configs.Broker, scope *lifetime.Scope) Connector {
	return func(link string, s *operations.LinkSettings, clusterID string) (*Connection, error) {
		first, err := readAccess(b.LinkDir, s)
		if err != nil {
			return nil, err
		}
		var latest atomic.Pointer[access]
		latest.Store(first)
		cfg := peer.Config{
			Foreign: true, ClientID: cmp.Or(first.tuning.ClientID, "kserver-link-"+link), SoftwareVersion: version.Number, Scope: scope,
			ClusterID:      func() string { return clusterID },
			ConnectTimeout: connectTimeout, BackoffMax: maxRedial, Login: func(peer.Node) sasl.Client { return latest.Load().file.Login },
			MaxResponseBytes: max(b.Network.MaxRequestBytes, 4*maxFetchBytes), // followers could not fetch a larger batch
		}
		if first.file.Encrypted() {
			cfg.Protect = func(ctx context.Context, conn net.Conn, to peer.Node) (net.Conn, error) {
				secure := tls.Client(conn, latest.Load().file.TLS(to.Host))
				return secure, secure.HandshakeContext(ctx)
			}
		}
		reload := func() bool {
			next, err := readAccess(b.LinkDir, s)
			if err != nil || !next.fitsClientOf(first) {
				return false
			}
			sasl.Release(latest.Swap(next).file.Login)
			return true
		}
		return &Connection{sourceClient{peer.New(cfg), &latest}, first.bootstrap, first.tuning, reload}, nil
	}
}

// sourceClient is a client that owns its login.
type sourceClient struct {
	peer.Client
	latest *atomic.Pointer[access]
}

// Close implements peer.Client.
func (c sourceClient) Close() {
	c.Client.Close()
	sasl.Release(c.latest.Load().file.Login)
}

// access is what a link's settings and its file say about the way to the source.
type access struct {
	file      *clientconfig.Connection // empty without a file
	bootstrap []peer.Node
	tuning    Tuning
}

func readAccess(dir string, s *operations.LinkSettings) (*access, error) {
	addresses, file := s.Source, &clientconfig.Connection{}
	if s.SourceConfig != "" {
		var err error
		if file, err = clientconfig.Load(filepath.Join(dir, filepath.Base(s.SourceConfig)), os.Environ()); err != nil {
			return nil, fmt.Errorf("cannot use the link's file in %s: %w", configs.LinkDirKey, err)
		}
		addresses = strings.FieldsFunc(file.Bootstrap, func(r rune) bool { return r == ',' || r == ' ' })
		if len(addresses) == 0 {
			return nil, fmt.Errorf("%s has no bootstrap.servers", s.SourceConfig)
		}
	}
	bootstrap, err := parseAddresses(addresses)
	if err != nil {
		return nil, err
	}
	tuning := tuningOf(file.Others)
	tuning.Ignored = append(tuning.Ignored, file.Notices...)
	return &access{file, bootstrap, tuning}, nil
}

// fitsClientOf reports whether a differs from other at most in its login and certificates.
func (a *access) fitsClientOf(other *access) bool {
	return slices.Equal(a.bootstrap, other.bootstrap) && a.file.Encrypted() == other.file.Encrypted() &&
		reflect.DeepEqual(a.tuning, other.tuning)
}

// parseAddresses ignores a scheme such as SASL_SSL://, as Kafka's clients do.
func parseAddresses(addresses []string) (nodes []peer.Node, _ error) {
	for _, address := range addresses {
		if _, rest, found := strings.Cut(address, "://"); found {
			address = rest
		}
		host, text, _ := net.SplitHostPort(address) // empty after an error
		port, err := strconv.ParseUint(text, 10, 16)
		if err != nil || host == "" || strings.ContainsAny(host, "@/ ") {
			return nil, fmt.Errorf("address %d of the source is not of the form HOST:PORT", len(nodes)+1) // it may hold a password
		}
		nodes = append(nodes, peer.Node{ID: -1, Host: host, Port: int32(port)})
	}
	return nodes, nil
}
