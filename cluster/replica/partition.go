package replica

import (
	"errors"
	"sync"
	"sync/atomic"

	"kserver/cluster/metadata"
	"kserver/cluster/purgatory"
	"kserver/engine"
	"kserver/internal/planted"
	"kserver/protocol"
)

// Partition is one replica of a topic partition on this broker. All methods may be called
// concurrently.
type Partition struct {
	m   *Manager
	log *engine.Log
	// leadership is what requests look at. Partitions of a topic may share one.
	leadership atomic.Pointer[Leadership]
	activated  atomic.Bool
	// gone is the code that says why the replica is not here any more, 0 while it is.
	gone atomic.Int32

	// mu guards the replication and what waits for it. It is never held during I/O. It comes before
	// the log's own locks.
	mu     sync.Mutex
	state  replication
	failed *protocol.Error       // why nothing more becomes durable
	synced purgatory.OffsetQueue // waits for the durable end of this replica
	acked  purgatory.OffsetQueue // waits for the high watermark

	traffic   traffic
	consumers purgatory.Watchers // wait for the high watermark to rise
	followers purgatory.Watchers // wait for an append
}

// Leadership is what requests have to know of a partition's leader and replicas.
type Leadership struct {
	Leader      int32
	LeaderEpoch int32
	IsLeader    bool // this broker is Leader
	Replicas    int  // assigned
	ISR         int  // in sync
	// MinISR is the topic's min.insync.replicas.
	MinISR int
	// LeaderThrottled and FollowerThrottled say that the traffic of this replica is bounded while it leads
	// and while it follows.
	LeaderThrottled, FollowerThrottled bool
}

// enoughReplicas reports whether acks=all may be promised: the in-sync replicas
// are at least min.insync.replicas, or all there are.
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

// Leadership is the current one.
func (p *Partition) Leadership() Leadership { return *p.leadership.Load() }

// Loaded reports whether the partition's log has been read, and recovered, since
// the start. A start with thousands of partitions reads none: the first use does,
// and waits for the disk, so an event loop leaves it to a worker. A log that
// cannot be read counts as loaded: whoever uses it gets the error at once.
func (p *Partition) Loaded() bool { return p.activated.Load() || p.log.Loaded() }

// Activate loads the log at the partition's first use and raises the high
// watermark as far as the replicas known allow. It waits for the disk.
func (p *Partition) Activate() error {
	if p.activated.Load() {
		return nil
	}
	if err := p.log.Load(); err != nil {
		return err
	}
	p.mu.Lock()
	if !p.activated.Load() {
		p.state.loaded(p.log.LogEndOffset(), p.log.DurableEndOffset(), p.log.HighWatermark())
		p.activated.Store(true)
	}
	p.mu.Unlock()
	p.Durable()
	return nil
}

// HighWatermark is the exclusive end of what is acknowledged, once the partition
// is active.
func (p *Partition) HighWatermark() int64 { return p.log.HighWatermark() }

// Durable implements engine.DurableListener: the log's durable end has moved.
func (p *Partition) Durable() {
	p.mu.Lock()
	p.state.durable = p.log.DurableEndOffset()
	synced := p.synced.Take(p.state.durable)
	acked, rose := p.advance()
	p.mu.Unlock()
	p.tell(acked, rose)
	synced.Done(nil)
}

// advance raises the log's high watermark to what the replicas allow, and returns who waited for
// that. mu is held; tell follows when it is free.
func (p *Partition) advance() (acked *purgatory.Waiters, rose bool) {
	if !p.activated.Load() || !p.state.advance() {
		return nil, false
	}
	p.log.UpdateHighWatermark(p.state.highWatermark)
	return p.acked.Take(p.state.highWatermark), true
}

// tell wakes consumers before producers: a fetch that follows an acknowledgement finds the records, also in a session that has
// nothing but quiet partitions.
func (p *Partition) tell(acked *purgatory.Waiters, rose bool) {
	if rose {
		p.signal()
	}
	acked.Done(nil)
}

// signal wakes all who watch the partition.
func (p *Partition) signal() {
	p.consumers.Signal()
	p.followers.Signal()
}

// Failed implements engine.DurableListener: the log's directory is offline.
func (p *Partition) Failed(err error) { p.fail(KafkaError(err)) }

// LogStartMoved implements engine.LogStartListener: who waits below the start is told, and
// sessions tell their clients.
func (p *Partition) LogStartMoved(int64) { p.signal() }

// FullyReplicated implements engine.ReplicatedListener.
func (p *Partition) FullyReplicated() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.fullyReplicated()
}

// fail ends all waits, now and later, with err. The first error stands.
func (p *Partition) fail(err *protocol.Error) {
	p.mu.Lock()
	if p.failed == nil {
		p.failed = err
	}
	synced, acked, started := p.synced.TakeAll(), p.acked.TakeAll(), p.state.others.allDeletions()
	p.mu.Unlock()
	synced.Done(err)
	acked.Done(err)
	started.Done(err)
	p.signal()
}

// assigned is what the partition was last told to do.
func (p *Partition) assigned() (*metadata.Partition, Leadership) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.partition, *p.leadership.Load()
}

// lead makes this broker the partition's leader, or tells the leader what has changed.
func (p *Partition) lead(to *metadata.Partition, l *Leadership) {
	p.log.Lead(to.LeaderEpoch)
	now := p.m.awake.Now().UnixMilli()
	p.mu.Lock()
	end := int64(-1)
	if p.activated.Load() {
		end = p.log.LogEndOffset()
	}
	p.state.minISR = int32(l.MinISR)
	p.state.lead(to, end, now)
	p.leadership.Store(l)
	acked, _ := p.advance()
	early := p.takeEarly()
	p.mu.Unlock()
	acked.Done(nil)
	p.signal()
	p.goOn(early)
}

// follow makes this broker a follower. Who waits for an append of the leader that it was is told to
// look for the new one.
func (p *Partition) follow(to *metadata.Partition, l *Leadership) {
	p.mu.Lock()
	p.state.minISR = int32(l.MinISR)
	synced, acked, started := p.synced.TakeAll(), p.acked.TakeAll(), p.state.others.allDeletions()
	p.state.follow(to)
	p.leadership.Store(l)
	early := p.takeEarly()
	p.mu.Unlock()
	p.log.Follow(to.LeaderEpoch)
	synced.Done(errNotLeader)
	acked.Done(errNotLeader)
	started.Done(errNotLeader)
	p.signal()
	p.goOn(early)
}

// configure changes the settings of a leader.
func (p *Partition) configure(to *Leadership) {
	p.mu.Lock()
	l := *p.leadership.Load()
	l.MinISR, p.state.minISR = to.MinISR, int32(to.MinISR)
	l.LeaderThrottled, l.FollowerThrottled = to.LeaderThrottled, to.FollowerThrottled
	p.leadership.Store(&l)
	acked, rose := p.advance()
	p.mu.Unlock()
	p.tell(acked, rose)
}

// update tells a follower what has changed of the replicas.
func (p *Partition) update(to *metadata.Partition, l *Leadership) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.minISR, p.state.partition = int32(l.MinISR), to
	p.leadership.Store(l)
}

// remove ends every waiter of a replica that is no longer here: with NOT_LEADER_OR_FOLLOWER if others have the partition,
// so that clients look for them, and with UNKNOWN_TOPIC_OR_PARTITION if it was deleted.
func (p *Partition) remove(why *protocol.Error) {
	p.gone.Store(int32(why.Code))
	p.fail(why)
	p.takeEarly()
}

// checkLeader verifies that this broker leads the partition and that the
// client's leader epoch, when it knows one (>= 0), is the current one
// (KIP-320). It returns the leadership that it has checked.
func (p *Partition) checkLeader(epoch int32) (*Leadership, *protocol.Error) {
	return p.check(epoch, false)
}

// check is checkLeader for one who may use a follower, too.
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
	case epoch < 0 || epoch == l.LeaderEpoch:
		return l, nil
	case epoch < l.LeaderEpoch:
		return l, errFencedEpoch
	default:
		return l, errUnknownEpoch
	}
}

// AnyEpoch, as a leader epoch, stands for the current one, whatever it is.
const AnyEpoch = -1

// Append appends the batch of a produce request, or of a coordinator that knows in which leader
// epoch it may write. The batch is stamped in place. The acknowledgement is due once WaitAppended
// says so. With allAcks, too few in-sync replicas refuse the append.
func (p *Partition) Append(batch []byte, leaderEpoch int32, allAcks bool, o engine.AppendOptions) (engine.AppendInfo, error) {
	l, perr := p.checkLeader(leaderEpoch)
	if perr != nil {
		return engine.AppendInfo{}, perr
	}
	if allAcks && !l.enoughReplicas() {
		return engine.AppendInfo{}, protocol.Errorf(protocol.NotEnoughReplicas,
			"%s has %d in-sync replicas, min.insync.replicas is %d", p.TopicPartition(), l.ISR, l.MinISR)
	}
	if p.mayBeDeposed(l, &o) {
		return engine.AppendInfo{}, errNotLeader
	}
	o.LeaderEpoch = l.LeaderEpoch
	info, err := p.log.AppendAsLeader(batch, o)
	if errors.Is(err, engine.ErrFencedEpoch) && leaderEpoch == AnyEpoch && p.leadership.Load() != l {
		return p.Append(batch, leaderEpoch, allAcks, o) // led in the next epoch, perhaps
	}
	if err == nil {
		p.traffic.bytesIn.Add(int64(len(batch)))
		p.traffic.messagesIn.Add(info.LastOffset - info.FirstOffset + 1)
		if l.Replicas > 1 {
			p.followers.Signal()
		}
		if !allAcks && p.mayBeDeposed(l, &o) { // the write itself has hung
			return engine.AppendInfo{}, errNotLeader
		}
	}
	return info, err
}

// mayBeDeposed reports whether a client is to look for another leader. A broker with a stalled disk has
// asked to be replaced, and may be unable to store the metadata that would tell it the outcome.
func (p *Partition) mayBeDeposed(l *Leadership, o *engine.AppendOptions) bool {
	return l.ISR > 1 && o.Origin == engine.OriginClient && p.m.cfg.Logs.Stalled()
}

// WaitAppended registers w to be told when what an append wrote is acknowledged: when this replica
// has synced it, or with allAcks when all in-sync replicas have. true means that it is already, and
// w is not called.
func (p *Partition) WaitAppended(info engine.AppendInfo, allAcks bool, w purgatory.Reached, token int32) (already bool, _ error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failed != nil {
		return false, p.failed
	}
	if !p.state.leading || info.LeaderEpoch < p.state.since { // another record may be at the offset
		return false, errNotLeader
	}
	queue, reached := &p.synced, p.state.durable
	if allAcks && !planted.Is(planted.AckedByOne) {
		queue, reached = &p.acked, p.state.highWatermark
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

// WaitCommitted registers w to be told when all before offset is committed; true means that it is
// already, and w is not called. It may wait for the disk.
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

// fresh reports whether the high watermark may still be behind what the leaders before have shown.
func (p *Partition) fresh() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.begin() > p.state.highWatermark && !planted.Is(planted.LatestTooEarly)
}

// waitSynced registers w to be told when this replica has synced all before offset; true means that
// it has already, and w is not called. For a follower.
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

// heard takes the high watermark that the leader of an epoch has told, and whether its ISR was complete.
func (p *Partition) heard(epoch int32, highWatermark int64, underReplicated bool) {
	p.mu.Lock()
	if !p.state.leading && p.state.partition.LeaderEpoch == epoch {
		p.state.leaderMark, p.state.leaderHasAll = highWatermark, !underReplicated
	}
	acked, rose := p.advance()
	p.mu.Unlock()
	p.tell(acked, rose)
}

// truncated follows a truncation of the log.
func (p *Partition) truncated() {
	p.mu.Lock()
	p.state.truncated(p.log.DurableEndOffset(), p.log.HighWatermark())
	p.mu.Unlock()
	p.signal()
}
