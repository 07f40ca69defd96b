package replica

import (
	"errors"
	"math"
	"slices"
	"sync"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/producer"
	"kserver/internal/planted"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

// The leader of a mirror gets its records from a cluster link, and from nobody else. Its followers replicate it as usual.

// noCut is Mirrored.Cut while copying goes on.
const noCut = math.MaxInt64

// Mirrored is what requests need to know about a partition that is or was a mirror. It is zero for others.
type Mirrored struct {
	State operations.MirrorState
	// FirstEpoch is metadata.Mirror.FirstEpoch. Cut is where copying has ended, or noCut.
	FirstEpoch int32
	Cut        int64
}

func (s *Settings) mirrored(index int32) Mirrored {
	switch {
	case int(index) < len(s.Cuts):
		return Mirrored{s.Mirror.State, s.Mirror.FirstEpoch, s.Cuts[index].Offset}
	case s.Mirror.ReadOnly():
		return Mirrored{s.Mirror.State, s.Mirror.FirstEpoch, noCut}
	}
	return Mirrored{}
}

// foreign says where a local producer may have the id of another cluster's. The bucket does not say whether a topic has been a
// mirror, so that includes all restored records. A promotion keeps the producers that the link has forwarded: they go on.
func (l *Leadership) foreign() producer.Foreign {
	if l.Mirror.Cut == noCut || l.Mirror.Cut < l.RestoreTo || planted.Is(planted.MirrorKeepsProducers) {
		return producer.Foreign{End: l.RestoreTo}
	}
	return producer.Foreign{End: l.Mirror.Cut, KeepUnique: !planted.Is(planted.MirrorForgetsForwarded)}
}

// StartsWithinCopy reports whether the partition is a mirror, or was one and has deleted no record from after its cut.
func (p *Partition) StartsWithinCopy() bool {
	m := p.Leadership().Mirror
	return m.State != "" && p.log.LogStartOffset() <= m.Cut
}

// ReadOnly reports whether only the link may write. The partition's transactions are then the source's.
func (m Mirrored) ReadOnly() bool { return metadata.Mirror{State: m.State}.ReadOnly() }

var (
	// ErrMirror and ErrPromoting refuse a write to a mirror. The second is retriable.
	ErrMirror = protocol.Errorf(protocol.PolicyViolation,
		"The topic is a read-only mirror of a cluster link. Write to the source cluster, or see kserver link alter --forward.")
	ErrPromoting = protocol.Errorf(protocol.NotEnoughReplicas, "The topic is a mirror that is being promoted. It will accept writes soon.")

	errMirrorStopped = errors.New("the mirror has stopped copying")
)

// refusal returns the error for a write by anyone but the link, or nil.
func (m Mirrored) refusal() *protocol.Error {
	switch {
	case !m.ReadOnly():
		return nil
	case m.State == operations.Mirroring:
		return ErrMirror
	}
	return ErrPromoting
}

// Validate makes the checks of Append with allAcks, for a client's batch that a link is to forward.
func (p *Partition) Validate(batch []byte, o engine.AppendOptions) (engine.AppendInfo, error) {
	l, err := p.checkLeader(AnyEpoch)
	switch {
	case err != nil:
		return engine.AppendInfo{}, err
	case !l.enoughReplicas():
		return engine.AppendInfo{}, p.notEnoughReplicas(l)
	case p.mayBeReplaced(l):
		return engine.AppendInfo{}, ErrMayBeReplaced
	}
	return p.log.Validate(batch, o)
}

// gapsAreTheSources reports whether this follower of a mirror has all that its leader can have compacted. Unlike other leaders,
// that of a mirror also appends gaps, and these must not make an in-sync follower discard its log. It does so only below the cut.
func (p follower) gapsAreTheSources(epoch int32, highWatermark int64, batches []byte) bool {
	assignment, l := p.assigned()
	if l.Mirror.State == "" || max(p.log.LogEndOffset(), highWatermark) >= l.Mirror.Cut {
		return false
	}
	first, _, err := recordbatch.Next(batches)
	uncommitted := err == nil && first.PartitionLeaderEpoch() == epoch && p.log.LogEndOffset() >= highWatermark
	return slices.Contains(assignment.ISR, p.m.cfg.NodeID) || uncommitted // it may have joined the ISR without knowing
}

// Mirror is the link's access to a partition in one leader epoch, for which there must be only one.
type Mirror struct {
	*Partition
	epoch int32
	// copying is held from the check of the state to the end of the change that it allows.
	copying sync.Mutex
	sealed  bool // used only by Seal, whose calls must not overlap
}

// AsMirror returns a Mirror whose changes fail unless this broker leads in leaderEpoch.
func (p *Partition) AsMirror(leaderEpoch int32) *Mirror {
	return &Mirror{Partition: p, epoch: leaderEpoch}
}

// Open loads the log, and says why it could not commit records now. It blocks on the disk.
func (m *Mirror) Open() error {
	l, err := m.checkLeader(m.epoch)
	if err != nil {
		return err
	}
	if !l.enoughReplicas() {
		return errors.New("the mirror has fewer in-sync replicas than min.insync.replicas")
	}
	return nil
}

// LastBatch returns the first maxBytes of the last committed batch, or nil if there is none. It blocks on the disk, and fails
// while the batch is being downloaded from tiered storage.
func (m *Mirror) LastBatch(maxBytes int) (recordbatch.Batch, error) {
	return m.batchAt(m.HighWatermark()-1, maxBytes)
}

func (m *Mirror) batchAt(offset int64, maxBytes int) (recordbatch.Batch, error) {
	if offset < m.log.LogStartOffset() {
		return nil, nil
	}
	req := FetchRequest{Offset: offset, MaxBytes: 1, CurrentLeaderEpoch: m.epoch, LastFetchedEpoch: -1, EveryBatch: true}
	res, _ := m.Read(&req, req.MaxBytes, true, engine.OnWorker)
	switch {
	case res.Err != nil:
		return nil, res.Err
	case res.AwaitsRemote:
		return nil, ErrRemotePending
	case res.Range == nil:
		return nil, nil
	}
	defer res.Range.Release()
	b := make(recordbatch.Batch, min(res.Range.Len(), maxBytes))
	if _, err := res.Range.ReadAt(b, res.Range.Offset()); err != nil {
		return nil, err
	}
	return b, nil
}

// Copy appends whole batches with their offsets, and stamps them with the leader epoch in place. It blocks on the disk.
func (m *Mirror) Copy(g *AppendGroup, batches []byte) error {
	m.copying.Lock()
	defer m.copying.Unlock()
	if m.Leadership().Mirror.State != operations.Mirroring {
		return errMirrorStopped
	}
	var records int64
	for b, rest, err := recordbatch.Next(batches); err == nil; b, rest, err = recordbatch.Next(rest) {
		b.SetPartitionLeaderEpoch(m.epoch)
		records += int64(b.Count())
	}
	if _, err := m.log.AsLeader(m.epoch).Replicate(engine.OnWorker, batches, &g.commits); err != nil {
		return err
	}
	m.traffic.bytesIn.Add(int64(len(batches)))
	m.traffic.messagesIn.Add(records)
	g.replicated = append(g.replicated, m.Partition)
	g.added(len(batches))
	return nil
}

// FollowStart raises the log start offset, at most to the high watermark. It may block on the disk.
func (m *Mirror) FollowStart(offset int64) error {
	m.copying.Lock()
	defer m.copying.Unlock()
	if m.Leadership().Mirror.State != operations.Mirroring {
		return errMirrorStopped
	}
	return m.log.AsLeader(m.epoch).FollowLogStart(offset)
}

// Settled reports whether the partition is in the given state, no Copy is under way, and every replica that can be elected
// has exactly this log. It does not block.
func (m *Mirror) Settled(state operations.MirrorState) bool {
	if l := m.Leadership(); l.Mirror.State != state || l.LeaderEpoch != m.epoch || !m.activated.Load() || !m.copying.TryLock() {
		return false
	}
	defer m.copying.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.AllEndAt(m.log.LogEndOffset())
}

// settleStart makes the log start offset durable. If copying has stopped just after a skip, it first moves it past the batch
// that marks the skip, as the next fetch would have.
func (m *Mirror) settleStart() error {
	start := m.log.LogStartOffset()
	if !m.isRemote(start) { // a failover must not need the object store, nor an intact first batch
		if first, err := m.batchAt(start, recordbatch.HeaderSize); err == nil && first != nil && first.IsProducerReset() {
			start = first.NextOffset()
		}
	}
	if err := m.log.SetLogStartOffset(start); !errors.Is(err, engine.ErrDiskFull) {
		return err
	}
	return nil
}

// coverEmptyEnd returns a marker if the log ends in a batch without records, on which kafka-go loops. The source had records after
// that batch, which a failover has cut off. The marker ends no transaction, and has an id that no producer gets.
func (m *Mirror) coverEmptyEnd() (recordbatch.Batch, error) {
	if m.isRemote(m.HighWatermark() - 1) {
		return nil, nil
	}
	if last, _ := m.LastBatch(recordbatch.HeaderSize); last == nil || last.Count() > 0 { // damage must not prevent a failover
		return nil, nil
	}
	return recordbatch.NewTxnMarker(m.m.cfg.Clock.Now().UnixMilli(), math.MaxInt64, 0, recordbatch.TxnMarker{})
}

// Seal aborts the open transactions. It blocks on the disk.
func (m *Mirror) Seal(failover bool) error {
	if err := m.Open(); err != nil {
		return err
	}
	end := m.log.LogEndOffset() // before the state is read: the first write after the promotion then fails this one
	if m.Leadership().Mirror.State != operations.MirrorSealing {
		return errMirrorStopped
	}
	if m.sealed {
		return nil
	}
	var batches []byte
	for _, open := range m.log.OpenTxns() {
		marker, err := m.markerFor(open, false)
		if err != nil {
			return err
		}
		batches = append(batches, marker...)
	}
	err := m.settleStart()
	if err == nil && failover && batches == nil {
		batches, err = m.coverEmptyEnd()
	}
	if err != nil || batches == nil {
		return err
	}
	_, err = m.log.AppendAsLeader(batches, engine.AppendOptions{LeaderEpoch: m.epoch, Origin: engine.OriginCoordinator, AtOffset: &end})
	m.sealed = err == nil
	m.followers.Signal()
	return err
}
