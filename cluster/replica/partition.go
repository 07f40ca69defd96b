package replica

import (
	"sync"
	"sync/atomic"

	"kserver/cluster/metadata"
	"kserver/cluster/replica/purgatory"
	"kserver/cluster/replica/state"
	"kserver/engine"
	"kserver/protocol"
)

// Partition is one replica of a topic partition on this broker. All methods may be called
// concurrently.
type Partition struct {
	m   *Manager
	log *engine.Log
	// leadership is read by requests without a lock. Partitions of a topic may share one value.
	leadership atomic.Pointer[Leadership]
	// restored describes the last Restoration, or is nil.
	restored  atomic.Pointer[restoreProgress]
	activated atomic.Bool
	// gone is the error code that says why the replica was removed from this broker, or 0.
	gone atomic.Int32
	// assignedIn is the latest leader epoch in which the replica may have been assigned to this broker.
	assignedIn atomic.Int32
	// origin never changes.
	origin origin
	// served is set once this replica has served as the leader, or has fetched from one that does. mu guards it.
	served bool

	// mu guards the replication state and its waiters. It is never held during I/O, and is taken
	// before the log's locks.
	mu     sync.Mutex
	state  state.Replication
	failed *protocol.Error       // once set, nothing more becomes durable
	synced purgatory.OffsetQueue // waiters for this replica's durable end offset; see acknowledgeable
	acked  purgatory.OffsetQueue // waiters for the high watermark

	traffic   traffic
	consumers purgatory.Watchers // fetches that wait for the high watermark to rise
	followers purgatory.Watchers // fetches that wait for an append
}

// origin says where the log of a Partition comes from.
type origin int8

const (
	created  origin = iota // the partition is as new as the log
	found                  // it is older, and the log was on the disk
	notFound               // it is older, and the log is new
)

// Leadership is what requests need to know about a partition's leader and replicas.
type Leadership struct {
	Leader      int32
	LeaderEpoch int32
	IsLeader    bool // this broker is the leader
	Replicas    int  // number of assigned replicas
	Replacing   int  // number of the Replicas that a reassignment adds in place of others
	ISR         int  // number of in-sync replicas
	// MinISR is the topic's min.insync.replicas.
	MinISR int
	// DefaultMinISR says that nobody has set it. It then also holds for acks=1; see CheckAcknowledges.
	DefaultMinISR bool
	// LeaderThrottled and FollowerThrottled say whether this replica's replication is throttled as a
	// leader and as a follower.
	LeaderThrottled, FollowerThrottled bool
	// Arriving is true while a move is creating this replica and it has not joined the ISR.
	Arriving bool
	// Crashed means that this broker has started without proof of a clean shutdown, and LeaderDamaged that the leader
	// cannot read some records. Only the followers of compacted partitions have them.
	Crashed, LeaderDamaged bool
	// MayRestore is true for a leader whose log may lack records that the bucket has.
	MayRestore bool
	// Emptiness is set with MayRestore.
	Emptiness Emptiness
	// RestoreTo is the offset up to which the partition was restored, or 0.
	RestoreTo int64
	// Rehearsal is, on a leader, the result of MetadataImage.Rehearsal.
	Rehearsal bool
	Mirror    Mirrored
}

// enoughReplicas reports whether acks=all can be served: the ISR has at least min.insync.replicas
// members, or contains all replicas.
func (l *Leadership) enoughReplicas() bool { return l.ISR >= min(l.MinISR, l.Replicas) }

func (m *Manager) newPartition(log *engine.Log) *Partition {
	p := &Partition{m: m, log: log}
	p.leadership.Store(&noLeadership)
	log.SetDurableListener(p)
	return p
}

var noLeadership = Leadership{Leader: metadata.NoLeader, LeaderEpoch: -1}

// TopicPartition names the partition.
func (p *Partition) TopicPartition() engine.TopicPartition { return p.log.TopicPartition() }

// TopicID is the id of its topic.
func (p *Partition) TopicID() [16]byte {
	id, _ := p.log.TopicID() // a log that was created has one
	return id
}

// ID identifies the partition in the metadata.
func (p *Partition) ID() metadata.PartitionID {
	return metadata.PartitionID{TopicID: p.TopicID(), Index: p.TopicPartition().Partition}
}

// Log is the partition's log.
func (p *Partition) Log() *engine.Log { return p.log }

// Leadership returns the partition's current leadership.
func (p *Partition) Leadership() Leadership { return *p.leadership.Load() }

// Loaded reports whether the partition's log has been opened and recovered since the broker started.
// Logs are loaded at first use, so that startup is fast with thousands of partitions. Loading blocks
// on the disk, so an event loop leaves it to a worker. A log that cannot be read counts as loaded: its
// users get the error immediately.
func (p *Partition) Loaded() bool { return p.activated.Load() || p.log.Loaded() }

// Activate loads the log at the partition's first use, and raises the high watermark as far as the
// known replica offsets allow. It blocks on the disk. It implements engine.LazyListener.
func (p *Partition) Activate() error {
	if p.activated.Load() {
		return nil
	}
	if err := p.log.Load(); err != nil {
		return err
	}
	p.mu.Lock()
	if p.log.FencePending() {
		p.mu.Unlock()
		return ErrFencePending
	}
	if !p.activated.Load() {
		p.state.Loaded(p.log.LogEndOffset(), p.log.DurableEndOffset(), p.log.HighWatermark())
		p.activated.Store(true)
	}
	p.mu.Unlock()
	p.Durable()
	return nil
}

// ErrFencePending is an error of Activate that ends when the disk returns.
var ErrFencePending = protocol.Errorf(protocol.KafkaStorageError, "A write of an earlier leader epoch waits for the disk.")

// HighWatermark returns the end offset (exclusive) of the committed records. It is valid once the
// partition is activated.
func (p *Partition) HighWatermark() int64 { return p.log.HighWatermark() }

// Durable implements engine.DurableListener: the log's durable end has moved.
func (p *Partition) Durable() {
	p.mu.Lock()
	p.state.Synced(p.log.DurableEndOffset())
	p.advanceAndUnlock()
}

// Failed implements engine.DurableListener: the log's directory is offline.
func (p *Partition) Failed(err error) { p.fail(KafkaError(err)) }

// LogStartMoved implements engine.LogStartListener. It wakes the fetches that wait below the new log
// start offset, and makes sessions send that offset to their clients.
func (p *Partition) LogStartMoved(int64) { p.signal() }

// FullyReplicated implements engine.ReplicatedListener.
func (p *Partition) FullyReplicated() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.FullyReplicated()
}

// assigned returns the partition's current metadata and leadership.
func (p *Partition) assigned() (*metadata.Partition, Leadership) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.Partition(), *p.leadership.Load()
}

// lead makes this broker the partition's leader, or updates the state of an existing leader.
func (p *Partition) lead(to *metadata.Partition, l *Leadership) {
	p.log.Lead(to.LeaderEpoch)
	now := p.m.awake.Now().UnixMilli()
	p.mu.Lock()
	if p.log.FencePending() { // serve nothing until Activate can read the final offsets
		p.activated.Store(false)
	}
	end := int64(-1)
	if p.activated.Load() {
		end = p.log.LogEndOffset()
		p.readOffsets()
	}
	p.state.Lead(to, end, now)
	p.served = p.served || !l.MayRestore
	p.leadership.Store(l)
	due := p.advance()
	early := p.takeEarly()
	p.mu.Unlock()
	due.rose = true // the fetches must also see a new leader epoch
	p.notify(due)
	p.resumeEarly(early)
}

// follow makes this broker a follower. Requests that still wait for it as the leader fail with
// NOT_LEADER_OR_FOLLOWER.
func (p *Partition) follow(to *metadata.Partition, l *Leadership) {
	p.mu.Lock()
	synced, acked, started := p.synced.TakeAll(), p.acked.TakeAll(), p.takeAllDeletions()
	p.state.Follow(to)
	p.leadership.Store(l)
	early := p.takeEarly()
	p.mu.Unlock()
	p.log.Follow(to.LeaderEpoch)
	p.mu.Lock()
	if p.activated.Load() {
		p.readOffsets()
	}
	p.mu.Unlock()
	synced.Done(errNotLeader)
	acked.Done(errNotLeader)
	started.Done(errNotLeader)
	p.signal()
	p.resumeEarly(early)
}

// configure changes the settings of a leader.
func (p *Partition) configure(to *Leadership) {
	p.mu.Lock()
	l := *p.leadership.Load()
	l.MinISR, l.DefaultMinISR = to.MinISR, to.DefaultMinISR
	l.LeaderThrottled, l.FollowerThrottled = to.LeaderThrottled, to.FollowerThrottled
	l.Mirror = to.Mirror
	p.leadership.Store(&l)
	p.advanceAndUnlock()
}

// update applies a metadata change within the same leader epoch to a follower.
func (p *Partition) update(to *metadata.Partition, l *Leadership) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.Update(to)
	p.leadership.Store(l)
}

// remove fails all waiters of a removed replica. why is NOT_LEADER_OR_FOLLOWER if the partition has
// moved to other brokers, so that clients look for them, and UNKNOWN_TOPIC_OR_PARTITION if it was
// deleted.
func (p *Partition) remove(why *protocol.Error) {
	p.gone.Store(int32(why.Code))
	p.fail(why)
	p.takeEarly()
}

// StopServing fails the requests to a partition whose topic was deleted, ahead of Manager.Remove. Every acknowledged
// record is then in the log.
func (p *Partition) StopServing() { p.remove(errUnknownPartition) }

// checkLeader verifies that this broker leads the partition and that the
// client's leader epoch, when it knows one (>= 0), is the current one
// (KIP-320). It returns the leadership that it has checked.
func (p *Partition) checkLeader(epoch int32) (*Leadership, *protocol.Error) {
	return p.check(epoch, false)
}

// check is like checkLeader, but also accepts a follower if anyReplica is set.
func (p *Partition) check(epoch int32, anyReplica bool) (*Leadership, *protocol.Error) {
	l := p.leadership.Load()
	switch protocol.ErrorCode(p.gone.Load()) {
	case protocol.None:
	case protocol.NotLeaderOrFollower:
		return l, errNotLeader
	default:
		return l, errUnknownPartition
	}
	if !l.IsLeader && !anyReplica {
		return l, errNotLeader
	}
	if err := p.Activate(); err != nil {
		return l, KafkaError(err)
	}
	switch {
	case p.log.Err() != nil:
		return l, KafkaError(p.log.Err())
	case l.MayRestore && p.restoring(l):
		return l, errNotLeader
	case epoch < 0 || epoch == l.LeaderEpoch:
		return l, nil
	case epoch < l.LeaderEpoch:
		return l, errFencedEpoch
	default:
		return l, errUnknownEpoch
	}
}

// HighWatermarkStale reports whether the high watermark may still be lower than a high watermark that
// a previous leader exposed.
func (p *Partition) HighWatermarkStale() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.HighWatermarkStale()
}

// truncated updates the replication state after the log was truncated.
func (p *Partition) truncated() {
	p.mu.Lock()
	p.readOffsets()
	p.mu.Unlock()
	p.signal()
}

// readOffsets takes the offsets that a truncation lowers from the log. A new leader epoch does so too, after
// it has set the log's fence: a writer of the previous epoch may not have called truncated yet. Called with mu held.
func (p *Partition) readOffsets() { p.state.Truncated(p.log.DurableEndOffset(), p.log.HighWatermark()) }
