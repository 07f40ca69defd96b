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
	"kserver/protocol/recordbatch"
)

// ErrNotCommitted says that records are not known to be committed: this voter does not lead, lost
// the lead, or cannot write. They may still be committed later.
var ErrNotCommitted = errors.New("quorum: metadata not committed")

var errNotLeader = errors.New("this voter does not lead")

// Message is what controllers send each other.
type Message struct {
	From int32
	// Empty says that the sender has no metadata at all; Ask wants to know the same of the receiver.
	Empty, Ask bool
	// Holds says that the sender has metadata. Messages that say neither this nor Empty say nothing of it.
	Holds bool
	// Forgot says that the sender's log may lack entries that it has confirmed.
	Forgot bool
	// Sender is the sender as the others should know it, and whether it should vote, in messages that ask.
	Sender Member
	// Members is what the sender answers about the controllers: the list after the change in entry Index,
	// which is 0 when the sender does not lead.
	Members []Member
	Index   uint64
	// Claim is the sender's offer to form a cluster, in messages that ask and in their answers.
	Claim Claim
	// Raft are encoded messages of the raft library, or fragments of one.
	Raft [][]byte
}

// Quorum is one controller: a voter, or one that follows without a vote.
type Quorum struct {
	cfg       Config
	status    atomic.Pointer[Status]
	impostors impostors
	limits    sync.Map // by node id, the bytes that SetLimit was told

	mu        sync.Mutex
	proposals []*proposal // that raft has not got yet; guarded by mu
	closed    bool        // guarded by mu

	// What follows belongs to the executor.
	store   *storage
	state   state
	node    *raft.RawNode
	failed  bool
	applied uint64      // the last entry that went to Committed
	waiting []*proposal // that raft has, by index
	// voters and followers are the others with and without a vote, sorted; votes says that this one has one.
	voters, followers []int32
	votes             bool
	role              role
	timing            timing
	joining           joining
	founding          founding
	// matchedIn is the latest term whose leader has sent an append that fitted this log; see mayCommit.
	matchedIn     uint64
	abstainsUntil time.Time // zero unless the log was cut
	current       bool      // Current was called
	handed        func()    // HandOver's done, while it waits
	// changing is the entry of the last change of the controllers that this leader proposed, and suggested
	// the time when it had one made by itself.
	changing  uint64
	suggested time.Time
	progress  map[int32]*progress // of the others
	saved     saved
	arriving  assembly
	// hasStateFile says that the state was found at the start, or written by noteCompany.
	hasStateFile bool
	// answering is the controller whose messages are at hand, if it waits for an answer, else NoLeader. answer is what
	// there is for it.
	answering int32
	answer    [][]byte
}

// proposal is a batch on its way to a majority.
type proposal struct {
	epoch     int32 // in which it was planned
	base, end int64 // the offset of its first record, and that after its last
	data      []byte
	change    *Change // instead of data
	refused   error   // why change was not made
	index     uint64
	done      func(error)
}

// role is what Leading and Following were told last.
type role struct {
	leader  int32
	epoch   int32
	leading bool // Leading was called
	first   uint64
}

// Open reads the log and the vote. Nothing is sent and nobody is told before Start.
func Open(cfg Config) (*Quorum, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	q := &Quorum{cfg: cfg, role: role{leader: NoLeader}, answering: NoLeader, progress: map[int32]*progress{}}
	if err := q.openLog(); err != nil {
		return nil, err
	}
	if err := q.newNode(max(q.state.Applied, q.store.base)); err != nil {
		return nil, err
	}
	if cfg.TailCut && !q.alone() && !planted.Is(planted.CutLogVotes) {
		q.abstain()
	}
	q.publishStatus()
	return q, nil
}

// newNode gives this voter a raft node that knows what is on disk. The entries up to applied went to Committed.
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

// raftID is a node's id in the raft library, where 0 stands for none.
func raftID(node int32) uint64 { return uint64(node) + 1 }

func nodeID(raft uint64) int32 { return int32(raft) - 1 }

// openLog finds the newest snapshot and reads the log behind it.
func (q *Quorum) openLog() error {
	s, found, err := readState(q.cfg.FS, q.cfg.StatePath)
	if err != nil {
		return err
	}
	if q.saved.newest, err = q.openSnapshots(s.Replaced); err != nil {
		return err
	}
	if q.store, err = openStorage(q.cfg.Log, q.saved.newest); err != nil {
		return err
	}
	q.store.snapshot = q.snapshotForOther
	return q.takeState(s, found)
}

// takeState begins with the state that was found, or that of a voter that has no file of it.
func (q *Quorum) takeState(s state, found bool) error {
	last := q.store.last()
	if !found {
		others, err := q.hadCompany()
		if err != nil {
			return err
		}
		s.Members = []Member{q.cfg.Self}
		s.Members[0].Votes = true
		if last == 0 || others {
			s.Members = q.cfg.Voters
		}
		if last == 0 && (q.isFounder() || len(q.cfg.Voters) == 1 && len(q.cfg.Addresses) > 0) { // it may have lost its disk
			s.Members, q.founding.notBefore = nil, q.cfg.Clock.Now().Add(askTimeouts*q.cfg.LeaderTimeout)
		}
		s.Remembers = len(s.Members) == 1 && s.Members[0].ID == q.cfg.Self.ID
		q.founding.formed = s.Remembers && last == 0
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
		s.Term = max(s.Term, epoch)
		if !s.Remembers {
			q.joining.forgot = s.Term
		}
	}
	if s.Applied > last {
		return fmt.Errorf("%w: the log has %d entries, %d were committed", ErrState, last, s.Applied)
	}
	if n := q.saved.newest; n != nil && found && len(n.Members) > 0 && n.Index > max(s.Applied, s.Since) {
		s.Members, s.Since = n.Members, n.Index
	}
	if s.Replaced { // or the next start would empty the log again
		s.Replaced = false
		if err := s.write(q.cfg.FS, q.cfg.StatePath); err != nil {
			return err
		}
	}
	s.Remembers = s.Remembers || planted.Is(planted.EmptyDiskVotes)
	q.state, q.hasStateFile = s, found
	q.setMembers(s.Members)
	return nil
}

// Start begins to take part: a voter alone leads, and Leading was called, when the executor has run
// what Start posts.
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
		if q.alone() {
			q.campaign()
			return
		}
		q.startTiming()
		if !q.state.Remembers {
			q.join()
		}
	})
}

// Propose commits a batch and calls done, once, on the executor: with nil, or with ErrNotCommitted,
// wrapped. It does not wait. The header of the batch says on which state it was planned: the batch is
// rejected unless this voter leads in its epoch and the log ends at its base offset.
func (q *Quorum) Propose(b recordbatch.Batch, done func(error)) {
	q.enqueue(&proposal{epoch: b.PartitionLeaderEpoch(), base: b.BaseOffset(), end: b.NextOffset(), data: b, done: done})
}

func (q *Quorum) enqueue(p *proposal) {
	q.mu.Lock()
	q.proposals = append(q.proposals, p)
	first := len(q.proposals) == 1
	q.mu.Unlock()
	if first { // the others go with it: they share a wait for the disk
		q.cfg.Executor.Post(q.propose)
	}
}

func (q *Quorum) propose() {
	q.mu.Lock()
	proposals, closed := q.proposals, q.closed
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

// Receive takes what another voter sent. It does not wait. answer gets the raft messages that this voter has for the
// other one then, on the executor; with nil they go to Config.Send like all others.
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
		return // from another cluster with the same id, whose log must not mix with this one
	}
	q.noteClaim(m)
	if m.Ask {
		q.asked(m)
	}
	if len(m.Members) > 0 {
		q.learn(m)
	}
	if !q.takesPart() {
		return // raft needs to know who votes
	}
	if !q.state.Remembers && m.Empty && q.agrees(m) {
		q.met(m.From)
	}
	if len(m.Raft) > 0 && position(q.state.Members, m.From) >= 0 {
		if p := q.heardFrom(m.From); m.Holds {
			p.holds = p.heard
		}
	}
	for _, b := range m.Raft {
		b, whole := q.arriving.add(b)
		if !whole {
			q.stillHeard(m.From)
			continue
		}
		var r pb.Message
		if err := proto.Unmarshal(b, &r); err != nil {
			q.cfg.Logger.Warn("message between controllers cannot be read", "from", m.From, "err", err)
			return
		}
		if r.GetFrom() != raftID(m.From) {
			q.cfg.Logger.Warn("another controller answers at the address of a controller", "node", m.From, "answered", nodeID(r.GetFrom()))
			return
		}
		q.step(&r)
		if t := r.GetType(); q.role.leader == q.cfg.Self.ID && (t == pb.MsgAppResp || t == pb.MsgHeartbeatResp) {
			q.answered(m.From)
		}
	}
}

// step gives raft one message, unless it asks for a vote that must not be given or carries a damaged snapshot.
func (q *Quorum) step(m *pb.Message) {
	switch m.GetType() {
	case pb.MsgPreVote, pb.MsgVote:
		if m.GetType() == pb.MsgVote && q.abstains() {
			q.prolongAbstention() // the candidate has won a pre-vote, so a majority can do without this voter
		}
		if q.heardFromLeader() && string(m.GetContext()) != "CampaignTransfer" || !q.mayVote(m.GetTerm()) {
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
	if m.GetType() == pb.MsgHeartbeat && !q.mayCommit(m.GetCommit(), m.GetTerm()) {
		// The leader speaks of entries that were here. Those that are here instead may differ from its own.
		q.forgot(m.GetTerm())
		m.Commit = new(q.applied)
	}
	// A message that does not fit (of a node that was removed, say) is none of raft's errors that matter.
	if err := q.node.Step(m); err != nil {
		q.cfg.Logger.Debug("message between controllers ignored", "from", nodeID(m.GetFrom()), "type", m.GetType().String(), "err", err)
	}
	q.work()
	if t := m.GetType(); (t == pb.MsgApp || t == pb.MsgHeartbeat || t == pb.MsgSnap) && m.GetTerm() == q.state.Term {
		q.stillHeard(nodeID(m.GetFrom()))
	}
	if m.GetType() == pb.MsgVote && m.GetTerm() == q.state.Term && m.GetFrom() == q.state.Vote {
		q.awaitCandidate()
	}
	q.caughtUp(m)
	q.checkCurrent(m)
}

// checkCurrent calls Current once a message of the leader proves that this controller has all that is committed.
func (q *Quorum) checkCurrent(m *pb.Message) {
	if c := m.GetCommit(); q.current || q.failed || c == 0 || q.applied < c || !q.state.Remembers || m.GetTerm() != q.state.Term {
		return
	}
	if m.GetType() == pb.MsgHeartbeat {
		// Its commit index is capped at what this controller has confirmed. Asking makes the leader
		// send an append, which has the real one.
		q.join()
		return
	}
	if q.appliedInTerm() {
		q.nowCurrent()
	}
}

// appliedInTerm reports whether an entry of the present term is applied, and so all that earlier leaders have committed.
func (q *Quorum) appliedInTerm() bool { return q.hasEntry(q.applied, q.state.Term) }

// hasEntry reports whether the entry at an index of the log is of a term.
func (q *Quorum) hasEntry(index, term uint64) bool {
	stored, err := q.store.Term(index)
	return err == nil && stored == term
}

func (q *Quorum) nowCurrent() {
	if !q.current {
		q.current = true
		q.publishStatus() // who is told asks the leader at once
		q.cfg.Current()
	}
}

// work does all that raft asks for: write, send, apply.
func (q *Quorum) work() {
	for !q.failed && q.node.HasReady() {
		rd := q.node.Ready()
		leads := q.node.BasicStatus().RaftState == raft.StateLeader
		if leads { // its disk and those of the others work at the same time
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

// persist makes durable what raft must not forget.
func (q *Quorum) persist(rd *raft.Ready) error {
	if h := rd.HardState; h != nil && (h.GetTerm() != q.state.Term || h.GetVote() != q.state.Vote) {
		term, vote := q.state.Term, q.state.Vote
		q.state.Term, q.state.Vote = h.GetTerm(), h.GetVote()
		if err := q.writeState(); err != nil {
			// After a full disk raft restarts from q.state, and would grant a vote it finds there without a write.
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

// writeState writes the vote. A voter without other controllers has nobody to deceive: its log says which
// term comes next.
func (q *Quorum) writeState() error {
	if q.solitary() {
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
				panic(fmt.Sprintf("quorum: %v", err)) // a message that raft made
			}
			m.Raft = append(m.Raft, b)
		}
		if nodeID(to) == q.answering && !m.Empty && wireBytes(q.answer)+wireBytes(m.Raft) <= q.room(nodeID(to)) {
			q.answer = append(q.answer, m.Raft...)
		} else {
			q.transmit(q.member(nodeID(to)), m)
		}
		messages = rest
	}
}

// apply hands on one committed entry and answers who proposed it.
func (q *Quorum) apply(e *pb.Entry) error {
	index := e.GetIndex()
	if e.GetType() != pb.EntryNormal {
		if err := q.changeMembers(e); err != nil {
			return err
		}
	}
	err := q.store.batches(index, index, func(c metadata.Committed) {
		q.noteCompany(c)
		q.cfg.Committed(c)
	})
	if err != nil {
		return err
	}
	q.applied = index
	if len(q.waiting) > 0 && q.waiting[0].index == index {
		p := q.waiting[0]
		q.waiting = q.waiting[1:]
		p.done(nil)
	}
	return nil
}

// changeRole tells Leading and Following what has changed.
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
			q.beat()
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
		q.timing.leader = NoLeader // nobody is heard from while this voter leads
		q.nowCurrent()
	}
}

// abandon answers the proposals whose fate this voter will not learn.
func (q *Quorum) abandon(err error) {
	waiting := q.waiting
	q.waiting = nil
	for _, p := range waiting {
		p.done(err)
	}
}

// fail ends the part of a voter that cannot write. A full disk is another matter: nothing was written,
// and there may be room later.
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
	// As after a crash, raft begins with what is on disk.
	if err := q.newNode(q.applied); err != nil {
		q.fail(err)
		return
	}
	q.cfg.Logger.Error("no room for metadata: this controller does not lead until there is", "err", err)
	q.after(fullDiskPause)
}

// fullDiskPause is the time between two attempts to write to a full disk.
const fullDiskPause = 200 * time.Millisecond

func (q *Quorum) stopped() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.closed || q.failed
}

// Close ends this voter's part. Proposals under way are answered. done is called on the executor when the
// quorum touches the log no more.
func (q *Quorum) Close(done func()) {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	q.cfg.Executor.Post(func() {
		q.propose()
		q.abandon(ErrNotCommitted)
		q.stopTiming()
		q.handedOver()
		q.cfg.Background.Post(func() { q.cfg.Executor.Post(done) }) // behind a snapshot that is being written
	})
}

// timing is when to beat and when to ask for votes.
type timing struct {
	heard  time.Time // a sign of the leader
	leader int32     // who gave it
	term   uint64    // the last one that had a leader, or that of the start
	gone   time.Time // a connection with the leader of this epoch was closed
	stop   func()    // the one timer
	// waited is the time between beats since the last look at who answers, as it was planned: a leader that has stood
	// still does not blame the others.
	waited time.Duration
}
