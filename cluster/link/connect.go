package link

import (
	"time"

	"kserver/cluster/peer"
	"kserver/protocol/operations"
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

// ConnectTimeout limits one attempt to connect to a source. It is less than askTimeout, so that the cause is reported.
const ConnectTimeout = 9 * time.Second
