package transport

import (
	"errors"
	"fmt"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/internal/version"
	"kserver/security/sasl"
)

// Hooks connect a peer.Client to its node.
type Hooks struct {
	// ClusterID, CarriesClusterID and Disconnected are as in peer.Config.
	ClusterID        func() string
	CarriesClusterID func(class string) bool
	Disconnected     func(to peer.Node, class string)
	// OtherCluster is called when a connection was dropped because it reached another cluster.
	OtherCluster func(to peer.Node, clusterID string)
}

// NewPeers creates the client for requests to other nodes.
func NewPeers(b *configs.Broker, s *Security, hooks Hooks) peer.Pool {
	n := &b.Network
	logMisconfiguration := s.logMisconfigurations(n)
	return peer.New(peer.Config{
		ClientID: fmt.Sprintf("node-%d", b.NodeID), NodeID: b.NodeID, SoftwareVersion: version.Number, Logger: s.logger, Scope: s.scope,
		ClusterID: hooks.ClusterID, Disconnected: hooks.Disconnected,
		CarriesClusterID: hooks.CarriesClusterID,
		Failed: func(to peer.Node, err error) bool {
			if wrong, ok := errors.AsType[*peer.WrongNodeError](err); ok && wrong.OtherCluster != "" && hooks.OtherCluster != nil {
				hooks.OtherCluster(to, wrong.OtherCluster)
			}
			return logMisconfiguration(to, err)
		},
		Protect: s.Handshake, Login: func(to peer.Node) sasl.Client { return s.clients[to.Listener] },
		ConnectTimeout: n.ConnectTimeout, ConnectTimeoutMax: n.ConnectTimeoutMax,
		// A single record batch, from a topic or from the metadata log, may exceed the fetch size limit.
		MaxResponseBytes: b.Replication.FetchResponseMaxBytes + max(n.MaxRequestBytes, 2*metadata.MaxBatchBytes),
	})
}
