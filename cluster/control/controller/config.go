package controller

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/control/evidence"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/internal/clock"
	"kserver/internal/health"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// Config configures a Controller.
type Config struct {
	// Propose commits a batch at the offset and epoch in its header, or not at all. See quorum.Quorum.
	Propose func(batch recordbatch.Batch, done func(error))
	// Await calls done when the image visible to requests on this node has reached offset. done gets an error if
	// this node could not apply the change, for example because a disk is full. done must not block.
	Await func(offset int64, done func(error))
	// Resign gives up the quorum leadership of the given epoch.
	Resign func(epoch int32)

	// NodeID is this node (node.id).
	NodeID int32
	// Dedicated is true if no broker runs in this process (process.roles=controller).
	Dedicated bool
	// InQuorum reports whether a node is a quorum member, voting or not. If it is nil, no node is a
	// member.
	InQuorum func(id int32) bool
	// Reservations returns the check that refuses the names which cluster links reserve. By default none is reserved.
	Reservations func(*metadata.MetadataImage) func(topic string) *protocol.Error
	// TakenOver reports whether the log since the last snapshot was begun by Kafka. Optional.
	TakenOver func() bool
	// Members returns the members of the quorum and their state. By default there are none.
	Members func() []health.Controller
	// Clocks holds the times of the other members. The controller adds those of the brokers. By default it starts empty.
	Clocks *evidence.Clocks
	// AskFeatures asks a member for the feature levels that it supports. It must not block, and must call done within
	// seconds. If it is nil, the members are taken to run this release.
	AskFeatures func(member health.Controller, done func([]metadata.FeatureRange, error))
	// Serving reports whether the broker in this process serves clients. It has no session that could tell.
	// By default it returns true.
	Serving func() bool
	// LocalDirs returns the log directories of the broker in this process. It may be nil.
	LocalDirs func() []engine.DirInfo
	// LocalUnavailable returns that broker's metadata.BrokerReport.Unavailable. It may be nil, and must not block.
	LocalUnavailable func() []metadata.PartitionID
	// LocalStore returns that broker's report on the object store, or nil. It may be nil.
	LocalStore func() *metadata.StoreReport
	// ClusterID returns the id for a new cluster. It is called once, when the log is empty.
	ClusterID func() string
	// InitialMetadataVersion is the metadata.version of a new cluster, which also selects the levels of its other
	// features (cluster.initial.release.version). The default is the newest.
	InitialMetadataVersion int16
	// InitialUsers returns the SCRAM credentials that a new cluster starts with; nil for none.
	InitialUsers func() []metadata.ScramCredential

	// NumPartitions (num.partitions) and ReplicationFactor (default.replication.factor) apply when a
	// request does not specify them. Default 1, minimum 1.
	NumPartitions     int32
	ReplicationFactor int16
	// FitFactor is true if ReplicationFactor was not set explicitly. A topic then starts with fewer replicas if there are
	// fewer brokers, and gets the others as brokers join.
	FitFactor bool
	// DisableDelete refuses to delete topics (delete.topic.enable=false).
	DisableDelete bool
	// ValidateTopic validates the configs of a new topic. Its error, usually a *protocol.Error, is
	// returned to the client. Required.
	ValidateTopic func(overrides map[string]string) error
	// Settings validates the changes made by AlterConfigs. Required.
	Settings SettingRules
	// Unclean reports whether a topic allows unclean leader elections
	// (unclean.leader.election.enable). If nil, no topic does.
	Unclean func(image *metadata.MetadataImage, t *metadata.Topic) bool
	// Cached reports whether a topic may acknowledge records before they are synced. If nil, no topic does.
	Cached func(image *metadata.MetadataImage, t *metadata.Topic) bool
	// MinISR is as in elect.Settings. If nil, min.insync.replicas is 1.
	MinISR func(image *metadata.MetadataImage, t *metadata.Topic) int
	// SessionTimeout is how long a broker may send no heartbeat before it is fenced
	// (broker.session.timeout.ms). Default 1.5 s.
	SessionTimeout time.Duration
	// ExtendSessions is true if SessionTimeout was not set explicitly. A broker whose heartbeat interval
	// is too long for the default timeout then gets a longer session, and so does one that other brokers hear from.
	ExtendSessions bool
	// Blocked reports whether this node may be unable to read heartbeats because it is waiting for a disk. The
	// controller then does not fence brokers with expired sessions, and calls HandOver to transfer leadership to
	// another voter. Neither function may block. By default Blocked returns false.
	Blocked  func() bool
	HandOver func()
	// Unconfirmed returns the time since a majority of the voters last followed this controller. By default it returns 0.
	Unconfirmed func() time.Duration
	// Probation is how long a slow disk or link must keep up before its replicas return. Default 30 s.
	Probation time.Duration

	// RebalanceInterval is the time between automatic preferred leader elections
	// (leader.imbalance.check.interval.seconds). 0 disables them (auto.leader.rebalance.enable=false).
	RebalanceInterval time.Duration
	// Balancer returns the current settings of the balancer. If it is nil, there is no balancer.
	Balancer func() configs.Balancer
	// Planner runs the balancer's plans, which can take seconds. The default is Executor.
	Planner serial.Executor

	// Tokens configures delegation tokens.
	Tokens TokenConfig

	// MaxACLs limits the number of ACLs in the cluster, and MaxACLBytes the total size of their names,
	// principals and hosts, because every node keeps all ACLs in memory. Defaults 250,000 and 64 MiB.
	MaxACLs, MaxACLBytes int

	// MaxPending limits the number of changes that wait to be committed; further changes are rejected.
	// Default 1024, range 1..65536.
	MaxPending int
	// FirstLeaderEpoch is the leader epoch of a new topic's partitions: 0, except in simulations.
	FirstLeaderEpoch int32
	// Clock times broker sessions, and Executor runs the controller. Both are required.
	Clock    clock.Clock
	Executor serial.Executor
	// Background runs work that must not delay the controller. The default is Executor.
	Background serial.Executor
	// Random is the source of random ids; default crypto/rand.Reader. Only one goroutine reads it at a time.
	Random io.Reader
	// Logger receives the log messages; by default they are discarded.
	Logger *slog.Logger
}

// EnsureDefaults fills in every unset field that has a default.
func (c *Config) EnsureDefaults() {
	if c.InitialMetadataVersion == 0 {
		c.InitialMetadataVersion = metadata.MetadataVersion
	}
	if c.NumPartitions == 0 {
		c.NumPartitions = 1
	}
	if c.ReplicationFactor == 0 {
		c.ReplicationFactor = 1
	}
	if c.MaxPending == 0 {
		c.MaxPending = 1024
	}
	if c.MaxACLs == 0 {
		c.MaxACLs = 250_000
	}
	if c.MaxACLBytes == 0 {
		c.MaxACLBytes = 64 << 20
	}
	if c.SessionTimeout == 0 {
		c.SessionTimeout = 1500 * time.Millisecond
	}
	if c.Probation == 0 {
		c.Probation = 30 * time.Second
	}
	if c.Blocked == nil {
		c.Blocked = func() bool { return false }
	}
	if c.Unconfirmed == nil {
		c.Unconfirmed = func() time.Duration { return 0 }
	}
	if c.Unclean == nil {
		c.Unclean = func(*metadata.MetadataImage, *metadata.Topic) bool { return false }
	}
	if c.Cached == nil {
		c.Cached = func(*metadata.MetadataImage, *metadata.Topic) bool { return false }
	}
	if c.MinISR == nil {
		c.MinISR = func(*metadata.MetadataImage, *metadata.Topic) int { return 1 }
	}
	if c.Members == nil {
		c.Members = func() []health.Controller { return nil }
	}
	if c.Planner == nil {
		c.Planner = c.Executor
	}
	if c.Reservations == nil {
		c.Reservations = func(*metadata.MetadataImage) func(string) *protocol.Error {
			return func(string) *protocol.Error { return nil }
		}
	}
	if c.Serving == nil {
		c.Serving = func() bool { return true }
	}
	if c.Background == nil {
		c.Background = c.Executor
	}
	if c.Random == nil {
		c.Random = rand.Reader
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
}

// Validate reports every field that is missing or out of range. Call
// EnsureDefaults first.
func (c *Config) Validate() error {
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf("controller: "+format, args...))
		}
	}
	check(c.Propose != nil && c.Await != nil && c.Resign != nil && c.ClusterID != nil, "Propose, Await, Resign and ClusterID are required")
	check(c.Clock != nil && c.Executor != nil, "Clock and Executor are required")
	check(c.ValidateTopic != nil, "ValidateTopic is required")
	check(c.Settings != nil, "Settings is required")
	check(c.NodeID >= 0, "node.id %d is negative", c.NodeID)
	check(c.NumPartitions >= 1, "num.partitions %d is below 1", c.NumPartitions)
	check(c.ReplicationFactor >= 1, "default.replication.factor %d is below 1", c.ReplicationFactor)
	check(c.MaxPending >= 1 && c.MaxPending <= 1<<16, "MaxPending %d is not in 1..65536", c.MaxPending)
	return errors.Join(errs...)
}

// Errors for a change that failed or timed out.
var (
	errTimedOut = &protocol.Error{Code: protocol.RequestTimedOut}
	// errNotController makes clients retry, on this broker or another.
	errNotController = &protocol.Error{Code: protocol.NotController}
	errStorage       = &protocol.Error{Code: protocol.KafkaStorageError}
	errNoSpace       = protocol.Errorf(protocol.KafkaStorageError, "The disk of the metadata log is full.")
	errUnknown       = &protocol.Error{Code: protocol.UnknownServerError}
	errBusy          = protocol.Errorf(protocol.UnknownServerError, "Too many metadata changes are waiting.")
)
