package controller

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// Config is what a Controller is made from.
type Config struct {
	// Propose commits a batch at the offset and in the epoch that its header names, or not at all: see
	// quorum.Quorum.
	Propose func(batch recordbatch.Batch, done func(error))
	// Await calls done when the image that requests see on this node has reached offset: with an error
	// when this node could not carry out the change, as when a disk is full. done must not block.
	Await func(offset int64, done func(error))
	// Resign gives up the lead of the quorum in an epoch.
	Resign func(epoch int32)

	// NodeID is this node (node.id).
	NodeID int32
	// Dedicated says that no broker runs in this process (process.roles=controller).
	Dedicated bool
	// InQuorum reports whether a node is a controller, voter or not; nil knows of none.
	InQuorum func(id int32) bool
	// ClusterID names a new cluster. Called once, when the log is empty.
	ClusterID func() string
	// InitialUsers returns the SCRAM credentials that a new cluster starts with; nil for none.
	InitialUsers func() []metadata.ScramCredential

	// NumPartitions (num.partitions) and ReplicationFactor
	// (default.replication.factor) are used where a request leaves them open;
	// default 1, at least 1.
	NumPartitions     int32
	ReplicationFactor int16
	// DisableDelete refuses to delete topics (delete.topic.enable=false).
	DisableDelete bool
	// ValidateTopic checks the settings of a topic to be created. Its error is
	// the answer, a *protocol.Error as a rule. Required.
	ValidateTopic func(overrides map[string]string) error
	// Settings knows what may be set by AlterConfigs. Required.
	Settings SettingRules
	// Unclean says whether a topic may get a leader that misses records
	// (unclean.leader.election.enable); nil is never.
	Unclean func(image *metadata.MetadataImage, t *metadata.Topic) bool
	// MinISR is how many replicas of a topic have to be in sync for records to be committed
	// (min.insync.replicas); nil is 1.
	MinISR func(image *metadata.MetadataImage, t *metadata.Topic) int
	// SessionTimeout is how long a broker may be silent before others lead its partitions
	// (broker.session.timeout.ms). Default 1.5 s.
	SessionTimeout time.Duration
	// ExtendSessions says that SessionTimeout is a default: brokers whose heartbeats are too rare for it get
	// a longer session.
	ExtendSessions bool
	// Blocked reports whether this node may be unable to read heartbeats, because it waits for a disk. The controller then
	// fences no silent broker, and calls HandOver to make another voter active. Neither may block. Default never.
	Blocked  func() bool
	HandOver func()

	// RebalanceInterval is the time between two looks for partitions that their preferred replica could
	// lead (leader.imbalance.check.interval.seconds); 0 never looks (auto.leader.rebalance.enable=false).
	RebalanceInterval time.Duration

	// Tokens says how delegation tokens are made.
	Tokens TokenConfig

	// MaxACLs bounds the number of ACLs in the cluster, and MaxACLBytes their names, principals and hosts
	// together: every node keeps all of them in memory. Defaults 250,000 and 64 MiB.
	MaxACLs, MaxACLBytes int

	// MaxPending bounds the changes that wait for the log; default 1024, range
	// 1..65536. Beyond it they are refused.
	MaxPending int
	// FirstLeaderEpoch is the leader epoch of a new topic's partitions: 0, except in simulations.
	FirstLeaderEpoch int32
	// Clock tells how long brokers are silent; Executor runs the controller. Both are required.
	Clock    clock.Clock
	Executor serial.Executor
	// Random makes identifiers; default crypto/rand.Reader. It is read by one
	// goroutine at a time.
	Random io.Reader
	// Logger; default discards.
	Logger *slog.Logger
}

// EnsureDefaults fills in every unset field that has a default.
func (c *Config) EnsureDefaults() {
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
	if c.Blocked == nil {
		c.Blocked = func() bool { return false }
	}
	if c.Unclean == nil {
		c.Unclean = func(*metadata.MetadataImage, *metadata.Topic) bool { return false }
	}
	if c.MinISR == nil {
		c.MinISR = func(*metadata.MetadataImage, *metadata.Topic) int { return 1 }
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
	check(c.Propose != nil && c.Await != nil && c.Resign != nil && c.ClusterID != nil, "no quorum")
	check(c.Clock != nil && c.Executor != nil, "no clock or executor")
	check(c.ValidateTopic != nil, "no check of topic settings")
	check(c.Settings != nil, "no rules of settings")
	check(c.NodeID >= 0, "node.id %d is negative", c.NodeID)
	check(c.NumPartitions >= 1, "num.partitions %d is below 1", c.NumPartitions)
	check(c.ReplicationFactor >= 1, "default.replication.factor %d is below 1", c.ReplicationFactor)
	check(c.MaxPending >= 1 && c.MaxPending <= 1<<16, "%d pending changes is not in 1..65536", c.MaxPending)
	return errors.Join(errs...)
}

// Answers for a change that was not made, or not in time.
var (
	errTimedOut = &protocol.Error{Code: protocol.RequestTimedOut}
	// errNotController sends clients to another broker, or to this one again.
	errNotController = &protocol.Error{Code: protocol.NotController}
	errStorage       = &protocol.Error{Code: protocol.KafkaStorageError}
	errNoSpace       = protocol.Errorf(protocol.KafkaStorageError, "The disk of the cluster's metadata is full.")
	errUnknown       = &protocol.Error{Code: protocol.UnknownServerError}
	errBusy          = protocol.Errorf(protocol.UnknownServerError, "Too many metadata changes are waiting.")
)
