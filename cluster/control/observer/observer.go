package observer

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/snapshots"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// Observer follows the metadata log.
type Observer struct {
	cfg    Config
	dir    snapshots.Dir
	status atomic.Pointer[Status]

	// The fields below are owned by the executor.
	closed bool
	// leader is the active controller, if hasLeader is set. epoch is the newest leader epoch that any
	// controller has reported.
	leader    peer.Node
	hasLeader bool
	epoch     int32
	asked     int // counts leader discovery attempts; selects the next controller to try
	// request is the sequence number of the request in flight. overdue is its timer; see watch.
	request int
	overdue serial.Timer
	// highWatermark is the high watermark reported by the leader, or -1 before the first report.
	highWatermark int64
	// applied is the offset after the last record passed to Config.Committed or Config.Restored.
	applied int64
	// clusterID is the id that Config.Found accepted, or "". Fetches carry it, so that other clusters
	// reject them.
	clusterID string
	// target is the first high watermark that the leader reported, or -1. Config.Current is called
	// when applied reaches it.
	target  int64
	current bool
	// snapshot is the newest snapshot on disk. The log starts at or before its end offset.
	snapshot metadata.SnapshotID
	since    sinceSnapshot
	download *download // nil when no snapshot is being fetched
	// generation is that of the log, unless the log is empty.
	generation protocol.Generation
	silent     []string // see Status
}

// Status is an observer's view of the quorum.
type Status struct {
	// Leader is the active controller; Known is false while there is none.
	Leader peer.Node
	Known  bool
	Epoch  int32
	// Committed is the offset after the last committed record on this node, and CommittedEpoch the
	// epoch of that record.
	Committed      int64
	CommittedEpoch int32
	// Silent holds the configured addresses whose last request failed, sorted.
	Silent []string
}

// Open reads the state on disk. No request is sent and no callback is called before Start.
func Open(cfg Config) (*Observer, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	o := &Observer{cfg: cfg, highWatermark: -1, target: -1, epoch: max(0, cfg.Log.LatestEpoch())}
	o.overdue = serial.Timer{Clock: cfg.Clock, Executor: cfg.Executor}
	o.dir, o.since.at = snapshots.Dir{FS: cfg.FS, Path: cfg.Dir}, cfg.Clock.Now()
	if err := o.openSnapshots(); err != nil {
		return nil, err
	}
	o.epoch = max(o.epoch, o.snapshot.Epoch)
	o.publishStatus()
	return o, nil
}

// Start starts fetching from the controllers.
func (o *Observer) Start() {
	o.cfg.Executor.Post(func() {
		if err := o.restoreAtStart(); err != nil {
			o.fail(err)
			return
		}
		o.sendNext()
	})
}

// Close stops the observer. done is called on the executor when the log is no longer in use.
func (o *Observer) Close(done func()) {
	o.cfg.Executor.Post(func() {
		o.closed = true
		o.cfg.Background.Post(func() { o.cfg.Executor.Post(done) }) // waits for a snapshot that is being written
	})
}

// Status returns the observer's current status. It may be called from any goroutine.
func (o *Observer) Status() Status { return *o.status.Load() }

func (o *Observer) publishStatus() {
	o.status.Store(&Status{
		Leader: o.leader, Known: o.hasLeader, Epoch: o.epoch, Committed: o.applied, CommittedEpoch: o.since.epoch, Silent: o.silent,
	})
}

// fail stops the observer and reports err to Config.Failed.
func (o *Observer) fail(err error) {
	if o.closed {
		return
	}
	o.closed = true
	o.cfg.Failed(fmt.Errorf("this node cannot replicate the cluster metadata: %w", err))
}

// class is the peer connection class for metadata fetches.
const class = "metadata"

// sendNext sends the next request: to the leader, or to a controller that may know it.
func (o *Observer) sendNext() {
	if o.closed {
		return
	}
	to := o.leader
	if !o.hasLeader {
		known := slices.Concat(o.cfg.Voters, o.cfg.Bootstrap)
		to = known[o.asked%len(known)]
		o.asked++
	}
	var req kmsg.Request
	wait := time.Duration(0)
	answered := o.onFetch
	switch {
	case o.clusterID == "":
		req, answered = clusterRequest(), o.onDescribeCluster
	case o.download != nil:
		req, answered = o.snapshotRequest(), o.onFetchSnapshot
	default:
		req, wait = o.fetchRequest(), o.cfg.Wait
		o.watch(to, wait+overdueBackoff)
	}
	request := o.request
	o.cfg.Peers.Send(to, class, req, wait+o.cfg.Timeout, func(resp kmsg.Response, err error) {
		o.cfg.Executor.Post(func() {
			if request != o.request {
				return
			}
			o.endRequest()
			o.noteAnswer(to, err == nil)
			switch {
			case o.closed:
			case err != nil:
				o.cfg.Logger.Debug("controller did not respond", "node", to.ID, "address", to.Addr(), "err", err)
				o.tryNextController()
			default:
				answered(to, resp)
			}
		})
	})
}

// tryNextController forgets the leader and tries the next controller. It backs off after trying all of them.
func (o *Observer) tryNextController() {
	if o.hasLeader {
		o.hasLeader = false
		o.publishStatus()
	}
	if o.asked%(len(o.cfg.Voters)+len(o.cfg.Bootstrap)) != 0 {
		o.sendNext()
		return
	}
	o.scheduleNext()
}

// scheduleNext sends the next request after Config.RetryPause.
func (o *Observer) scheduleNext() {
	o.cfg.Clock.AfterFunc(o.cfg.RetryPause, func() { o.cfg.Executor.Post(o.sendNext) })
}

// follow records the leader that a controller reports, and returns true. If the epoch is stale, or the
// leader or its address is unknown, it calls tryNextController and returns false.
func (o *Observer) follow(from peer.Node, leader, epoch int32, endpoint func() (peer.Node, bool)) (leads bool) {
	if epoch < o.epoch || leader < 0 {
		o.tryNextController()
		return false
	}
	node, ok := endpoint()
	if !ok {
		node, ok = o.voter(leader)
	}
	if !ok && (from.ID == leader || from.ID < 0) {
		node, ok = peer.Node{ID: leader, Host: from.Host, Port: from.Port, Listener: from.Listener}, true
	}
	if !ok {
		o.cfg.Logger.Warn("the address of the active controller is unknown", "node", leader)
		o.tryNextController()
		return false
	}
	if !o.hasLeader || o.leader != node || o.epoch != epoch {
		o.cfg.Logger.Info("fetching metadata from the active controller", "node", leader, "address", node.Addr(), "epoch", epoch)
		o.leader, o.hasLeader, o.epoch = node, true, epoch
		o.publishStatus()
	}
	return true
}

// voter looks up a controller in Config.Voters.
func (o *Observer) voter(id int32) (peer.Node, bool) {
	for _, v := range o.cfg.Voters {
		if v.ID == id {
			return v, true
		}
	}
	return peer.Node{}, false
}

// readBytes is how much of the log is read at a time.
const readBytes = 1 << 20

// commit passes newly committed batches to Config.Committed.
func (o *Observer) commit() error {
	end := min(o.highWatermark, o.cfg.Log.End())
	for o.applied < end {
		b, err := o.cfg.Log.Read(o.applied, readBytes)
		if err != nil {
			return err
		}
		for rest := recordbatch.Batch(nil); len(b) > 0; b = rest {
			var batch recordbatch.Batch
			if batch, rest, err = recordbatch.Next(b); err != nil {
				return fmt.Errorf("batch at offset %d: %w", o.applied, err)
			}
			if batch.NextOffset() > end {
				end = o.applied // the rest of the batch is not committed
				break
			}
			if batch.BaseOffset() != o.applied {
				return fmt.Errorf("expected a batch at offset %d, but its base offset is %d", o.applied, batch.BaseOffset())
			}
			if err := batch.CheckCRC(); err != nil {
				return fmt.Errorf("batch at offset %d: %w", o.applied, err)
			}
			c, err := metadata.DecodeBatch(batch)
			if err != nil {
				return err
			}
			if err := o.since.position.Advance(c); err != nil {
				return err
			}
			o.cfg.Committed(c)
			o.applied, o.since.epoch = batch.NextOffset(), batch.PartitionLeaderEpoch()
			o.since.bytes += int64(len(batch))
		}
	}
	if !o.current && o.target >= 0 && o.applied >= o.target {
		o.current = true
		o.cfg.Current()
	}
	o.publishStatus()
	o.considerSnapshot()
	return nil
}
