package handlers

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/quorum"
	"kserver/cluster/peer"
	"kserver/protocol"
)

// ControlPlane connects this node to the controller quorum. All methods are safe for concurrent use
// and, except for FetchSnapshot, do not block. Each done callback is called once.
type ControlPlane interface {
	// Leads reports whether this node is the active controller.
	Leads() bool
	// Controllers returns the voters of the quorum, with their addresses.
	Controllers() []peer.Node
	// Ask sends a request to the active controller. If that controller is unreachable or no longer
	// active, Ask tries the next one, until the timeout. For class, see peer.Client.
	Ask(class string, req kmsg.Request, timeout time.Duration, done func(kmsg.Response, error))
	// Offset returns the offset of the last metadata change that is visible to this node's clients.
	// Await calls done when the change at offset is visible.
	Offset() int64
	Await(offset int64, done func(error))
	// AwaitLeaders calls known when the metadata reflects the loss of a broker that has just gone
	// down, or after a short timeout. If no broker has just gone down, it returns false and does not
	// call known.
	AwaitLeaders(known func()) bool
	// Serve passes a broker's request to the controller on this node: AlterPartition,
	// BrokerRegistration, BrokerHeartbeat, AllocateProducerIds or AssignReplicasToDirs.
	Serve(req kmsg.Request, done func(kmsg.Response))
	// FetchMetadata serves an observer's fetch of the metadata log. It calls done when there is new
	// data for the observer, or when now is called.
	FetchMetadata(req *kmsg.FetchRequest, done func(*kmsg.FetchResponse)) (now func())
	// FetchSnapshot returns a chunk of a snapshot to an observer. It may block.
	FetchSnapshot(req *kmsg.FetchSnapshotRequest) *kmsg.FetchSnapshotResponse
	// Disconnected reports the loss of a connection that carried a node's heartbeats or Raft
	// messages. The node may be down.
	Disconnected(node int32)
	// ChangeControllers adds, removes or updates a voter, if this node is the active controller. done
	// gets refused if the change was rejected, or err if it is not known to be committed.
	ChangeControllers(c quorum.Change, done func(refused, err error))
	// Receive accepts Raft messages from another controller. done gets the response, on any
	// goroutine, or nil for a request that this node sent to itself.
	Receive(req *protocol.RaftMessagesRequest, done func(*protocol.RaftMessagesResponse))
	// MetadataState returns the state of this controller's metadata for a node of the given cluster,
	// or nil if there is nothing to report.
	MetadataState(clusterID string) *protocol.MetadataState
}
