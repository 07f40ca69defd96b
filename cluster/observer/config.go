package observer

import (
	"errors"
	"log/slog"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/snapshots"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/internal/serial"
)

// Log is this node's copy of partition 0 of __cluster_metadata. It belongs to the observer's executor.
type Log interface {
	// Append writes whole batches behind all others, as the leader of an epoch has them.
	Append(batches []byte, epoch int32) error
	// Truncate removes all records from offset on, and BeginAnew all: the next one gets that offset.
	Truncate(offset int64) error
	BeginAnew(offset int64) error
	// Read returns whole batches from the one at offset on: at least one, and about maxBytes.
	Read(offset int64, maxBytes int) ([]byte, error)
	// Start is the offset of the first record, End that of the next one.
	Start() int64
	End() int64
	// Size is what the log takes on the disk, in bytes.
	Size() int64
	// DropBefore removes, in time, the records before offset, which are committed.
	DropBefore(offset int64) error
	// LatestEpoch is the leader epoch of the last record, -1 when there is none.
	LatestEpoch() int32
	// EndOffsetForEpoch returns the largest epoch not above the asked one, and the offset behind it.
	EndOffsetForEpoch(epoch int32) (found int32, end int64)
}

// Config is what an Observer is made from.
type Config struct {
	// NodeID and DirectoryID, that of the log's directory, name this node to the controllers.
	NodeID      int32
	DirectoryID metadata.UUID
	// Voters are the controllers as far as they are known by id. Bootstrap are further addresses to
	// ask; their ids do not matter, but have to differ.
	Voters    []peer.Node
	Bootstrap []peer.Node

	Log Log
	// Dir is the directory of the log on FS, where snapshots are kept.
	Dir string
	FS  vfs.FS
	// Snapshots says when snapshots are taken and how much of the log is kept.
	Snapshots snapshots.Policy

	// KnownCommitted is an offset below which Log was committed before this start, 0 if none is known.
	KnownCommitted int64

	// Found gets the id of the controllers' cluster before anything else. An error, when this node
	// belongs to another cluster, ends the observer.
	Found func(clusterID string) error
	// Committed gets every committed batch in order, from the start of the log or the last snapshot on.
	Committed func(metadata.Committed)
	// Restored gets the state of a snapshot instead of the batches that led to it.
	Restored func(*metadata.MetadataImage)
	// Image is the metadata that all calls of Committed and Restored lead to.
	Image func() *metadata.MetadataImage
	// Current tells, once, that this node has what was committed when it found the controllers.
	Current func()
	// Failed tells, once, that this node cannot follow the metadata any more.
	Failed func(error)

	// Wait is how long a fetch waits at the controller for something new. A controller that says
	// nothing for Timeout longer is given up. Defaults 500 ms and 1 s.
	Wait, Timeout time.Duration
	// RetryPause is the time between two attempts when no controller knows the leader; default 20 ms.
	RetryPause time.Duration

	Peers    peer.Client
	Clock    clock.Clock
	Executor serial.Executor
	// Background writes snapshots.
	Background serial.Executor
	Logger     *slog.Logger
}

func (c *Config) check() error {
	defaultTo(&c.Wait, 500*time.Millisecond)
	defaultTo(&c.Timeout, time.Second)
	defaultTo(&c.RetryPause, 20*time.Millisecond)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	switch {
	case len(c.Voters)+len(c.Bootstrap) == 0:
		return errors.New("observer: no controllers")
	case c.Log == nil || c.FS == nil || c.Dir == "":
		return errors.New("observer: no log")
	case c.Found == nil || c.Committed == nil || c.Restored == nil || c.Image == nil || c.Current == nil || c.Failed == nil:
		return errors.New("observer: no callbacks")
	case c.Peers == nil || c.Clock == nil || c.Executor == nil || c.Background == nil:
		return errors.New("observer: no network, clock or executor")
	}
	return nil
}

func defaultTo(field *time.Duration, value time.Duration) {
	if *field == 0 {
		*field = value
	}
}
