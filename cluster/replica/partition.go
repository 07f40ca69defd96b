package replica

import (
	"errors"
	"sync"
	"sync/atomic"

	"kserver/cluster/metadata"
	"kserver/cluster/replica/purgatory"
	"kserver/engine"
	"kserver/internal/planted"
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
	// reopened means that the partition is older than this Partition. It never changes.
	reopened bool
	// served is set once this replica has served as the leader, or has fetched from one that does. mu guards it.
	served bool

	// mu guards the replication state and its waiters. It is never held during I/O, and is taken
	// before the log's locks.
	mu     sync.Mutex
	state  replication
	failed *protocol.Error       // once set, nothing more becomes durable
	synced purgatory.OffsetQueue // waiters for this replica's durable end offset; see acknowledgeable
	acked  purgatory.OffsetQueue // waiters for the high watermark

	traffic   traffic
	consumers purgatory.Watchers // fetches that wait for the high watermark to rise
	followers purgatory.Watchers // fetches that wait for an append
}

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
	p := &Partition{m: m, log: log, state: replication{self: m.cfg.NodeID}}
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
		p.state.loaded(p.log.LogEndOffset(), p.log.DurableEndOffset(), p.log.HighWatermark())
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
	p.state.durable = p.log.DurableEndOffset()
	due := p.advance()
	p.mu.Unlock()
	p.notify(due)
}

// dueWaiters is what a change of the replication state has completed.
type dueWaiters struct {
	watched, synced, acked *purgatory.Waiters
	rose                   bool // the high watermark
}

// advance raises the log's high watermark as far as the replicas allow, and returns the waiters that
// are now due. Called with mu held; the caller calls notify after releasing mu.
func (p *Partition) advance() (due dueWaiters) {
	if due.rose = p.activated.Load() && p.state.advance(); due.rose {
		p.log.UpdateHighWatermark(p.state.highWatermark)
		due.acked = p.acked.Take(p.state.highWatermark)
	}
	if p.synced.Len() > 0 {
		due.synced = p.synced.Take(p.acknowledgeable())
	}
	if o := p.state.asLeader; o != nil {
		due.watched = o.syncWatchers.Take(p.state.durable)
	}
	return due
}

// notify wakes consumers before it acknowledges producers. So a fetch that follows an
// acknowledgement finds the records, even in a session whose partitions were all quiet.
func (p *Partition) notify(due dueWaiters) {
	due.watched.Done(nil)
	if due.rose {
		p.signal()
	}
	due.acked.Done(nil)
	due.synced.Done(nil)
}

// signal wakes all watchers of the partition.
func (p *Partition) signal() {
	p.consumers.Signal()
	p.followers.Signal()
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
	return p.state.fullyReplicated()
}

// fail completes all current and future waits with err. Future waits get the first error.
func (p *Partition) fail(err *protocol.Error) {
	p.mu.Lock()
	if p.failed == nil {
		p.failed = err
	}
	synced, acked, started := p.synced.TakeAll(), p.acked.TakeAll(), p.state.asLeader.allDeletions()
	p.mu.Unlock()
	synced.Done(err)
	acked.Done(err)
	started.Done(err)
	p.signal()
}

// assigned returns the partition's current metadata and leadership.
func (p *Partition) assigned() (*metadata.Partition, Leadership) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.partition, *p.leadership.Load()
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
	p.state.minISR = int32(l.MinISR)
	p.state.lead(to, end, now)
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
	p.state.minISR = int32(l.MinISR)
	synced, acked, started := p.synced.TakeAll(), p.acked.TakeAll(), p.state.asLeader.allDeletions()
	p.state.follow(to)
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
	l.MinISR, p.state.minISR = to.MinISR, int32(to.MinISR)
	l.LeaderThrottled, l.FollowerThrottled = to.LeaderThrottled, to.FollowerThrottled
	l.Mirror = to.Mirror
	p.leadership.Store(&l)
	due := p.advance()
	p.mu.Unlock()
	p.notify(due)
}

// update applies a metadata change within the same leader epoch to a follower.
func (p *Partition) update(to *metadata.Partition, l *Leadership) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.minISR, p.state.partition = int32(l.MinISR), to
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

// AnyEpoch is a leader epoch that matches whatever the current epoch is.
const AnyEpoch = -1

// Append appends a batch from a produce request, or from a coordinator, which passes the leader epoch
// in which it may write. The batch header is updated in place. Use WaitAppended to learn when to
// acknowledge. With allAcks, Append fails if there are too few in-sync replicas.
func (p *Partition) Append(batch []byte, leaderEpoch int32, allAcks bool, o engine.AppendOptions) (engine.AppendInfo, error) {
	l, perr := p.checkLeader(leaderEpoch)
	if perr == nil && (o.Origin == engine.OriginClient || !planted.Is(planted.MirrorTakesMarkers)) {
		perr = l.Mirror.refusal()
	}
	if perr != nil {
		return engine.AppendInfo{}, perr
	}
	if allAcks && !l.enoughReplicas() {
		return engine.AppendInfo{}, protocol.Errorf(protocol.NotEnoughReplicas,
			"%s has %d in-sync replicas, min.insync.replicas is %d", p.TopicPartition(), l.ISR, l.MinISR)
	}
	if o.Origin == engine.OriginClient && p.mayBeReplaced(l) {
		return engine.AppendInfo{}, ErrMayBeReplaced
	}
	o.LeaderEpoch = l.LeaderEpoch
	info, err := p.log.AppendAsLeader(batch, o)
	if errors.Is(err, engine.ErrFencedEpoch) && leaderEpoch == AnyEpoch && p.leadership.Load() != l {
		return p.Append(batch, leaderEpoch, allAcks, o) // retry: this broker may also be the leader in the new epoch
	}
	if err == nil {
		p.traffic.bytesIn.Add(int64(len(batch)))
		p.traffic.messagesIn.Add(info.LastOffset - info.FirstOffset + 1)
		if l.Replicas > 1 && o.Group == nil { // an AppendGroup signals later
			p.followers.Signal()
		}
		if !allAcks && p.leadership.Load().Replicas > 1 {
			p.noteUnreplicated(info)
		}
	}
	return info, err
}

// WaitAppended registers w to be called when an append can be acknowledged: when this replica has
// synced it, or, with allAcks or without a lease, when all in-sync replicas have. If that is already the
// case, it returns true and does not call w.
func (p *Partition) WaitAppended(info engine.AppendInfo, allAcks bool, w purgatory.Reached, token int32) (already bool, _ error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failed != nil {
		return false, p.failed
	}
	if !p.state.leading || info.LeaderEpoch < p.state.since { // the log may have been truncated, so another record may be at the offset
		return false, errNotLeader
	}
	queue, reached := &p.acked, p.state.highWatermark
	if !allAcks || planted.Is(planted.AckedByOne) {
		queue, reached = &p.synced, p.acknowledgeable()
	}
	if info.LastOffset < reached {
		if allAcks && !p.state.enoughInSync() {
			return false, errNotEnoughAfterAppend
		}
		return true, nil
	}
	queue.Wait(info.LastOffset+1, w, token)
	return false, nil
}

// WatchSync calls w once this leader has synced the records before offset, whatever its followers have. It is only for
// measurements: w may never be called if the log fails or the leadership changes. Without followers, it only returns false.
func (p *Partition) WatchSync(offset int64, w purgatory.Reached) bool {
	p.mu.Lock()
	o, synced := p.state.asLeader, offset <= p.state.durable
	if o != nil && !synced {
		o.syncWatchers.Wait(offset, w, 0)
	}
	p.mu.Unlock()
	if o != nil && synced {
		w.Reached(0, nil)
	}
	return o != nil
}

// WaitCommitted registers w to be called when all records before offset are committed. If they already
// are, it returns true and does not call w. It may block on the disk.
func (p *Partition) WaitCommitted(offset int64, w purgatory.Reached, token int32) (already bool, _ error) {
	if _, err := p.checkLeader(AnyEpoch); err != nil {
		return false, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.failed != nil:
		return false, p.failed
	case !p.state.leading:
		return false, errNotLeader
	case offset <= p.state.highWatermark:
		return true, nil
	}
	p.acked.Wait(offset, w, token)
	return false, nil
}

// HighWatermarkStale reports whether the high watermark may still be lower than a high watermark that
// a previous leader exposed.
func (p *Partition) HighWatermarkStale() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.epochStartOffset() > p.state.highWatermark && !planted.Is(planted.LatestTooEarly)
}

// waitSynced registers w to be called when this follower has synced all records before offset. If it
// already has, waitSynced returns true and does not call w.
func (p *Partition) waitSynced(offset int64, w purgatory.Reached) (already bool, _ error) {
	if err := p.Activate(); err != nil {
		return false, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.failed != nil:
		return false, p.failed
	case offset <= p.state.durable:
		return true, nil
	}
	p.synced.Wait(offset, w, 0)
	return false, nil
}

// setLeaderHighWatermark records the high watermark from the leader of epoch, and whether that leader
// reported the partition as under-replicated.
func (p *Partition) setLeaderHighWatermark(epoch int32, highWatermark int64, underReplicated bool) {
	p.mu.Lock()
	if !p.state.leading && p.state.partition.LeaderEpoch == epoch {
		p.state.ceiling, p.state.leaderHasFullISR, p.state.leaderDamaged = highWatermark, !underReplicated, false
		p.served = true
	}
	due := p.advance()
	p.mu.Unlock()
	p.notify(due)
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
func (p *Partition) readOffsets() { p.state.truncated(p.log.DurableEndOffset(), p.log.HighWatermark()) }
