package handlers

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/cluster/quorum"
	"kserver/protocol"
)

// ControlPlane is this node's place among the controllers and brokers of the cluster. All methods
// are safe for concurrent use and do not block; a done is called once.
type ControlPlane interface {
	// Leads reports whether this node has the active controller.
	Leads() bool
	// Controllers are the voters of the quorum, and where they are reached.
	Controllers() []peer.Node
	// Ask sends a request to the active controller, wherever it is. When that one is lost or no
	// longer active, the next one is asked, until the timeout. class is that of peer.Client.
	Ask(class string, req kmsg.Request, timeout time.Duration, done func(kmsg.Response, error))
	// Offset is that of the last change which clients of this node see, and Await calls done when
	// they see the one at offset.
	Offset() int64
	Await(offset int64, done func(error))
	// AwaitLeaders calls known when the metadata say what has become of a broker that has just gone, or
	// soon after. When none has, it returns false and does not call it.
	AwaitLeaders(known func()) bool
	// Serve answers a request of a broker to the controller on this node: AlterPartition,
	// BrokerRegistration, BrokerHeartbeat, AllocateProducerIds or AssignReplicasToDirs.
	Serve(req kmsg.Request, done func(kmsg.Response))
	// FetchMetadata answers a node that follows the metadata log of this controller, when there is
	// something new to it or now is called.
	FetchMetadata(req *kmsg.FetchRequest, done func(*kmsg.FetchResponse)) (now func())
	// FetchSnapshot answers such a node with a piece of a snapshot. Unlike the others it may block.
	FetchSnapshot(req *kmsg.FetchSnapshotRequest) *kmsg.FetchSnapshotResponse
	// Disconnected tells that a connection has closed by which a node sent heartbeats or messages of the quorum: it may
	// be gone.
	Disconnected(node int32)
	// ChangeControllers adds, removes or changes a controller, if this node has the active one. done hears
	// why that was refused, or that it is not known to be committed.
	ChangeControllers(c quorum.Change, done func(refused, err error))
	// Receive takes messages of another controller. done gets the answer, on any goroutine, or nil
	// for a request that this node has sent to itself.
	Receive(req *protocol.RaftMessagesRequest, done func(*protocol.RaftMessagesResponse))
	// MetadataState is what this controller tells a node of a cluster about its metadata; nil for nothing.
	MetadataState(clusterID string) *protocol.MetadataState
}
