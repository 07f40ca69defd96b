package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"kserver/cluster/control/snapshots"
	"kserver/cluster/metadata"
	"kserver/engine"
)

// snapshot describes a snapshot on disk. The file has Kafka's format. The Raft state is stored in a
// record that Kafka skips.
type snapshot struct {
	id metadata.SnapshotID
	snapshotState
	image   *metadata.MetadataImage // nil once passed to Config.Restored
	byKafka bool
}

// snapshotState is what metadata.Snapshot.Quorum holds, as JSON.
type snapshotState struct {
	Index   uint64   `json:"index"`   // index of the last entry in the snapshot
	Members []Member `json:"members"` // empty in a broker's snapshot if the controllers never changed
}

// saved tracks a controller's snapshots.
type saved struct {
	newest   *snapshot
	at       time.Time // when newest was taken, or the startup time
	appended int64     // storage.appended at that time
	writing  bool      // a snapshot is being written
	// markedReplaced is true if the state file may have Replaced set. Replaced is never set in
	// Quorum.state.
	markedReplaced bool
}

// errNoSnapshot means that the start of the metadata log is missing and no snapshot covers it.
var errNoSnapshot = fmt.Errorf("%w: the beginning of the metadata log was deleted, and no snapshot covers it", engine.ErrCorrupt)

// openSnapshots returns the newest usable snapshot, or nil if the log is complete without one.
func (q *Quorum) openSnapshots(stored *state) (*snapshot, error) {
	q.saved.at = q.cfg.Clock.Now()
	replaces := stored.Replaced
	ids, err := q.dir().List()
	if err != nil {
		return nil, err
	}
	log := q.cfg.Log
	for _, id := range slices.Backward(ids) {
		s, err := q.readSnapshot(id)
		switch {
		case errors.Is(err, metadata.ErrSnapshot):
			q.cfg.Logger.Error("metadata snapshot is corrupt: using an older snapshot", "err", err)
			continue
		case err != nil:
			return nil, err
		case id.EndOffset == 0, s.byKafka && !stored.FromKafka: // the log has all later records
			continue
		case log.Start() > id.EndOffset && !replaces:
			return nil, errNoSnapshot
		case replaces || log.End() < id.EndOffset:
			err = log.TruncateFullyAndStartAt(id.EndOffset)
		}
		return s, err
	}
	if log.Start() > 0 {
		return nil, errNoSnapshot
	}
	return nil, nil
}

func (q *Quorum) dir() snapshots.Dir { return snapshots.Dir{FS: q.cfg.FS, Path: q.cfg.Dir} }

func (q *Quorum) readSnapshot(id metadata.SnapshotID) (*snapshot, error) {
	b, err := q.dir().Read(id)
	if err != nil {
		return nil, err
	}
	return decodeSnapshot(id, b)
}

func decodeSnapshot(id metadata.SnapshotID, b []byte) (*snapshot, error) {
	whole, err := snapshots.Decode(id, b)
	if err != nil {
		return nil, err
	}
	position, err := PositionOf(whole)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", id.FileName(), err)
	}
	s := &snapshot{id: id, snapshotState: position.state, image: whole.Image, byKafka: position.unknown}
	if s.byKafka {
		s.Index = uint64(id.EndOffset)
	}
	return s, nil
}

// considerSnapshot takes a snapshot if a repair needs one, or if the snapshot policy says that one is due.
func (q *Quorum) considerSnapshot() {
	if q.damage.found {
		q.repair()
	} else if q.cfg.Snapshots.Due(q.store.appended-q.saved.appended, q.cfg.Clock.Now().Sub(q.saved.at)) {
		q.takeSnapshot()
	}
}

// nextSnapshot describes a snapshot of the committed state, and returns the function that writes it. It returns nil if
// nothing has changed, or one is being written. A snapshot never ends among Kafka's entries.
func (q *Quorum) nextSnapshot() (_ *snapshot, save func() error) {
	if q.saved.writing || q.applied < max(1, q.store.firstOwn) || q.saved.newest != nil && q.applied <= q.saved.newest.Index {
		return nil, nil
	}
	epoch, err := q.store.Term(q.applied)
	image := q.cfg.Image()
	if err != nil || image.OpenTransaction() || image.Version+1 != q.store.end(q.applied) {
		return nil, nil
	}
	s := &snapshot{
		id:            metadata.SnapshotID{EndOffset: image.Version + 1, Epoch: int32(epoch)},
		snapshotState: snapshotState{Index: q.applied, Members: q.state.Members},
	}
	now := q.cfg.Clock.Now()
	q.saved.at, q.saved.appended = now, q.store.appended
	return s, func() error {
		size, err := q.dir().Save(s.id, Position{state: s.snapshotState}.Snapshot(image), now)
		if err == nil {
			q.cfg.Logger.Info("metadata snapshot written", "offset", s.id.EndOffset, "bytes", size)
		}
		return err
	}
}

// takeSnapshot writes the next snapshot in the background.
func (q *Quorum) takeSnapshot() {
	s, save := q.nextSnapshot()
	if s == nil {
		return
	}
	q.saved.writing = true
	q.cfg.Background.Post(func() {
		err := save()
		q.cfg.Executor.Post(func() {
			q.saved.writing = false
			if err == nil {
				if n := q.saved.newest; n == nil || n.Index <= s.Index { // a leader's snapshot may have arrived meanwhile
					q.saved.newest = s
				}
				err = q.clean()
			}
			if err != nil { // not fatal: the log still has the records, and the next snapshot may succeed
				q.cfg.Logger.Error("cannot write a metadata snapshot", "offset", s.id.EndOffset, "err", err)
				q.retryRepair()
			} else if !q.stopped() {
				q.considerSnapshot() // for the records that were committed meanwhile
			}
		})
	})
}

// clean deletes the snapshots and log entries that are past retention.
func (q *Quorum) clean() error {
	if q.stopped() {
		return nil
	}
	return q.dir().Clean(q.cfg.Snapshots, q.cfg.Clock.Now(), q.cfg.Log.Size(), func(start int64) error {
		if err := q.cfg.Log.DropBefore(start); err != nil {
			return err
		}
		q.store.dropBefore(start)
		return nil
	})
}

// snapshotForFollower returns the snapshot for a controller that needs deleted entries. If the members have changed
// since the newest snapshot, it takes a new one first, because the snapshot must list its receiver.
func (q *Quorum) snapshotForFollower() (*pb.Snapshot, error) {
	s, members := q.saved.newest, q.state.Members
	switch {
	case s != nil && s.byKafka && q.applied < q.store.firstOwn:
		// No other snapshot is possible until the takeover is committed, which may need this follower.
	case s == nil || len(s.Members) == 0 || s.Index < max(q.state.Applied, q.state.Since, q.store.damaged):
		q.takeSnapshot()
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	default:
		members = s.Members
	}
	b, err := q.dir().Read(s.id)
	if err == nil {
		err = snapshots.Check(s.id, b)
	}
	if err != nil {
		q.replaceSnapshot(err)
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	q.cfg.Logger.Info("sending a metadata snapshot to a lagging controller", "offset", s.id.EndOffset, "bytes", len(b))
	return &pb.Snapshot{Data: append(binary.BigEndian.AppendUint64(nil, uint64(s.id.EndOffset)), b...), Metadata: &pb.SnapshotMetadata{
		ConfState: confState(members), Index: new(s.Index), Term: new(uint64(s.id.Epoch)),
	}}, nil
}

// ReplaceSnapshot takes a new snapshot because the file of id is damaged, unless there is a newer one.
// It may be called from any goroutine.
func (q *Quorum) ReplaceSnapshot(id metadata.SnapshotID, damage error) {
	q.cfg.Executor.Post(func() {
		if s := q.saved.newest; !q.stopped() && !q.saved.writing && (s == nil || s.id.Compare(id) <= 0) {
			q.replaceSnapshot(damage)
		}
	})
}

func (q *Quorum) replaceSnapshot(damage error) {
	q.cfg.Logger.Error("cannot read the metadata snapshot: writing a new snapshot", "err", damage)
	q.saved.newest = nil
	q.takeSnapshot()
}

// unpackSnapshot returns the id and the file of a snapshot that snapshotForFollower made.
func unpackSnapshot(from *pb.Snapshot) (metadata.SnapshotID, []byte, error) {
	data := from.GetData()
	if len(data) < 8 {
		return metadata.SnapshotID{}, nil, fmt.Errorf("%w: the leader sent only %d bytes", metadata.ErrSnapshot, len(data))
	}
	return metadata.SnapshotID{EndOffset: int64(binary.BigEndian.Uint64(data)), Epoch: int32(from.GetMetadata().GetTerm())}, data[8:], nil
}

// intact reports whether the snapshot in a message is undamaged. Once raft has accepted a snapshot, a failure to
// install it stops this controller. The leader sends an ignored snapshot again after snapshotTimeout.
func (q *Quorum) intact(m *pb.Message) bool {
	id, file, err := unpackSnapshot(m.GetSnapshot())
	if err == nil {
		err = snapshots.Check(id, file)
	}
	if err != nil {
		q.cfg.Logger.Error("ignoring a corrupt metadata snapshot from the leader", "leader", nodeID(m.GetFrom()), "err", err)
	}
	return err == nil
}

// install replaces the log with a snapshot from the leader.
func (q *Quorum) install(from *pb.Snapshot) error {
	id, b, err := unpackSnapshot(from)
	if err != nil {
		return err
	}
	s, err := decodeSnapshot(id, b)
	if err != nil {
		return err
	}
	if s.Index != from.GetMetadata().GetIndex() {
		return fmt.Errorf("%w: it ends at entry %d instead of %d", metadata.ErrSnapshot, s.Index, from.GetMetadata().GetIndex())
	}
	if err := q.dir().Write(id, b); err != nil {
		return err
	}
	// After a disk-full error, Raft restarts from the in-memory state. So that state must change only
	// together with the log.
	next := q.state
	next.Applied, next.Replaced = 0, true
	firstOwn := uint64(0)
	if s.byKafka { // the members cannot have changed before the takeover
		next.FromKafka, firstOwn = true, notTakenOver
	} else {
		next.Members, next.Since = s.Members, s.Index
	}
	q.saved.markedReplaced = true
	if err := next.write(q.cfg.FS, q.cfg.StatePath); err != nil {
		return err
	}
	if err := q.cfg.Log.TruncateFullyAndStartAt(id.EndOffset); err != nil {
		// The error is not wrapped: the log may be half deleted, so even a full disk must stop this
		// controller. The next start completes the replacement.
		return errors.New("quorum: cannot replace the metadata log with a snapshot: " + err.Error())
	}
	q.setMembers(next.Members)
	q.state.Since, q.state.Applied, q.state.FromKafka = next.Since, 0, next.FromKafka
	q.store.base, q.store.baseEpoch, q.store.entries, q.store.firstOwn = s.Index, id.Epoch, nil, firstOwn
	q.applied, q.damage = s.Index, damage{replaced: id.EndOffset}
	image := s.image
	s.image, q.recovery = nil, image.Recovery()
	q.saved.newest, q.saved.at, q.saved.appended = s, q.cfg.Clock.Now(), q.store.appended
	q.cfg.Logger.Info("installed a metadata snapshot from the leader", "offset", id.EndOffset)
	q.cfg.Restored(image)
	q.cfg.Changed()
	return q.clearReplaced()
}

// clearReplaced removes Replaced from the state file. It must succeed before entries are appended, or the next
// start would drop them.
func (q *Quorum) clearReplaced() error {
	if !q.saved.markedReplaced {
		return nil
	}
	err := q.state.write(q.cfg.FS, q.cfg.StatePath)
	q.saved.markedReplaced = err != nil
	return err
}
