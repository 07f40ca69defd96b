package quorum_test

import (
	"bytes"
	"cmp"
	"container/heap"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"kserver/cluster/control/quorum"
	"kserver/cluster/control/quorum/quorumtest"
	"kserver/cluster/control/snapshots"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/testkit/sweep"
	"kserver/protocol/recordbatch"
)

// world simulates a quorum in one goroutine, with virtual time, a network that drops and delays
// messages, and disks that survive a crash. The same seed gives the same history.
type world struct {
	t      *testing.T
	rnd    *rand.Rand
	now    time.Time
	events events
	order  int
	nodes  []*testNode
	cut    map[[2]int32]bool // one way
	loss   float64
	delay  time.Duration // of every message, in addition to a random delay
	// drops, unless nil, chooses messages that are lost.
	drops func(quorum.Message) bool
	// maxMessage, unless 0, is the size above which a message is dropped. Messages then arrive in order.
	maxMessage int
	timeout    time.Duration // LeaderTimeout of nodes that start, 0 for the default

	leaders   map[int32]int32  // by epoch
	committed map[int64][]byte // what any voter reported as committed, by offset
	values    map[int64]string // the metadata after a batch, by the next offset
	restored  int              // snapshots read
}

type event struct {
	at    time.Time
	order int
	run   func()
}

type events []*event

func (e events) Len() int { return len(e) }
func (e events) Less(i, j int) bool {
	if !e[i].at.Equal(e[j].at) {
		return e[i].at.Before(e[j].at)
	}
	return e[i].order < e[j].order
}
func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)   { *e = append(*e, x.(*event)) }
func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

func (w *world) after(d time.Duration, f func()) *event {
	w.order++
	e := &event{w.now.Add(d), w.order, f}
	heap.Push(&w.events, e)
	return e
}

// run advances the clock by d, or until the condition is true.
func (w *world) run(d time.Duration, until func() bool) bool {
	end := w.now.Add(d)
	for len(w.events) > 0 && !w.events[0].at.After(end) {
		e := heap.Pop(&w.events).(*event)
		w.now = e.at
		if e.run != nil {
			e.run()
		}
		if until != nil && until() {
			return true
		}
	}
	w.now = end
	return until == nil
}

// testNode is a voter, its disk, and what its callbacks have received.
type testNode struct {
	corrupt    bool  // its log cannot be read
	failure    error // why it has stopped, if corrupt is set
	w          *world
	id         int32
	voters     []quorum.Member
	servers    []int32 // the nodes that are its bootstrap servers, if not the first two
	autoJoin   bool
	dedicated  bool
	partitions bool // it has partitions at its start
	tailCut    bool // its log was truncated at startup
	fs         vfs.FS
	log        *quorumtest.Log
	// directory changes with the disk.
	directory metadata.UUID
	q         *quorum.Quorum
	life      int // incarnation number: events of an earlier incarnation are dropped
	up        bool
	leading   int32 // epoch, 0 when it does not lead
	next      int64 // offset of its next proposal
	applied   int   // batches
	// image is the result of applying the committed batches.
	image     *metadata.MetadataImage
	snapshots int64 // bytes between snapshots; 0 means the default
	current   bool
	// maxMessage, unless 0, replaces that of the world for this node.
	maxMessage int
	// appendTime is how long a write to the log takes. The node does nothing else until busyUntil.
	appendTime time.Duration
	busyUntil  time.Time
	// beforeReset, unless nil, is called before the log is emptied.
	beforeReset func()
	// kafka, unless nil, is the state of a Kafka voter that has not been locked out. The node then starts as a standby.
	kafka *kafkaVoter
	last  struct { // the result of LastLeader
		id    int32
		heard time.Time
	}
}

func (n *testNode) Now() time.Time { return n.w.now.Add(n.busy()) }

func (n *testNode) busy() time.Duration { return max(0, n.busyUntil.Sub(n.w.now)) }

// slowLog is a node's log with its appendTime.
type slowLog struct {
	*quorumtest.Log
	n *testNode
}

func (l slowLog) Read(offset int64, maxBytes int) ([]byte, error) {
	if l.n.corrupt {
		return nil, engine.ErrCorrupt
	}
	return l.Log.Read(offset, maxBytes)
}

func (l slowLog) Append(batches []byte) error {
	l.n.busyUntil = l.n.Now().Add(l.n.appendTime)
	return l.Log.Append(batches)
}

func (l slowLog) TruncateFullyAndStartAt(offset int64) error {
	if l.n.beforeReset != nil {
		l.n.beforeReset()
	}
	return l.Log.TruncateFullyAndStartAt(offset)
}

func (n *testNode) AfterFunc(d time.Duration, f func()) func() {
	life := n.life
	var e *event
	var run func()
	run = func() {
		if n.busy() > 0 {
			e = n.w.after(n.busy(), run)
		} else if n.life == life {
			f()
		}
	}
	e = n.w.after(n.busy()+d, run)
	return func() { e.run = nil }
}

func (n *testNode) Post(f func()) { n.AfterFunc(0, f) }

func (n *testNode) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(n.w.rnd.Uint32())
	}
	return len(p), nil
}

func newWorld(t *testing.T, seed uint64, size int) *world {
	w := &world{
		t: t, rnd: rand.New(rand.NewPCG(seed, 11)), now: time.Unix(1_700_000_000, 0),
		cut: map[[2]int32]bool{}, leaders: map[int32]int32{}, committed: map[int64][]byte{}, values: map[int64]string{},
	}
	var voters []quorum.Member
	for id := range int32(size) {
		voters = append(voters, quorum.Member{ID: id})
	}
	for range voters {
		w.add(voters)
	}
	return w
}

// formed returns a world whose nodes all run and agree on a leader.
func formed(t *testing.T, seed uint64, size int) *world {
	t.Helper()
	w := newWorld(t, seed, size)
	for _, n := range w.nodes {
		n.start()
	}
	if !w.run(5*time.Second, w.settled) {
		t.Fatal("no cluster")
	}
	return w
}

// heal ends all faults: messages arrive, and every node runs.
func (w *world) heal() {
	clear(w.cut)
	w.loss = 0
	for _, n := range w.nodes {
		if !n.up {
			n.start()
		}
	}
}

// add creates the next node.
func (w *world) add(voters []quorum.Member) *testNode {
	n := &testNode{w: w, id: int32(len(w.nodes)), voters: voters}
	n.newDisk()
	w.nodes = append(w.nodes, n)
	return n
}

func (n *testNode) newDisk() {
	n.fs, n.log, n.kafka = vfs.NewMem(), &quorumtest.Log{}, nil
	n.directory[0]++
}

func (n *testNode) start() {
	n.w.t.Helper()
	if n.kafka != nil {
		n.takeOver()
		return
	}
	if err := n.open(); err != nil {
		n.w.t.Fatal(err)
	}
	n.q.Start()
}

func (n *testNode) open() (err error) {
	n.q, err = quorum.Open(n.boot())
	return err
}

// boot begins a new incarnation of the node, and returns its configuration.
func (n *testNode) boot() quorum.Config {
	n.life++
	n.up, n.applied, n.leading, n.current = true, 0, 0, false
	n.image = metadata.NewImage("")
	if err := n.fs.MkdirAll("/d"); err != nil {
		n.w.t.Fatal(err)
	}
	return quorum.Config{
		Self: quorum.Member{ID: n.id, Directory: n.directory, Host: fmt.Sprint("c", n.id), Port: 9093}, Voters: n.voters, Addresses: n.addresses(), Founder: n.founder(),
		Log: slowLog{n.log, n}, FS: n.fs, StatePath: "/d/quorum", Dir: "/d", Clock: n, Executor: n, Background: n, Random: n,
		Image: func() *metadata.MetadataImage { return n.image }, Restored: n.restored,
		Snapshots:  snapshots.Policy{Bytes: n.snapshots, RetentionBytes: 2 * n.snapshots},
		Partitions: n.partitions, TailCut: n.tailCut, AutoJoin: n.autoJoin, LeaderTimeout: n.w.timeout, Changed: func() {},
		MaxMessageBytes: cmp.Or(n.maxMessage, n.w.maxMessage), Dedicated: n.dedicated,
		Send: n.send, Committed: n.committed, Logger: slog.New(slog.DiscardHandler),
		Suggest: func(c quorum.Change) { n.proposeChange(c, func(error, error) {}) },
		Leading: func(epoch int32) {
			if other, ok := n.w.leaders[epoch]; ok && other != n.id {
				n.w.t.Fatalf("nodes %d and %d lead in epoch %d", other, n.id, epoch)
			}
			n.w.leaders[epoch], n.leading, n.next = n.id, epoch, n.log.End()
			n.last.id, n.last.heard = n.q.LastLeader()
		},
		Following: func(int32, int32) { n.leading = 0 },
		Current:   func() { n.current = true },
		Failed: func(err error) {
			if n.failure = err; !n.corrupt {
				n.w.t.Fatalf("node %d: %v", n.id, err)
			}
		},
	}
}

// batch encodes records for an offset and an epoch.
func (w *world) batch(records []metadata.Record, offset int64, epoch int32) recordbatch.Batch {
	b, err := metadata.EncodeBatches(records, offset, epoch, w.now.UnixMilli())
	if err != nil {
		w.t.Fatal(err)
	}
	return b
}

// propose proposes records after those proposed before, as a controller does.
func (n *testNode) propose(records []metadata.Record, done func(last int64, err error)) {
	b := n.w.batch(records, n.next, n.leading)
	n.next = b.NextOffset()
	n.q.Propose(b, func(err error) {
		n.resignAfter(err, b.PartitionLeaderEpoch())
		done(b.LastOffset(), err)
	})
}

// proposeChange is like propose, for a change of the voters.
func (n *testNode) proposeChange(c quorum.Change, done func(refused, err error)) {
	epoch := n.leading
	n.next++
	n.q.Change(c, epoch, n.next-1, func(refused, err error) {
		n.resignAfter(err, epoch)
		done(refused, err)
	})
}

func (n *testNode) resignAfter(err error, epoch int32) {
	if err != nil {
		n.q.Resign(epoch)
	}
}

func (n *testNode) kill() {
	n.life++
	n.up, n.leading = false, 0
	for _, other := range n.w.nodes {
		if other.up && !n.w.cut[[2]int32{n.id, other.id}] {
			other.q.Disconnected(n.id)
		}
	}
}

// addresses returns the addresses of the first nodes, for a node that has no list of voters.
func (n *testNode) addresses() (out []quorum.Member) {
	servers := n.servers
	if servers == nil && n.voters == nil {
		servers = []int32{0, 1}
	}
	for _, id := range servers {
		if id != n.id {
			out = append(out, quorum.Member{ID: -1 - id, Host: fmt.Sprint("c", id), Port: 9093})
		}
	}
	return out
}

// founder is the node's own entry among its bootstrap servers.
func (n *testNode) founder() quorum.Member {
	if !slices.Contains(n.servers, n.id) {
		return quorum.Member{}
	}
	return quorum.Member{Host: fmt.Sprint("c", n.id), Port: 9093}
}

func (n *testNode) send(to quorum.Member, m quorum.Message) {
	if to.ID < 0 {
		to.ID = -1 - to.ID
	}
	other := n.w.nodes[to.ID]
	if n.w.cut[[2]int32{n.id, to.ID}] || n.w.rnd.Float64() < n.w.loss || n.w.drops != nil && n.w.drops(m) {
		return
	}
	life := other.life
	m.Holds = n.log.End() > 0
	delay := n.w.delay + time.Duration(200+n.w.rnd.IntN(2000))*time.Microsecond
	if n.w.maxMessage > 0 {
		if delay = time.Millisecond; len(bytes.Join(m.Raft, nil)) > cmp.Or(other.maxMessage, n.w.maxMessage) {
			return
		}
	}
	n.w.after(n.busy()+delay, func() {
		if other.up && other.life == life {
			n.q.SetLimit(other.id, other.maxMessage) // as every response does
			if n.id%2 == 0 {
				other.q.Receive(m, nil)
				return
			}
			other.q.Receive(m, func(raft [][]byte) {
				if len(raft) > 0 {
					other.send(quorum.Member{ID: n.id}, quorum.Message{From: other.id, Raft: raft})
				}
			})
		}
	})
}

// committed checks that all voters agree on what is committed.
func (n *testNode) committed(c metadata.Committed) {
	if c.BaseOffset != n.image.Version+1 {
		n.w.t.Fatalf("node %d: batch %d-%d is committed behind %d", n.id, c.BaseOffset, c.LastOffset, n.image.Version)
	}
	b, err := n.log.Read(c.BaseOffset, 0)
	if err != nil || recordbatch.Batch(b).LastOffset() != c.LastOffset {
		n.w.t.Fatalf("node %d: batch %d-%d is not in the log: %v", n.id, c.BaseOffset, c.LastOffset, err)
	}
	if other, ok := n.w.committed[c.BaseOffset]; ok && !bytes.Equal(other, b) {
		n.w.t.Fatalf("node %d: the batch at %d differs from what another voter has committed", n.id, c.BaseOffset)
	}
	n.w.committed[c.BaseOffset] = b
	d := metadata.NewDelta(n.image)
	if err := d.ApplyAll(c.Records); err != nil {
		n.w.t.Fatal(err)
	}
	n.image = d.Image()
	n.image.Version = c.LastOffset // a control batch has offsets without records
	n.w.values[c.LastOffset+1] = n.value()
	n.applied++
}

// value returns the value set by the last committed record.
func (n *testNode) value() string {
	return n.image.Configs(metadata.ConfigResource{Type: metadata.ResourceBroker})["k"]
}

// restored checks that a snapshot has what was committed before it.
func (n *testNode) restored(image *metadata.MetadataImage) {
	n.image = image
	if want, ok := n.w.values[image.Version+1]; !ok || n.value() != want {
		n.w.t.Fatalf("node %d: a snapshot up to %d has %q, not %q", n.id, image.Version, n.value(), want)
	}
	n.w.restored++
}

func (w *world) leader() *testNode {
	var found *testNode
	for _, n := range w.nodes {
		if n.up && n.leading > 0 && (found == nil || n.leading > found.leading) {
			found = n
		}
	}
	return found
}

func record(text string) []metadata.Record {
	return []metadata.Record{
		&metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceBroker}, Name: "k", Value: &text},
		metadata.NoOpRecord{},
	}
}

// TestOneVoterLeadsAtOnce: a single voter becomes leader without delay and keeps its records across restarts.
func TestOneVoterLeadsAtOnce(t *testing.T) {
	w := newWorld(t, 1, 1)
	n := w.nodes[0]
	for life := range 3 {
		n.start()
		w.run(0, nil)
		if n.leading != int32(life+1) {
			t.Fatalf("life %d: leads in epoch %d", life, n.leading)
		}
		answers := 0
		for i := range 5 {
			n.propose(record(fmt.Sprint(i)), func(last int64, err error) {
				if err != nil || last != n.log.End()-1-2*int64(4-i) {
					t.Errorf("offset %d of %d, %v", last, n.log.End(), err)
				}
				answers++
			})
		}
		w.run(0, nil)
		if answers != 5 || n.applied != 6*(life+1) {
			t.Fatalf("life %d: %d answers, %d entries committed", life, answers, n.applied)
		}
		n.kill()
	}
}

// TestVotersAgree crashes voters, erases their disks and partitions the network, and checks everything
// that is reported as committed.
func TestVotersAgree(t *testing.T) {
	t.Parallel()
	seeds := sweep.Pick[uint64](15, 60)
	elections := 0
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := newWorld(t, seed, 3+2*int(seed%2))
			for _, n := range w.nodes {
				n.start()
			}
			if !w.run(5*time.Second, func() bool { return w.leader() != nil }) {
				t.Fatal("no leader in five seconds")
			}
			acknowledged := map[string]int64{}
			for step := range 300 {
				w.loss = []float64{0, 0, 0.05, 0.3}[w.rnd.IntN(4)]
				n := w.nodes[w.rnd.IntN(len(w.nodes))]
				down := 0
				for _, n := range w.nodes {
					if !n.up {
						down++
					}
				}
				switch w.rnd.IntN(12) {
				case 0, 1:
					if n.up {
						n.kill()
					}
				case 2, 3, 4:
					if !n.up {
						n.start()
					}
				case 5:
					other := w.nodes[w.rnd.IntN(len(w.nodes))]
					w.cut[[2]int32{n.id, other.id}] = true
				case 6:
					clear(w.cut)
				case 7: // a new disk: one at a time, and the others have all committed records
					if n.up && down == 0 && w.loss == 0 && len(w.cut) == 0 && w.settled() {
						n.kill()
						n.newDisk()
						n.start()
						w.run(10*time.Second, w.settled)
					}
				}
				if l := w.leader(); l != nil {
					text := fmt.Sprint(step)
					l.propose(record(text), func(last int64, err error) {
						if err == nil {
							acknowledged[text] = last
						} else if !errors.Is(err, quorum.ErrNotCommitted) {
							t.Error(err)
						}
					})
				}
				w.run(time.Duration(w.rnd.IntN(400))*time.Millisecond, nil)
			}
			w.heal()
			if !w.run(20*time.Second, w.settled) {
				t.Fatal("the voters did not come to agree")
			}
			w.compare(acknowledged)
			elections += len(w.leaders)
		})
	}
	t.Logf("%d elections", elections)
}

// compare checks that the log contains every acknowledged record.
func (w *world) compare(acknowledged map[string]int64) {
	w.t.Helper()
	if len(acknowledged) < 30 {
		w.t.Errorf("only %d changes were acknowledged", len(acknowledged))
	}
	found := map[string]int64{}
	for _, b := range w.committed {
		c, err := metadata.DecodeBatch(b)
		if err != nil {
			w.t.Fatal(err)
		}
		if len(c.Records) == 0 {
			continue
		}
		if r, ok := c.Records[0].(*metadata.ConfigRecord); ok {
			found[*r.Value] = c.LastOffset
		}
	}
	for text, last := range acknowledged {
		if at, ok := found[text]; !ok || at != last {
			w.t.Errorf("change %s was acknowledged at %d and is at %d, %v", text, last, at, ok)
		}
	}
}

// settled reports whether there is a leader and all voters have committed the same records.
func (w *world) settled() bool {
	l := w.leader()
	if l == nil {
		return false
	}
	for _, n := range w.nodes {
		if !n.up || n.image.Version != l.image.Version || n.log.End() != l.log.End() || !n.q.Status().Voting || !n.current {
			return false
		}
	}
	return true
}

// TestEmptyDisksElectNobody starts two of three voters without their data.
func TestEmptyDisksElectNobody(t *testing.T) {
	w := formed(t, 3, 3)
	for _, n := range w.nodes {
		n.kill()
	}
	for _, n := range w.nodes[1:] {
		n.newDisk()
		n.start()
	}
	if w.run(30*time.Second, func() bool { return w.leader() != nil }) {
		t.Fatal("two empty disks elected a leader")
	}
}

// TestFailover measures in virtual time how long a cluster is without leader after a crash. A split vote would take longer.
func TestFailover(t *testing.T) {
	for seed := range uint64(300) {
		w := formed(t, seed, 3)
		l, from := w.leader(), w.now
		l.kill()
		if !w.run(5*time.Second, func() bool { return w.leader() != nil }) {
			t.Fatal("no new leader")
		}
		if took := w.now.Sub(from); took > 200*time.Millisecond {
			t.Errorf("seed %d: %v without leader", seed, took)
		}
	}
}

// TestNewLeaderStays: the voters that elected a leader do not start an election against it, either in
// a new cluster or after a crash.
func TestNewLeaderStays(t *testing.T) {
	for seed := range uint64(600) {
		w := newWorld(t, seed, 3)
		w.delay = time.Duration(seed/300) * 5 * time.Millisecond // the next voter's election timer fires while its vote is in flight
		w.heal()
		for _, when := range []string{"in a new cluster", "after a crash"} {
			if !w.run(5*time.Second, func() bool { return w.leader() != nil }) {
				t.Fatalf("seed %d: no leader %s", seed, when)
			}
			l, followed := w.leader(), map[*testNode]bool{}
			left := func() bool {
				for _, n := range w.nodes {
					follows := n.q.Status().Leader == l.id
					if n.up && followed[n] && !follows {
						return true
					}
					followed[n] = follows
				}
				return false
			}
			if w.run(2*time.Second, left) {
				t.Fatalf("seed %d: a voter leaves the leader %s", seed, when)
			}
			l.kill()
		}
	}
}

// TestFailoverOfCutLeader is TestFailover for a leader that becomes unreachable without any connection closing.
func TestFailoverOfCutLeader(t *testing.T) {
	for seed := range uint64(30) {
		w := formed(t, seed, 3)
		l, from := w.leader(), w.now
		for _, other := range w.nodes {
			w.cut[[2]int32{l.id, other.id}], w.cut[[2]int32{other.id, l.id}] = true, true
		}
		if !w.run(5*time.Second, func() bool { return w.leader() != l }) {
			t.Fatal("no new leader")
		}
		if took := w.now.Sub(from); took > 900*time.Millisecond {
			t.Errorf("seed %d: %v without leader", seed, took)
		}
		if last, heard := w.leader().last.id, w.leader().last.heard; last != l.id || from.Sub(heard) > 150*time.Millisecond {
			t.Errorf("seed %d: %d led before and was heard %v before the cut, not %d", seed, last, from.Sub(heard), l.id)
		}
	}
}

// TestLeaderWaitsForAnswers: a leader gives the followers the whole timeout to respond, even if it
// sends heartbeats more often than required.
func TestLeaderWaitsForAnswers(t *testing.T) {
	for seed := range uint64(30) {
		w := newWorld(t, seed, 3)
		w.timeout = time.Second
		w.heal()
		if !w.run(10*time.Second, w.settled) {
			t.Fatal("no cluster")
		}
		w.run(time.Second+time.Duration(w.rnd.Int64N(int64(time.Second))), nil)
		l, from := w.leader(), w.now
		for _, other := range w.nodes {
			w.cut[[2]int32{other.id, l.id}] = true
		}
		w.run(5*time.Second, func() bool { return l.leading == 0 })
		if took := w.now.Sub(from); took < 950*time.Millisecond || took > 2*time.Second {
			t.Errorf("seed %d: the leader steps down %v after the last answer could come", seed, took)
		}
	}
}
