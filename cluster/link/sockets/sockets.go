// Package sockets connects a cluster link to its source, with the TLS and SASL settings of the link's file. The libraries for those
// logins are large, so only the package that composes a node imports it.
package sockets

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
	"kserver/cluster/link"
	"kserver/cluster/peer"
	"kserver/internal/lifetime"
	"kserver/internal/version"
	"kserver/protocol/operations"
	"kserver/security/clientconfig"
	"kserver/security/sasl"
)

// maxRedial is the longest pause between two attempts to connect.
const maxRedial = 2 * time.Second

// Connector returns the link.Connector of a real broker. Each call reads the link's file again.
func Connector(b *configs.Broker, scope *lifetime.Scope) link.Connector {
	return func(name string, s *operations.LinkSettings, clusterID string) (*link.Connection, error) {
		first, err := readAccess(b.LinkDir, s)
		if err != nil {
			return nil, err
		}
		var latest atomic.Pointer[access]
		latest.Store(first)
		cfg := peer.Config{
			Foreign: true, ClientID: cmp.Or(first.tuning.ClientID, "kserver-link-"+name), SoftwareVersion: version.Number, Scope: scope,
			ClusterID:      func() string { return clusterID },
			ConnectTimeout: link.ConnectTimeout, BackoffMax: maxRedial,
			Login:            func(peer.Node) sasl.Client { return latest.Load().file.Login },
			MaxResponseBytes: max(b.Network.MaxRequestBytes, 4*link.MaxFetchBytes), // followers could not fetch a larger batch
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
		client := sourceClient{peer.New(cfg), &latest}
		return &link.Connection{Client: client, Bootstrap: first.bootstrap, Tuning: first.tuning, Reload: reload}, nil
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
	tuning    link.Tuning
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
	tuning := link.TuningOf(file.Others)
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
