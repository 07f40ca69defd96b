package quorum

import (
	"fmt"
	"math"
	"slices"
	"sort"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"kserver/protocol/recordbatch"
)

// Kafka's metadata log is a Raft log already: its epochs are terms, and its voters compare logs by last
// epoch and end offset. So a voter of Kafka can continue as a voter here, with its log, its uncommitted
// records and its epoch, and an ordinary election finds a leader that has every committed record.
//
// The voters must agree on the index of each entry, although each has deleted a different part of the log.
// Only offsets mean the same to all of them. So in Kafka's part of the log, every record counts as an
// entry, and its index is its offset plus one. The last entry of a batch carries the batch, and the others
// are placeholders. The first entry of the first leader here is a QuorumRecord with Takeover set. From
// there on, every batch is one entry.
//
//	batch   | 0 1 2 | 3 | 4 5 | 6: Takeover | 7 8 9 | 10 |
//	index     1 2 3   4   5 6   7             8       9
//
// Kafka's quorum and this one never both commit. Each needs a majority of the same voters, and a voter
// makes sure that Kafka cannot start on its directory before it votes or acknowledges anything here.

// notTakenOver is storage.firstOwn while Kafka has written all entries.
const notTakenOver = math.MaxUint64

// placeholder is the data of an entry that stands for a record of the batch in a later entry.
var placeholder = []byte{0}

// Takeover is what a voter of Kafka's quorum brings along.
type Takeover struct {
	// Voters are those of Kafka's quorum. Dynamic means that they come from the log, and not from Config.
	Voters  []Member
	Dynamic bool
	// Epoch is the highest epoch that the voter has seen. It may have voted in it.
	Epoch int32
	// Committed is the offset up to which the caller has applied the log. Config.Committed continues there.
	Committed int64
	// LockOutKafka durably keeps Kafka from starting on the log's directory.
	LockOutKafka func() error
}

// OpenStandby returns a Quorum that ignores all messages and does not touch the log until TakeOver is
// called, instead of Start. voters are those of Kafka's quorum.
func OpenStandby(cfg Config, voters []Member) (*Quorum, error) {
	q, err := newQuorum(cfg)
	if err != nil {
		return nil, err
	}
	s := &Status{Leader: NoLeader, LogEnd: cfg.Log.End(), KafkaOnly: true}
	for _, v := range voters {
		s.Voters = append(s.Voters, MemberStatus{Member: v, LogEnd: -1})
	}
	q.status.Store(s)
	return q, nil
}

// TakeOver makes a standby a voter. The log must be durable, and nothing else may write to it any more. If its
// newest snapshot is Kafka's, it must end before the takeover. started is called on the executor before the
// first election.
func (q *Quorum) TakeOver(t Takeover, started func()) {
	q.cfg.Executor.Post(func() {
		if q.isClosed() {
			return
		}
		if err := q.inherit(t); err != nil {
			q.failed = true
			q.cfg.Failed(fmt.Errorf("cannot continue Kafka's metadata log: %w", err))
			return
		}
		started()
		q.participate()
	})
}

// inherit opens the log with the state of Kafka's voter.
func (q *Quorum) inherit(t Takeover) error {
	// The vote for itself keeps the voter from a second vote in that epoch.
	s := state{Term: uint64(t.Epoch), Vote: raftID(q.cfg.Self.ID), Members: t.Voters, Remembers: true, FromKafka: true}
	if t.Dynamic {
		s.Since = 1 // the list is in the log, before all changes that are to come
	}
	if err := q.openLog(s, true); err != nil {
		return err
	}
	if n := q.saved.newest; n != nil {
		n.image = nil
	}
	q.applied, q.lockOutKafka = q.store.indexAt(t.Committed), t.LockOutKafka
	if end := q.store.end(q.applied); end != t.Committed {
		return fmt.Errorf("offset %d is committed, but the nearest entry ends at offset %d", t.Committed, end)
	}
	return q.openNode(q.applied)
}

// leaveKafka passes the point of no return before rd takes effect, unless rd holds only pre-votes, which
// promise nothing.
func (q *Quorum) leaveKafka(rd *raft.Ready) error {
	if q.lockOutKafka == nil {
		return nil
	}
	promises := func(m *pb.Message) bool { return m.GetType() != pb.MsgPreVote && m.GetType() != pb.MsgPreVoteResp }
	if (rd.HardState == nil || raft.IsEmptyHardState(rd.HardState)) && !slices.ContainsFunc(rd.Messages, promises) {
		return nil
	}
	// The state comes first: once Kafka is locked out, the next start needs it.
	if err := q.state.write(q.cfg.FS, q.cfg.StatePath); err != nil {
		return err
	}
	if err := q.lockOutKafka(); err != nil {
		return err
	}
	q.lockOutKafka = nil
	return nil
}

// outbidMargin is how far Outbid goes beyond the epoch of a Kafka voter, which may start further elections meanwhile.
const outbidMargin = 8

// Outbid moves this leader to an epoch above that of a voter that still runs Kafka, which follows no leader
// of a lower epoch. Before release 4.0, such a voter raises its epoch with every election that it loses.
func (q *Quorum) Outbid(epoch int32) {
	q.cfg.Executor.Post(func() {
		if q.stopped() || !q.role.leading || epoch <= q.role.epoch || epoch > math.MaxInt32/2 {
			return
		}
		q.state.Term, q.state.Vote = uint64(epoch+outbidMargin), raft.None
		if q.stepDown() { // campaign as after a leadership transfer, so that the followers vote at once
			q.step(&pb.Message{Type: pb.MsgTimeoutNow.Enum(), From: new(raftID(q.cfg.Self.ID)), Term: new(q.state.Term)})
		}
	})
}

// countEntries returns the number of entries of the next batch of the log. It notes where Kafka's part of the
// log begins and ends.
func (s *storage) countEntries(b recordbatch.Batch) (int64, error) {
	if b.BaseOffset() == 0 {
		if s.firstOwn = 0; b.IsControl() { // only Kafka writes control batches, and begins each epoch with one
			s.firstOwn = notTakenOver
		}
	}
	if s.firstOwn != notTakenOver {
		return 1, nil
	}
	if quorumRecordOf(b).Takeover {
		s.firstOwn = s.last() + 1
	}
	n := b.NextOffset() - b.BaseOffset()
	if n < 1 || n > int64(len(b)) {
		return 0, fmt.Errorf("quorum: the batch at offset %d has %d bytes, but spans %d offsets", b.BaseOffset(), len(b), n)
	}
	return n, nil
}

// isPlaceholder reports whether the entry at index, which must be greater than base, has no batch of its own.
func (s *storage) isPlaceholder(index uint64) bool {
	return index < s.last() && s.at(index+1).base == s.at(index).base
}

// indexAt returns the index of the last entry that begins before offset.
func (s *storage) indexAt(offset int64) uint64 {
	return s.base + uint64(sort.Search(len(s.entries), func(i int) bool { return s.entries[i].base >= offset }))
}

// takeoverEpoch returns the epoch of the entry that marks the takeover, or 0 if the storage does not have it.
func (s *storage) takeoverEpoch() int32 {
	if s.firstOwn <= s.base || s.firstOwn > s.last() {
		return 0
	}
	return s.at(s.firstOwn).epoch
}
