package quorum

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/snapshots"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// Clock is the source of time.
type Clock interface {
	Now() time.Time
	// AfterFunc calls f after d; stop prevents that if it has not begun.
	AfterFunc(d time.Duration, f func()) (stop func())
}

// Executor runs the functions posted to it one at a time, in order.
type Executor interface{ Post(f func()) }

// Log is the log of partition 0 of __cluster_metadata. It belongs to the quorum's executor.
type Log interface {
	// Append writes whole batches behind all others, with the offsets and epochs they have, and
	// returns when they are on stable storage.
	Append(batches []byte) error
	// Truncate removes, durably, all records from offset on.
	Truncate(offset int64) error
	// Read returns whole batches from the one at offset on: at least one, and about maxBytes.
	Read(offset int64, maxBytes int) ([]byte, error)
	// Start is the offset of the first record, and End that of the next one.
	Start() int64
	End() int64
	// Size is what the log takes on the disk, in bytes.
	Size() int64
	// DropBefore removes, in time, the records before offset, which are committed.
	DropBefore(offset int64) error
	// BeginAnew removes, durably, all records: the next one gets offset.
	BeginAnew(offset int64) error
}

// Config is what a Quorum is made from.
type Config struct {
	// Self is this controller, and where the others reach it. Self.ID is node.id.
	Self Member
	// Voters are all voters of a new cluster, this one included; a cluster that exists knows its own, and
	// takes only addresses from here. Without any, a controller with an empty log asks at Addresses for the
	// cluster to follow; their ids are below 0. A sole voter asks there before it forms a cluster.
	Voters    []Member
	Addresses []Member
	// InitialVoters says that the addresses in Voters count only until the log has a list of the controllers.
	InitialVoters bool
	// Founder, unless zero, has the address under which this controller may form a cluster with those at Addresses.
	Founder Member
	// JoinOnly says that this controller is meant to wait until others have formed a cluster.
	JoinOnly bool
	// AutoJoin has this controller ask for a vote by itself.
	AutoJoin bool
	// Dedicated says that this node does not register as a broker.
	Dedicated bool
	// Partitions says that this node has partitions of a cluster: it does not agree to begin another one.
	Partitions bool
	// TailCut says that recovery has cut off the end of Log, which may have held confirmed entries.
	TailCut bool

	Log Log
	// StatePath is the file that keeps the vote and the voters, on FS.
	StatePath string
	// Dir is the directory of the log, where snapshots are kept.
	Dir string
	FS  vfs.FS

	// Send takes messages to another controller, in order, or loses them.
	Send func(to Member, m Message)
	// MaxMessageBytes is the size of the largest request that another controller reads
	// (socket.request.max.bytes), until Quorum.SetLimit says otherwise. Default 100 MiB.
	MaxMessageBytes int
	// Suggest asks for a call of Change among the changes of the metadata. It runs on the executor.
	Suggest func(Change)
	// Changed tells that controllers have come or gone. It runs on the executor.
	Changed func()
	// Committed gets every batch that is committed, in order, from the start of the log on. It runs
	// on the executor.
	Committed func(metadata.Committed)
	// Image is the metadata that all batches given to Committed lead to. Restored gets it instead of the
	// batches before a snapshot. Both run on the executor.
	Image    func() *metadata.MetadataImage
	Restored func(*metadata.MetadataImage)
	// Leading tells that this voter leads in epoch, and that everything committed before has gone to
	// Committed. Following tells that it does not, and who leads: NoLeader when nobody is known.
	// Both run on the executor.
	Leading   func(epoch int32)
	Following func(leader, epoch int32)
	// Current tells, once, that this voter has what was committed when it found the cluster. It runs on
	// the executor.
	Current func()
	// Failed tells, once, that the log or the state cannot be written: this voter takes part no more.
	Failed func(error)

	// LeaderTimeout is how long a voter waits at least for a sign of the leader before it asks for
	// votes; at most a quarter longer. Default 600 ms.
	LeaderTimeout time.Duration

	// Snapshots says when snapshots are taken and how much of the log is kept.
	Snapshots snapshots.Policy

	Clock    Clock
	Executor Executor
	// Background runs what takes long, in order: writing snapshots.
	Background Executor
	// Random spreads the elections.
	Random io.Reader
	Logger *slog.Logger
}

// NoLeader is the leader while none is known.
const NoLeader int32 = -1

// heartbeats is how many heartbeats a leader sends at least within Config.LeaderTimeout.
const heartbeats = 3

// heartbeatInterval is the time between two heartbeats of a leader: a second at most, because a voter that comes back
// learns by them where the log ends.
func (c *Config) heartbeatInterval() time.Duration {
	return min(c.LeaderTimeout/heartbeats, time.Second)
}

func (c *Config) check() error {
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
			errs = append(errs, fmt.Errorf("quorum: no %s", what))
		}
	}
	need(c.Self.ID >= 0, "node id")
	need(len(c.Voters)+len(c.Addresses) > 0, "voters")
	need(c.Log != nil && c.FS != nil && c.StatePath != "" && c.Dir != "", "log")
	need(c.Image != nil && c.Restored != nil && c.Background != nil, "snapshots")
	need(c.Send != nil && c.Suggest != nil && c.Changed != nil && c.Committed != nil && c.Leading != nil && c.Current != nil && c.Following != nil && c.Failed != nil, "callbacks")
	need(c.Clock != nil && c.Executor != nil && c.Random != nil, "clock, executor or random")
	return errors.Join(errs...)
}

// LogConfig is the configuration of the metadata log: nothing is ever removed by retention, and every
// append is durable before it counts.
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
