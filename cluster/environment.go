package cluster

import (
	"crypto/rand"
	"io"

	"kserver/cluster/api/handlers"
	"kserver/cluster/api/login"
	"kserver/cluster/api/quota"
	"kserver/cluster/configs"
	"kserver/cluster/link"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/replica/fetcher"
	"kserver/cluster/transport"
	"kserver/engine/objstore"
	"kserver/internal/clock"
	"kserver/internal/lifetime"
	"kserver/internal/serial"
	"kserver/pagecache"
	"kserver/protocol/operations"
)

// Environment holds the dependencies that a node gets from its process. A simulation passes its own.
type Environment struct {
	// Endpoints are the advertised addresses of the node, by listener name.
	Endpoints map[string]handlers.Endpoint
	// Controller is the address at which other controllers reach the node. A node listed in
	// controller.quorum.voters does not need it.
	Controller handlers.Endpoint
	// Do schedules a function that may block. bytes is the memory that it is expected to use.
	Do func(bytes int64, run func())
	// Loops are the event loops, for the replica fetchers. There may be none.
	Loops []fetcher.Loop
	// Peers creates the client for requests to other nodes.
	Peers func(transport.Hooks) peer.Pool
	// Sources creates the clients with which links read other clusters.
	Sources link.Connector
	// Connections receives the connection quotas for IP addresses. Configure applies all other
	// dynamic network settings.
	Connections *quota.Connections
	Configure   func(*configs.Network)
	// CheckSecurity validates new security settings of the listeners. Nil allows every change.
	CheckSecurity func(map[string]configs.Security) error
	// ListenerFull reports whether new connections wait for a connection limit. It may be nil.
	ListenerFull func() bool
	// Warnings describes the problems of this broker's clients, for the cluster's health. It may be nil.
	Warnings func() []string
	// ShortOfCPU reports whether a lack of CPU delays clients. It may be nil.
	ShortOfCPU func() bool
	// ReportSecurity adds the state of this node's credentials and certificates to a report. It may be nil.
	ReportSecurity func(*metadata.MetadataImage, *operations.Logins)
	// CloseRemoved closes the connections of removed users. It may be nil.
	CloseRemoved func(*login.Removal)
	// NodePrincipals returns the principals as which this node connects to other nodes. It may be nil.
	NodePrincipals func() []string
	// Warm loads records into the page cache before consumers read them. Nil disables this.
	Warm *pagecache.Warmer
	// History returns the last hour of the node's metrics. Nil means that none are recorded.
	History func() operations.History
	// TopicHistory is like History, for one topic.
	TopicHistory func(topic string) operations.History
	// Load returns the recorded views of DescribeUsage, which must not be modified. It is nil if History is.
	Load func() operations.Usage
	// Store replaces the object store that remote.log.storage.url names, if that is set. It may be nil.
	Store objstore.Store
	// Descriptors holds the node's shares of the open files. Zero means that there is no limit.
	Descriptors Descriptors
	// Offline means that the node will not be started, so it cannot fetch a corrupt metadata log again.
	Offline bool

	// Scope is closed last when the node closes. It is nil in a simulation, which has no goroutines.
	Scope    *lifetime.Scope
	Clock    clock.Clock
	Executor func() serial.Executor
	Random   io.Reader
	// Yield, if not nil, is called between the steps of a long operation, with no lock held that others
	// wait for. A simulation runs other events there. step names the kind of step that follows.
	Yield func(step string)
	// Publishing, if not nil, is told of each metadata image before the node begins to apply it.
	Publishing func(*metadata.MetadataImage)
	// Disks runs the background work of the log directories and the coordinators. If it is nil,
	// they use their own goroutines.
	Disks serial.Executor
	// SlowDevice is engine.Config.SlowDevice.
	SlowDevice func(complete func())
	// NoTail is engine.Config.NoTail.
	NoTail bool
	// Limits is zero outside of simulations.
	Limits Limits
}

// in returns the environment with the machine's clock and random numbers, and with timers and executors that belong to scope.
func (e Environment) in(scope *lifetime.Scope) Environment {
	e.Scope, e.Clock, e.Random = scope, scope, rand.Reader
	e.Executor = func() serial.Executor { return serial.NewWith(scope.Go) }
	return e
}

// Limits lets a simulation reach limits that are not configurable. A zero field keeps the default.
type Limits struct {
	// CoordinatorQueue is coordinator.Config.MaxWaiting of all coordinators.
	CoordinatorQueue int
	// ControllerQueue is controller.Config.MaxPending.
	ControllerQueue int
	// FirstLeaderEpoch is controller.Config.FirstLeaderEpoch.
	FirstLeaderEpoch int32
}
