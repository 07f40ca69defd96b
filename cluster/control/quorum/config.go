package quorum

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"slices"
	"time"

	"kserver/cluster/control/snapshots"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/internal/planted"
)

// Executor runs the functions posted to it one at a time, in order.
type Executor interface{ Post(f func()) }

// Log is the log of partition 0 of __cluster_metadata. Only the quorum's executor uses it.
type Log interface {
	// Append appends whole batches, keeping their offsets and epochs, and returns when they are
	// flushed to disk.
	Append(batches []byte) error
	// Truncate durably removes all records at or after offset.
	Truncate(offset int64) error
	// Read returns whole batches, starting at offset: at least one batch, and about maxBytes in total.
	// It returns no damaged batch, but engine.ErrCorrupt.
	Read(offset int64, maxBytes int) ([]byte, error)
	// Start returns the log start offset, and End the log end offset.
	Start() int64
	End() int64
	// Size returns the size of the log on disk, in bytes.
	Size() int64
	// DropBefore deletes the records before offset, possibly later. They must be committed.
	DropBefore(offset int64) error
	// TruncateFullyAndStartAt durably removes all records and restarts the log at offset.
	TruncateFullyAndStartAt(offset int64) error
}

// Config configures a Quorum.
type Config struct {
	// Self is this controller and its advertised address. Self.ID is node.id.
	Self Member
	// Voters lists all voters of a new cluster, including this node. An existing cluster has its own
	// list and takes only the addresses from Voters. Addresses are the bootstrap servers, with
	// negative ids. Without Voters, a controller with an empty log contacts them to find a cluster to
	// join. A sole voter contacts them before it forms a new cluster.
	Voters    []Member
	Addresses []Member
	// InitialVoters means that the addresses in Voters apply only until the log has a member list.
	InitialVoters bool
	// Founder, if set, is this controller's own entry among the bootstrap servers. It allows the
	// controller to form a new cluster with the controllers in Addresses.
	Founder Member
	// JoinOnly means that this controller is expected to wait until others have formed a cluster.
	JoinOnly bool
	// AutoJoin makes this controller ask to become a voter automatically.
	AutoJoin bool
	// Dedicated means that this node does not register as a broker.
	Dedicated bool
	// Partitions means that this node holds partitions of an existing cluster, so it refuses to form a new one.
	Partitions bool
	// TailCut means that recovery truncated Log, which may have lost acknowledged entries.
	TailCut bool

	Log Log
	// StatePath is the file on FS that stores the vote and the member list.
	StatePath string
	// Dir is the directory of the log, where snapshots are kept.
	Dir string
	FS  vfs.FS

	// Send sends a message to another controller. Messages arrive in order, but may be lost.
	Send func(to Member, m Message)
	// MaxMessageBytes is the largest request that other controllers accept (socket.request.max.bytes).
	// Quorum.SetLimit overrides it per node. Default 100 MiB.
	MaxMessageBytes int
	// Suggest asks the owner of the Quorum to call Quorum.Change, in sequence with the metadata changes.
	// It runs on the executor.
	Suggest func(Change)
	// Changed is called on the executor when the members have changed.
	Changed func()
	// Committed is called on the executor for every committed batch, in order, from the start of the log.
	Committed func(metadata.Committed)
	// Image returns the image built from all batches passed to Committed. Restored receives the image
	// of a snapshot, in place of the batches before it. Both run on the executor.
	Image    func() *metadata.MetadataImage
	Restored func(*metadata.MetadataImage)
	// Leading is called when this voter leads in epoch and all earlier entries have been passed to
	// Committed. Following is called when it does not lead, with the current leader or NoLeader. Both
	// run on the executor.
	Leading   func(epoch int32)
	Following func(leader, epoch int32)
	// Current is called once, on the executor, when this controller has everything that was committed
	// when it found the cluster.
	Current func()
	// Failed is called once if the log or the state file cannot be written. The controller then stops
	// participating.
	Failed func(error)

	// LeaderTimeout is the election timeout: how long a voter waits for a message from the leader
	// before it starts an election. Up to 25% of random jitter is added. Default 600 ms.
	LeaderTimeout time.Duration
	// SyncAllowance returns how much longer than LeaderTimeout the leader, or its majority, may be silent now: a voter
	// sends nothing while it syncs. It must not block. The default allows nothing.
	SyncAllowance func() time.Duration

	// Snapshots says when snapshots are taken and how much of the log is kept.
	Snapshots snapshots.Policy

	Clock    clock.Clock
	Executor Executor
	// Background runs slow work in order: it writes the snapshots.
	Background Executor
	// Random provides the jitter of election timeouts.
	Random io.Reader
	Logger *slog.Logger
}

// NoLeader is the leader id while no leader is known.
const NoLeader int32 = -1

// heartbeats is the minimum number of heartbeats that a leader sends per Config.LeaderTimeout.
const heartbeats = 3

// heartbeatInterval returns the time between a leader's heartbeats. It is at most one second, because
// a returning voter learns from heartbeats where the log ends.
func (c *Config) heartbeatInterval() time.Duration {
	return min(c.LeaderTimeout/heartbeats, time.Second)
}

func (c *Config) check() error {
	if c.SyncAllowance == nil {
		c.SyncAllowance = func() time.Duration { return 0 }
	}
	if c.LeaderTimeout == 0 {
		c.LeaderTimeout = 600 * time.Millisecond
	}
	if c.MaxMessageBytes == 0 {
		c.MaxMessageBytes = 100 << 20
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	c.Voters = slices.Clone(c.Voters)
	for i := range c.Voters {
		c.Voters[i].Votes = true
	}
	var errs []error
	need := func(ok bool, what string) {
		if !ok {
			errs = append(errs, fmt.Errorf("quorum: the configuration lacks %s", what))
		}
	}
	need(c.Self.ID >= 0, "node id")
	need(len(c.Voters)+len(c.Addresses) > 0, "voters")
	need(c.Log != nil && c.FS != nil && c.StatePath != "" && c.Dir != "", "log")
	need(c.Image != nil && c.Restored != nil && c.Background != nil, "snapshots")
	need(c.Send != nil && c.Suggest != nil && c.Changed != nil && c.Committed != nil && c.Leading != nil && c.Current != nil && c.Following != nil && c.Failed != nil, "callbacks")
	need(c.Clock != nil && c.Executor != nil && c.Random != nil, "a clock, an executor or a random source")
	return errors.Join(errs...)
}

// LogConfig returns the configuration of the metadata log: retention is disabled, and every append is flushed.
func LogConfig() engine.LogConfig {
	c := engine.DefaultLogConfig()
	c.Delete = false
	c.RetentionMs, c.RetentionBytes = -1, -1
	c.SegmentMs = 1 << 62
	c.MaxMessageBytes = metadata.MaxBatchBytes
	if c.FlushMessages = 1; planted.Is(planted.MetadataUnsynced) {
		c.FlushMessages = math.MaxInt64
	}
	return c
}
