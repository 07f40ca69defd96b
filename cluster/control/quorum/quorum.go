package quorum

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/internal/planted"
	"kserver/internal/serial"
	"kserver/protocol/recordbatch"
)

// ErrNotCommitted means that the records are not known to be committed: this voter is not the leader,
// lost the leadership, or cannot write. The records may still be committed later.
var ErrNotCommitted = errors.New("quorum: metadata not committed")

var errNotLeader = errors.New("this voter is not the leader")

// Message is what controllers send each other.
type Message struct {
	From int32
	// Empty means that the sender has no metadata. Ask asks the receiver to reply with its Empty flag
	// and member list.
	Empty, Ask bool
	// Holds means that the sender has metadata. If neither Holds nor Empty is set, the sender's state is
	// unknown.
	Holds bool
	// Forgot means that the sender's log may lack entries that it acknowledged.
	Forgot bool
	// Sender is set with Ask. It has the sender's address and directory, and whether it wants to be a voter.
	Sender Member
	// Members is the sender's member list, as of the membership change in entry Index. Index is 0 if
	// the sender is not the leader.
	Members []Member
	Index   uint64
	// Claim is the sender's offer to form a cluster. It is set with Ask and in the replies.
	Claim Claim
	// Raft holds encoded messages of the Raft library, or a fragment of one.
	Raft [][]byte
	// Asked is set by the receiver of a response, to the time at which it sent the request.
	Asked time.Time
}

// Quorum is one controller's part in the Raft quorum, as a voter or a non-voting follower.
type Quorum struct {
	cfg       Config
	status    atomic.Pointer[Status]
	impostors impostors
	limits    sync.Map // request size limits from SetLimit, by node id

	mu        sync.Mutex
	proposals []*proposal // not yet passed to Raft; guarded by mu
	closed    bool        // guarded by mu

	// The fields below are owned by the executor.
	store   *storage
	state   state
	node    *raft.RawNode
	failed  bool
	applied uint64      // index of the last entry passed to Config.Committed
	waiting []*proposal // passed to Raft and not yet committed, in index order
	holding bool        // proposals are held back until waiting is empty; see draining
	// voters and followers are the ids of the other members, sorted. votes is true if this node is a voter.
	voters, followers []int32
	votes             bool
	role              role
	timing            timing
	timer             serial.Timer // see after
	joining           joining
	forming           forming
	// matchedIn is the latest term whose leader sent an append that matched this log; see mayCommit.
	matchedIn     uint64
	abstainsUntil time.Time // zero unless recovery truncated the log
	current       bool      // Current was called
	handOverDone  func()    // the pending callback of HandOver
	retired       bool      // Retire was called
	// changing is the index of the last membership change that this leader proposed. suggested is the
	// time of the last call to Config.Suggest.
	changing  uint64
	suggested time.Time
	progress  map[int32]*progress // of the other controllers, by id
	saved     saved
	arriving  assembly
	damage    damage
	recovery  metadata.Recovery // of the log
	// lockOutKafka is Takeover.LockOutKafka, until it has succeeded.
	lockOutKafka func() error
	// hasStateFile is true if the state file existed at startup, or recordMultiNode has written it.
	hasStateFile bool
	// answering is the controller whose request is being handled, if it waits for a response;
	// otherwise NoLeader. answer collects the Raft messages for that response.
	answering int32
	answer    [][]byte
}

// proposal is a batch that is waiting to be committed.
type proposal struct {
	epoch     int32 // the epoch in which it was planned
	base, end int64 // its offsets; end is exclusive
	data      []byte
	change    *Change // set instead of data for a membership change
	refused   error   // why change was rejected
	index     uint64
	done      func(error)
}

// role is the state last reported to Config.Leading or Config.Following.
type role struct {
	leader  int32
	epoch   int32
	leading bool // Leading was called
	first   uint64
}

// Open reads the log and the state file. No message is sent and no callback is called before Start. The error
// is engine.ErrCorrupt if the log and its snapshots lack entries.
func Open(cfg Config) (*Quorum, error) {
	q, err := newQuorum(cfg)
	if err != nil {
		return nil, err
	}
	s, found, err := readState(cfg.FS, cfg.StatePath)
	if err != nil {
		return nil, err
	}
	if err := q.openLog(s, found); err != nil {
		return nil, err
	}
	if err := q.openNode(max(q.state.Applied, q.store.base)); err != nil {
		return nil, err
	}
	return q, nil
}

func newQuorum(cfg Config) (*Quorum, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	timer := serial.Timer{Clock: cfg.Clock, Executor: cfg.Executor}
	return &Quorum{cfg: cfg, timer: timer, role: role{leader: NoLeader}, answering: NoLeader, progress: map[int32]*progress{}}, nil
}

// openNode creates the first Raft node of this process.
func (q *Quorum) openNode(applied uint64) error {
	if err := q.newNode(applied); err != nil {
		return err
	}
	if q.cfg.TailCut && !q.isOnlyVoter() && !planted.Is(planted.CutLogVotes) {
		q.abstain()
	}
	q.publishStatus()
	return nil
}

// newNode creates the Raft node from the state on disk. Entries up to applied have been passed to
// Config.Committed.
func (q *Quorum) newNode(applied uint64) (err error) {
	q.store.hard = pb.HardState{Term: new(q.state.Term), Vote: new(q.state.Vote), Commit: new(applied)}
	q.store.conf = confState(q.state.Members)
	q.node, err = raft.NewRawNode(&raft.Config{
		ID: raftID(q.cfg.Self.ID), Storage: q.store, Applied: applied,
		ElectionTick: heartbeats, HeartbeatTick: 1, PreVote: true, StepDownOnRemoval: true,
		MaxSizePerMsg: readBytes, MaxInflightMsgs: 64, MaxInflightBytes: metadata.MaxBatchBytes, DisableProposalForwarding: true,
		Logger: raftLogger{q.cfg.Logger},
	})
	if err != nil {
		return fmt.Errorf("quorum: %w", err)
	}
	return nil
}

// raftID converts a node id to an id of the Raft library, which reserves 0 for "none".
func raftID(node int32) uint64 { return uint64(node) + 1 }

func nodeID(raft uint64) int32 { return int32(raft) - 1 }

// openLog loads the newest snapshot, and indexes the log after it. s is the state file, if that was found.
func (q *Quorum) openLog(s state, found bool) (err error) {
	if q.saved.newest, err = q.openSnapshots(&s); err != nil {
		return err
	}
	if q.store, err = openStorage(q.cfg.Log, q.saved.newest); err != nil {
		return err
	}
	q.store.snapshot, q.store.applied = q.snapshotForFollower, &q.applied
	if n := q.saved.newest; n != nil {
		q.recovery = n.image.Recovery()
	}
	recovered, err := q.completeRecovery(&s)
	if err != nil {
		return err
	}
	return q.initState(s, found || recovered)
}

// initState initializes q.state from s, or derives an initial state if no state file was found.
func (q *Quorum) initState(s state, found bool) error {
	last := q.store.last()
	if !found {
		others, err := q.wasMultiNode()
		if err != nil {
			return err
		}
		s.Members = []Member{q.cfg.Self}
		s.Members[0].Votes = true
		if last == 0 || others {
			s.Members = q.cfg.Voters
		}
		if last == 0 && (q.isFounder() || len(q.cfg.Voters) == 1 && len(q.cfg.Addresses) > 0) { // it may have lost its disk
			s.Members, q.forming.notBefore = nil, q.cfg.Clock.Now().Add(askTimeouts*q.cfg.LeaderTimeout)
		}
		s.Remembers = len(s.Members) == 1 && s.Members[0].ID == q.cfg.Self.ID
		q.forming.formed = s.Remembers && last == 0
	} else if len(s.Members) == 0 {
		s.Members = q.cfg.Voters
	} else if len(s.Members) == 1 && s.Members[0].ID == q.cfg.Self.ID && max(s.Applied, s.Since) == 0 {
		s.Members[0] = q.cfg.Self // a sole controller may have moved
		s.Members[0].Votes = true
	}
	if last > 0 {
		epoch, err := q.store.Term(last)
		if err != nil {
			return err
		}
		// No checksum covers the epoch of a batch. A member writes each term down before it appends the term's entries.
		if epoch > s.Term && s.Bounds && len(s.Members) > 1 && !s.FromKafka && q.store.firstOwn == 0 {
			return fmt.Errorf("%w: the log ends in epoch %d, but this controller has only seen %d", engine.ErrCorrupt, epoch, s.Term)
		}
		s.Term = max(s.Term, epoch)
		if !s.Remembers {
			q.joining.forgot = s.Term
		}
	}
	if s.Applied > last {
		return fmt.Errorf("%w: the log has %d entries, but %d were committed", engine.ErrCorrupt, last, s.Applied)
	}
	if n := q.saved.newest; n != nil && found && len(n.Members) > 0 && n.Index > max(s.Applied, s.Since) {
		s.Members, s.Since = n.Members, n.Index
	}
	if s.Replaced { // clear it, or the next start would empty the log again
		s.Replaced = false
		if err := s.write(q.cfg.FS, q.cfg.StatePath); err != nil {
			return err
		}
	}
	s.Bounds = true
	s.Remembers = s.Remembers || planted.Is(planted.EmptyDiskVotes)
	q.state, q.hasStateFile = s, found
	q.setMembers(s.Members)
	return nil
}

// Start replays the committed log and joins the quorum. A sole voter is the leader, and has called
// Config.Leading, as soon as the executor has run the function that Start posts.
func (q *Quorum) Start() {
	q.cfg.Executor.Post(func() {
		if n := q.saved.newest; n != nil {
			q.cfg.Restored(n.image)
			n.image = nil
		}
		if err := q.store.batches(q.store.base+1, q.state.Applied, q.cfg.Committed); err != nil {
			q.fail(err)
			return
		}
		q.applied = max(q.state.Applied, q.store.base)
		q.participate()
	})
}

// participate starts the election timer, or the election of a sole voter.
func (q *Quorum) participate() {
	if q.isOnlyVoter() {
		q.campaign()
		return
	}
	if q.state.Lost {
		q.cfg.Logger.Warn("this controller's corrupt metadata log was moved aside: it does not vote, and waits for the other voters "+
			"to elect a leader that sends the log again", "voters", q.voters)
	}
	q.startTiming()
	if !q.state.Remembers {
		q.join()
	}
}

// Propose proposes a batch without blocking. done is called once, on the executor, with nil when the
// batch is committed, or with an error that wraps ErrNotCommitted. The batch header identifies the
// state it was planned on: the batch is rejected unless this voter leads in its epoch and the log ends
// at its base offset.
func (q *Quorum) Propose(b recordbatch.Batch, done func(error)) {
	q.enqueue(&proposal{epoch: b.PartitionLeaderEpoch(), base: b.BaseOffset(), end: b.NextOffset(), data: b, done: done})
}

func (q *Quorum) enqueue(p *proposal) {
	q.mu.Lock()
	q.proposals = append(q.proposals, p)
	first := len(q.proposals) == 1
	q.mu.Unlock()
	if first { // later proposals are written with this proposal and share its flush
		q.cfg.Executor.Post(q.propose)
	}
}

func (q *Quorum) propose() {
	q.mu.Lock()
	proposals, closed := q.proposals, q.closed
	if q.holding = !closed && len(q.waiting) > 0 && q.draining(); q.holding {
		q.mu.Unlock()
		return
	}
	q.proposals = nil
	q.mu.Unlock()
	next, end := q.store.last()+1, q.store.log.End()
	for _, p := range proposals {
		var err error
		switch {
		case closed || q.failed || !q.role.leading:
			err = errNotLeader
		case p.epoch != q.role.epoch || p.base != end:
			err = fmt.Errorf("planned for offset %d in epoch %d, but the log is at offset %d in epoch %d", p.base, p.epoch, end, q.role.epoch)
		case p.change != nil:
			err = q.proposeChange(p, next)
		default:
			err = q.node.Propose(p.data)
		}
		if err != nil {
			p.done(fmt.Errorf("%w: %w", ErrNotCommitted, err))
			continue
		}
		p.index = next
		next, end = next+1, p.end
		q.waiting = append(q.waiting, p)
	}
	q.work()
}

// resumeProposals must be called when waiting has become shorter.
func (q *Quorum) resumeProposals() {
	if q.holding && len(q.waiting) == 0 {
		q.holding = false
		q.cfg.Executor.Post(q.propose)
	}
}

// Receive handles a message from another controller without blocking. answer is called on the executor
// with the resulting Raft messages for the sender. If answer is nil, they are sent with Config.Send.
func (q *Quorum) Receive(m Message, answer func(raft [][]byte)) {
	q.cfg.Executor.Post(func() {
		if answer == nil {
			q.receive(m)
			return
		}
		q.answering, q.answer = m.From, nil
		q.receive(m)
		q.answering = NoLeader
		answer(q.answer)
	})
}

func (q *Quorum) receive(m Message) {
	if q.stopped() || m.From == q.cfg.Self.ID {
		return
	}
	if len(m.Raft) > 0 && q.alwaysAlone() {
		return // from another cluster with the same id; the logs must not mix
	}
	q.noteClaim(m)
	if m.Ask {
		q.handleJoin(m)
	}
	if len(m.Members) > 0 {
		q.adoptMembers(m)
	}
	if !q.isMember() {
		return // Raft cannot run without the voter list
	}
	if !q.state.Remembers && m.Empty && q.agrees(m) {
		q.recordEmptyVoter(m.From)
	}
	if len(m.Raft) > 0 && position(q.state.Members, m.From) >= 0 {
		if p := q.heardFrom(m.From); m.Holds {
			p.holds = p.heard
		}
	}
	for _, b := range m.Raft {
		b, whole := q.arriving.add(b)
		if !whole {
			q.resetTimeoutIfLeader(m.From)
			continue
		}
		var r pb.Message
		if err := proto.Unmarshal(b, &r); err != nil {
			q.cfg.Logger.Warn("cannot decode a Raft message", "from", m.From, "err", err)
			return
		}
		if r.GetFrom() != raftID(m.From) {
			q.cfg.Logger.Warn("a different controller responded at the address of a quorum member", "node", m.From, "answered", nodeID(r.GetFrom()))
			return
		}
		q.step(&r)
		if t := r.GetType(); q.role.leader == q.cfg.Self.ID && (t == pb.MsgAppResp || t == pb.MsgHeartbeatResp) {
			q.answered(m.From)
			q.confirmedBy(m.From, r.GetTerm(), m.Asked)
		}
	}
}

// step passes one message to Raft. It drops vote requests that must not be granted, votes for a retired voter,
// and damaged snapshots.
func (q *Quorum) step(m *pb.Message) {
	switch m.GetType() {
	case pb.MsgPreVote, pb.MsgVote:
		if m.GetType() == pb.MsgVote && q.abstains() {
			q.prolongAbstention() // the candidate has won a pre-vote, so there is a majority without this voter
		}
		if q.heardFromLeader() && string(m.GetContext()) != "CampaignTransfer" || !q.mayVote(m.GetTerm()) {
			return
		}
	case pb.MsgPreVoteResp, pb.MsgVoteResp, pb.MsgTimeoutNow: // without these, no candidate gets past its pre-vote
		if q.retired && m.GetFrom() != raftID(q.cfg.Self.ID) {
			return
		}
	case pb.MsgApp, pb.MsgHeartbeat, pb.MsgSnap:
		if m.GetTerm() >= q.state.Term {
			q.timing.heard, q.timing.leader = q.cfg.Clock.Now(), nodeID(m.GetFrom())
			q.timing.term = m.GetTerm()
		}
	}
	if m.GetType() == pb.MsgSnap && !q.intact(m) {
		return
	}
	if m.GetType() == pb.MsgApp && q.hasEntry(m.GetIndex(), m.GetLogTerm()) {
		q.matchedIn = max(q.matchedIn, m.GetTerm())
	}
	if m.GetType() == pb.MsgApp {
		q.withholdEntries(m)
	}
	if m.GetType() == pb.MsgHeartbeat && !q.mayCommit(m.GetCommit(), m.GetTerm()) {
		// The leader refers to entries that this log has lost. The entries here may differ from the leader's.
		q.forgot(m.GetTerm())
		m.Commit = new(q.applied)
	}
	// An unexpected message, for example from a removed node, is harmless.
	if err := q.node.Step(m); err != nil {
		q.cfg.Logger.Debug("ignoring a Raft message", "from", nodeID(m.GetFrom()), "type", m.GetType().String(), "err", err)
	}
	q.work()
	if t := m.GetType(); (t == pb.MsgApp || t == pb.MsgHeartbeat || t == pb.MsgSnap) && m.GetTerm() == q.state.Term {
		q.resetTimeoutIfLeader(nodeID(m.GetFrom()))
	}
	if m.GetType() == pb.MsgVote && m.GetTerm() == q.state.Term && m.GetFrom() == q.state.Vote {
		q.awaitCandidate()
	}
	q.caughtUp(m)
	q.checkCurrent(m)
}

// checkCurrent calls Config.Current once a message from the leader proves that this controller has all
// committed entries.
func (q *Quorum) checkCurrent(m *pb.Message) {
	if c := m.GetCommit(); q.current || q.failed || c == 0 || q.applied < c || !q.state.Remembers || m.GetTerm() != q.state.Term {
		return
	}
	if m.GetType() == pb.MsgHeartbeat {
		// A heartbeat's commit index is capped at what this controller has acknowledged. A join
		// message makes the leader send an append, which carries the real commit index.
		q.join()
		return
	}
	if q.appliedInTerm() {
		q.nowCurrent()
	}
}

// appliedInTerm reports whether an entry of the current term is applied, and thus all entries
// committed by earlier leaders.
func (q *Quorum) appliedInTerm() bool { return q.hasEntry(q.applied, q.state.Term) }

// hasEntry reports whether the log has an entry with this index and term.
func (q *Quorum) hasEntry(index, term uint64) bool {
	stored, err := q.store.Term(index)
	return err == nil && stored == term
}

func (q *Quorum) nowCurrent() {
	if !q.current {
		q.current = true
		q.publishStatus() // publish the status first, because the callback reads the leader from it
		q.cfg.Current()
	}
}

// work processes Raft's Ready output: it persists state, sends messages and applies committed entries.
func (q *Quorum) work() {
	for !q.failed && q.node.HasReady() {
		rd := q.node.Ready()
		if err := q.store.unreadable; err != nil {
			q.fail(err)
			return
		}
		leads := q.node.BasicStatus().RaftState == raft.StateLeader
		if leads { // send first, so that the leader and its followers write in parallel
			q.send(rd.Messages)
		}
		if err := q.persist(&rd); err != nil {
			q.fail(err)
			return
		}
		if !leads {
			q.send(rd.Messages)
		}
		for _, e := range rd.CommittedEntries {
			if err := q.apply(e); err != nil {
				q.fail(err)
				return
			}
		}
		q.node.Advance(rd)
	}
	if !q.failed {
		q.changeRole()
		q.considerSnapshot()
	}
	q.publishStatus()
}

// persist durably writes the term, vote, snapshot and entries of rd.
func (q *Quorum) persist(rd *raft.Ready) error {
	if err := q.leaveKafka(rd); err != nil {
		return err
	}
	if h := rd.HardState; h != nil && (h.GetTerm() != q.state.Term || h.GetVote() != q.state.Vote) {
		term, vote := q.state.Term, q.state.Vote
		q.state.Term, q.state.Vote = h.GetTerm(), h.GetVote()
		if err := q.writeState(); err != nil {
			// After a disk-full error, Raft restarts from q.state. It would grant a vote that it finds there
			// without writing the vote to disk.
			q.state.Term, q.state.Vote = term, vote
			return err
		}
	}
	if rd.Snapshot != nil && !raft.IsEmptySnap(rd.Snapshot) {
		if err := q.install(rd.Snapshot); err != nil {
			return err
		}
	}
	if len(rd.Entries) == 0 {
		return nil
	}
	if err := q.clearReplaced(); err != nil {
		return err
	}
	return q.store.append(rd.Entries)
}

// writeState writes the state file. It does nothing if this node is the only quorum member: no other
// node relies on its vote, and the term can be read from its log.
func (q *Quorum) writeState() error {
	if q.isOnlyMember() {
		return nil
	}
	return q.state.write(q.cfg.FS, q.cfg.StatePath)
}

func (q *Quorum) send(messages []*pb.Message) {
	for len(messages) > 0 {
		to := messages[0].GetTo()
		m := Message{From: q.cfg.Self.ID, Empty: q.empty()}
		rest := messages[:0]
		for _, r := range messages {
			if r.GetTo() != to {
				rest = append(rest, r)
				continue
			}
			if p := q.progress[nodeID(to)]; p != nil && r.GetType() == pb.MsgSnap {
				p.snapshot = q.cfg.Clock.Now()
			}
			b, err := proto.Marshal(r)
			if err != nil {
				panic(fmt.Sprintf("quorum: %v", err)) // messages built by Raft always encode
			}
			m.Raft = append(m.Raft, b)
		}
		if nodeID(to) == q.answering && !m.Empty && wireBytes(q.answer)+wireBytes(m.Raft) <= q.payloadLimit(nodeID(to)) {
			q.answer = append(q.answer, m.Raft...)
		} else {
			q.transmit(q.member(nodeID(to)), m)
		}
		messages = rest
	}
}

// apply passes one committed entry to Config.Committed and completes its proposal.
func (q *Quorum) apply(e *pb.Entry) error {
	index := e.GetIndex()
	if e.GetType() != pb.EntryNormal {
		if err := q.changeMembers(e); err != nil {
			return err
		}
	}
	err := q.store.batches(index, index, func(c metadata.Committed) {
		q.recordMultiNode(c)
		q.noteUnregistered(c)
		q.cfg.Committed(c)
	})
	if err != nil {
		return err
	}
	q.applied = index
	if len(q.waiting) > 0 && q.waiting[0].index == index {
		p := q.waiting[0]
		q.waiting = q.waiting[1:]
		q.resumeProposals()
		p.done(nil)
	}
	return nil
}

// changeRole reports leader and epoch changes to Config.Leading and Config.Following.
func (q *Quorum) changeRole() {
	s := q.node.BasicStatus()
	leader, epoch := NoLeader, int32(s.HardState.GetTerm())
	if s.Lead != raft.None {
		leader = nodeID(s.Lead)
	}
	if epoch != q.role.epoch {
		q.timing.gone = time.Time{}
	}
	if leader != q.role.leader || epoch != q.role.epoch {
		q.abandon(ErrNotCommitted)
		q.role = role{leader: leader, epoch: epoch}
		if leader == q.cfg.Self.ID {
			q.role.first = q.store.last() // the entry that begins the epoch
			q.changing = 0
			for _, p := range q.progress {
				p.caughtUp, p.last = time.Time{}, 0
			}
			q.startHeartbeats()
		} else {
			q.cfg.Following(leader, epoch)
			if leader != NoLeader {
				q.handedOver()
			}
		}
	}
	if leader == q.cfg.Self.ID && !q.role.leading && q.applied >= q.role.first {
		q.role.leading = true
		q.cfg.Leading(epoch)
		q.timing.leader = NoLeader // from now on there is no other leader to report
		q.nowCurrent()
	}
}

// abandon fails all waiting proposals, because this voter will not learn their outcome.
func (q *Quorum) abandon(err error) {
	waiting := q.waiting
	q.waiting = nil
	q.resumeProposals()
	for _, p := range waiting {
		p.done(err)
	}
}

// fail stops this controller after a write error. A full disk is not fatal: nothing was written and
// space may become free, so the controller steps down and retries.
func (q *Quorum) fail(err error) {
	if q.failed {
		return
	}
	full := errors.Is(err, engine.ErrDiskFull) || errors.Is(err, syscall.ENOSPC)
	q.failed = !full
	q.role = role{leader: NoLeader, epoch: q.role.epoch}
	q.cfg.Following(NoLeader, q.role.epoch)
	q.abandon(fmt.Errorf("%w: %w", ErrNotCommitted, err))
	if !full {
		q.cfg.Failed(err)
		return
	}
	// Restart Raft from the state on disk, as after a crash.
	if err := q.newNode(q.applied); err != nil {
		q.fail(err)
		return
	}
	q.cfg.Logger.Error("the metadata disk is full: this controller cannot lead until space is freed", "err", err)
	q.after(fullDiskBackoff)
}

// fullDiskBackoff is the time between two attempts to write to a full disk.
const fullDiskBackoff = 200 * time.Millisecond

// stopped reports whether Raft does not run: not any more, or not yet, on a standby.
func (q *Quorum) stopped() bool { return q.isClosed() || q.failed || q.node == nil }

func (q *Quorum) isClosed() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.closed
}

// Close stops the quorum and fails pending proposals. done is called on the executor when the log is
// no longer in use.
func (q *Quorum) Close(done func()) {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	q.cfg.Executor.Post(func() {
		if q.node != nil {
			q.propose()
		}
		q.abandon(ErrNotCommitted)
		q.timer.Stop()
		q.handedOver()
		q.cfg.Background.Post(func() { q.cfg.Executor.Post(done) }) // waits for a snapshot that is being written
	})
}

// timing is the state of the heartbeat and election timer.
type timing struct {
	heard  time.Time // time of the last message from a leader
	leader int32     // the sender of that message
	term   uint64    // the last term that had a leader, or the term at startup
	gone   time.Time // when a connection to this epoch's leader closed
	// waited is the sum of the heartbeat intervals since the last quorum check. It counts scheduled
	// time, not elapsed time, so that a leader that was paused does not treat its followers as
	// unreachable.
	waited time.Duration
}
