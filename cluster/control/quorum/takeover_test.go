package quorum_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"kserver/cluster/control/quorum"
	"kserver/cluster/control/snapshots"
	"kserver/cluster/metadata"
	"kserver/internal/testkit/sweep"
	"kserver/protocol/recordbatch"
)

// kafkaVoter is what a voter of Kafka has stored beside its log.
type kafkaVoter struct {
	epoch     int32
	committed int64 // the high watermark that it knows
}

// runKafka gives the nodes the logs, snapshots and epochs that Kafka's protocol can leave after a few leaders: some
// voters lag, some have records of a deposed leader, and some have lost elections. It returns the committed changes.
func (w *world) runKafka() (acknowledged map[string]int64) {
	acknowledged = map[string]int64{}
	for _, n := range w.nodes {
		n.kafka = &kafkaVoter{}
	}
	lastEpoch := func(n *testNode) int32 {
		if n.log.End() == 0 {
			return 0
		}
		return n.log.Batches[len(n.log.Batches)-1].PartitionLeaderEpoch()
	}
	epoch := int32(0)
	for round := range 2 + w.rnd.IntN(5) {
		var majority []*testNode
		for _, i := range w.rnd.Perm(len(w.nodes))[:len(w.nodes)/2+1] {
			majority = append(majority, w.nodes[i])
		}
		leader := slices.MaxFunc(majority, func(a, b *testNode) int {
			return int(int64(lastEpoch(a)-lastEpoch(b))<<20 + a.log.End() - b.log.End())
		})
		epoch++
		for _, n := range majority {
			n.kafka.epoch = epoch
		}
		leader.appendKafka(w.leaderChange(leader.log.End(), epoch))
		began := leader.log.End()
		for i := range w.rnd.IntN(12) {
			records := append(record(fmt.Sprint("kafka ", round, i)), slices.Repeat([]metadata.Record{metadata.NoOpRecord{}}, w.rnd.IntN(5))...)
			leader.appendKafka(w.batch(records[:1+w.rnd.IntN(len(records))], leader.log.End(), epoch))
		}
		var ends []int64
		for _, n := range w.nodes {
			end := int64(0)
			switch {
			case n == leader:
				end = n.log.End()
			case round == 0: // every voter has been part of the cluster
				end = n.fetchKafka(leader, len(leader.log.Batches))
			case w.rnd.IntN(3) > 0:
				end = n.fetchKafka(leader, len(leader.log.Batches)-w.rnd.IntN(4))
			}
			ends = append(ends, end)
		}
		if high := slices.Sorted(slices.Values(ends))[len(ends)/2]; high >= began {
			w.commitKafka(leader, high, acknowledged)
			for i, n := range w.nodes {
				if w.rnd.IntN(2) == 0 {
					n.kafka.committed = max(n.kafka.committed, min(high, ends[i]))
				}
			}
		}
	}
	for _, n := range w.nodes {
		n.kafka.epoch += int32(w.rnd.IntN(2) * w.rnd.IntN(20))
		n.snapshotKafka()
	}
	return acknowledged
}

// leaderChange returns a control batch like the one with which Kafka begins an epoch.
func (w *world) leaderChange(offset int64, epoch int32) recordbatch.Batch {
	builder := recordbatch.NewBuilder(recordbatch.BuilderConfig{Control: true, PartitionLeaderEpoch: epoch})
	for range 1 + w.rnd.IntN(3) {
		builder.Append(0, []byte{0, 0, 0, 2}, []byte{0, 0})
	}
	b, err := builder.Build()
	if err != nil {
		w.t.Fatal(err)
	}
	b.SetBaseOffset(offset)
	return b
}

func (n *testNode) appendKafka(b recordbatch.Batch) {
	if err := n.log.Append(b); err != nil {
		n.w.t.Fatal(err)
	}
}

// fetchKafka drops the batches that the leader lacks, copies the first ones of the leader, and returns the log end offset.
func (n *testNode) fetchKafka(leader *testNode, batches int) int64 {
	own, theirs, same := n.log.Batches, leader.log.Batches, 0
	for same < min(len(own), len(theirs)) && slices.Equal(own[same], theirs[same]) {
		same++
	}
	n.log.Batches, n.kafka.epoch = slices.Clone(theirs[:max(same, batches)]), leader.kafka.epoch
	return n.log.End()
}

// commitKafka records the batches of the leader below offset as committed.
func (w *world) commitKafka(leader *testNode, offset int64, acknowledged map[string]int64) {
	leader.image = metadata.NewImage("")
	leader.replay(offset)
	for _, b := range leader.log.Batches {
		if c, _ := metadata.DecodeBatch(b); b.NextOffset() <= offset && len(c.Records) > 0 {
			acknowledged[*c.Records[0].(*metadata.ConfigRecord).Value] = c.LastOffset
		}
	}
}

// replay applies the batches between the node's image and offset, as a standby does.
func (n *testNode) replay(offset int64) {
	for _, b := range n.log.Batches {
		if b.BaseOffset() > n.image.Version && b.NextOffset() <= offset {
			c, err := metadata.DecodeBatch(b)
			if err != nil {
				n.w.t.Fatal(err)
			}
			n.committed(c)
		}
	}
}

// snapshotKafka may write a snapshot without a Raft state, and delete the log before it.
func (n *testNode) snapshotKafka() {
	b := n.log.Batches[n.w.rnd.IntN(len(n.log.Batches))]
	if b.NextOffset() > n.kafka.committed {
		return
	}
	n.image = metadata.NewImage("")
	n.replay(b.NextOffset())
	id := metadata.SnapshotID{EndOffset: b.NextOffset(), Epoch: b.PartitionLeaderEpoch()}
	err := n.fs.MkdirAll("/d")
	if err == nil {
		_, err = snapshots.Dir{FS: n.fs, Path: "/d"}.Save(id, metadata.Snapshot{Image: n.image}, n.w.now)
	}
	if err == nil && n.w.rnd.IntN(3) > 0 {
		err = n.log.DropBefore(id.EndOffset)
	}
	if err != nil {
		n.w.t.Fatal(err)
	}
}

// takeOver starts the node as a standby, which at once becomes a voter.
func (n *testNode) takeOver() {
	cfg, voters := n.boot(), slices.Clone(n.voters)
	for i := range voters {
		voters[i].Votes = true
	}
	dir := snapshots.Dir{FS: n.fs, Path: "/d"}
	ids, err := dir.List()
	if err == nil && len(ids) > 0 {
		var s metadata.Snapshot
		file, _ := dir.Read(ids[0])
		s, err = snapshots.Decode(ids[0], file)
		n.image = s.Image
	}
	if err == nil {
		n.q, err = quorum.OpenStandby(cfg, voters)
	}
	if err != nil {
		n.w.t.Fatal(err)
	}
	n.replay(n.kafka.committed)
	n.q.TakeOver(quorum.Takeover{
		Voters: voters, Dynamic: len(n.w.nodes) == 5, Epoch: n.kafka.epoch, Committed: n.image.Version + 1,
		LockOutKafka: func() error {
			n.kafka = nil
			return nil
		},
	}, func() {})
}

// TestTakeoverKeepsCommittedRecords starts the voters of a Kafka quorum in any order, and kills them at any moment. Kafka must be
// locked out of a majority whenever there is a leader, whose epoch is above all of Kafka's leaders.
func TestTakeoverKeepsCommittedRecords(t *testing.T) {
	t.Parallel()
	seeds := sweep.Pick[uint64](60, 400)
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := newWorld(t, seed, []int{3, 3, 5, 1}[seed%4])
			acknowledged := w.runKafka()
			for _, n := range w.nodes {
				n.snapshots = []int64{0, 300}[w.rnd.IntN(2)]
				for _, b := range n.log.Batches {
					w.leaders[b.PartitionLeaderEpoch()] = -1
				}
			}
			propose := func(text string) {
				if l := w.leader(); l != nil {
					l.propose(record(text), func(last int64, err error) {
						if err == nil {
							acknowledged[text] = last
						}
					})
				}
			}
			for step := range 60 {
				w.loss = []float64{0, 0, 0.3}[w.rnd.IntN(3)]
				if n := w.nodes[w.rnd.IntN(len(w.nodes))]; !n.up {
					n.start()
				} else if w.rnd.IntN(3) == 0 {
					n.kill()
				}
				propose(fmt.Sprint(step))
				events := w.rnd.IntN(40)
				w.run(time.Second, func() bool {
					w.wantOneQuorum()
					events--
					return events < 0
				})
			}
			w.heal()
			if !w.settled() && !w.run(60*time.Second, w.settled) {
				t.Fatal("the voters did not come to agree")
			}
			if len(w.nodes) > 1 { // a voter with a new disk copies Kafka's records, or a snapshot
				n := w.nodes[w.rnd.IntN(len(w.nodes))]
				n.kill()
				n.newDisk()
				n.start()
			}
			for i := range 30 {
				if !w.settled() && !w.run(60*time.Second, w.settled) {
					t.Fatal("the voters did not come to agree")
				}
				propose(fmt.Sprint("after ", i))
				w.run(100*time.Millisecond, nil)
			}
			w.compare(acknowledged)
		})
	}
}

// TestTakeoverByBareMajority: a majority commits without the other voters, even if one of its logs ends before the
// snapshot that Kafka left on the leader.
func TestTakeoverByBareMajority(t *testing.T) {
	t.Parallel()
	for seed := range uint64(60) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := newWorld(t, seed, []int{3, 5}[seed%2])
			acknowledged := w.runKafka()
			majority := w.nodes[:len(w.nodes)/2+1]
			for _, text := range []string{"first start", "second start"} {
				for _, n := range majority {
					n.start()
				}
				if !w.run(time.Minute, func() bool { return w.leader() != nil }) {
					t.Fatalf("no leader after the %s", text)
				}
				for i := range 15 {
					change := fmt.Sprint(text, i)
					w.leader().propose(record(change), func(last int64, err error) {
						if err == nil {
							acknowledged[change] = last
						}
					})
					if !w.run(time.Minute, func() bool { return acknowledged[change] > 0 }) {
						t.Fatalf("no commit after the %s", text)
					}
				}
				for _, n := range majority {
					n.kill()
				}
			}
			w.heal()
			if !w.run(time.Minute, w.settled) {
				t.Fatal("the voters did not come to agree")
			}
			w.compare(acknowledged)
		})
	}
}

// wantOneQuorum fails if a node leads while Kafka could still start on a majority.
func (w *world) wantOneQuorum() {
	open := 0
	for _, n := range w.nodes {
		if n.kafka != nil {
			open++
		}
	}
	if w.leader() != nil && open > len(w.nodes)/2 {
		w.t.Fatalf("node %d leads, but Kafka can start on %d voters", w.leader().id, open)
	}
}

// TestLoneStandbyKeepsTheWayBack: elections without an answer promise nothing, so Kafka is not locked out.
func TestLoneStandbyKeepsTheWayBack(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.runKafka()
	n := w.nodes[0]
	appends := n.log.Appends
	n.start()
	w.run(time.Minute, nil)
	if n.kafka == nil || n.log.Appends != appends {
		t.Errorf("Kafka is locked out: %v; %d appends", n.kafka == nil, n.log.Appends-appends)
	}
}

// TestOutbid: the leader moves above the epoch of a Kafka voter without waiting for an election timeout.
func TestOutbid(t *testing.T) {
	w := formed(t, 1, 3)
	l := w.leader()
	theirs := l.leading + 40
	l.q.Outbid(theirs)
	if !w.run(100*time.Millisecond, func() bool { return l.leading > theirs }) {
		t.Errorf("node %d leads in epoch %d, want more than %d", l.id, l.leading, theirs)
	}
}

// TestPositionAfterTakeover: a broker's snapshots have no index while Kafka writes the log, and the controllers' index afterwards.
func TestPositionAfterTakeover(t *testing.T) {
	w := newWorld(t, 3, 1)
	n := w.nodes[0]
	n.kafka = &kafkaVoter{epoch: 1}
	n.appendKafka(w.leaderChange(0, 1))
	n.appendKafka(w.batch(record("kafka"), n.log.End(), 1))
	kafkaEnd := n.log.End()
	n.start()
	w.run(0, nil)
	n.propose(record("own"), func(int64, error) {})
	w.run(0, nil)
	var p quorum.Position
	for _, b := range n.log.Batches {
		c, err := metadata.DecodeBatch(b)
		if err != nil || p.Advance(c) != nil {
			t.Fatal(err)
		}
		want := ""
		if b.BaseOffset() >= kafkaEnd {
			want = fmt.Sprintf(`{"index":%d,"members":null}`, b.BaseOffset()+1)
		}
		if got := string(p.Snapshot(n.image).Quorum); got != want {
			t.Errorf("after offset %d: %q, want %q", c.LastOffset, got, want)
		}
	}
	if n.log.End() != kafkaEnd+3 {
		t.Errorf("the log ends at %d, want %d", n.log.End(), kafkaEnd+3)
	}
}
