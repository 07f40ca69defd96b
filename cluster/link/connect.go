package link

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/peer"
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
}

// Connector makes the Connection of a link. Its client must refuse any other cluster than clusterID, unless that is "".
type Connector func(link string, s *operations.LinkSettings, clusterID string) (*Connection, error)

const (
	connectTimeout = 9 * time.Second // less than askTimeout, so that the cause is reported
	// maxRedial is the longest pause between two attempts to connect.
	maxRedial = 2 * time.Second
)

// Sockets returns the Connector of a real broker. Each call reads the link's file again.
func Sockets(b *configs.Broker) Connector {
	return func(link string, s *operations.LinkSettings, clusterID string) (*Connection, error) {
		addresses, file := s.Source, &clientconfig.Connection{}
		if s.SourceConfig != "" {
			var err error
			if file, err = clientconfig.Load(filepath.Join(b.LinkDir, filepath.Base(s.SourceConfig)), os.Environ()); err != nil {
				return nil, fmt.Errorf("cannot use the link's file in %s: %w", configs.LinkDirKey, err)
			}
			if addresses = strings.FieldsFunc(file.Bootstrap, func(r rune) bool { return r == ',' || r == ' ' }); len(addresses) == 0 {
				return nil, fmt.Errorf("%s has no bootstrap.servers", s.SourceConfig)
			}
		}
		bootstrap, err := parseAddresses(addresses)
		if err != nil {
			return nil, err
		}
		tuning := tuningOf(file.Others)
		tuning.Ignored = append(tuning.Ignored, file.Notices...)
		cfg := peer.Config{
			Foreign: true, ClientID: cmp.Or(tuning.ClientID, "kserver-link-"+link), SoftwareVersion: version.Number,
			ClusterID:      func() string { return clusterID },
			ConnectTimeout: connectTimeout, BackoffMax: maxRedial, Login: func(peer.Node) sasl.Client { return file.Login },
			MaxResponseBytes: max(b.Network.MaxRequestBytes, 4*maxFetchBytes), // followers could not fetch a larger batch
		}
		if file.Encrypted() {
			cfg.Protect = func(ctx context.Context, conn net.Conn, to peer.Node) (net.Conn, error) {
				secure := tls.Client(conn, file.TLS(to.Host))
				return secure, secure.HandshakeContext(ctx)
			}
		}
		return &Connection{peer.New(cfg), bootstrap, tuning}, nil
	}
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
