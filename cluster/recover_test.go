//go:build e2e

package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/cluster/control/recovery"
	"kserver/cluster/peer"
	"kserver/cluster/transport"
	"kserver/engine/vfs"
	"kserver/internal/lifetime"
	"kserver/internal/testkit"
	"kserver/protocol"
	"kserver/security/certificates/certificatestest"
)

// recoverWith opens a stopped node and plans a recovery. With execute it also makes the recovery, if needed and allowed.
func recoverWith(t *testing.T, cfg Config, execute bool) (plan *recovery.Plan, err error) {
	s, err := OpenSurvivor(cfg, func() error { return nil })
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if plan, err = s.Plan(testContext(t)); err == nil && execute && len(plan.Refusals) == 0 && !plan.Recovered {
		err = s.Recover(plan)
	}
	return plan, err
}

// recover makes the recovery on a stopped node, once the other nodes have noticed that they have no leader.
func (c *restartable) recover(id int) (plan *recovery.Plan) {
	c.t.Helper()
	waitFor(c.t, "the loss of the leader", func() bool {
		var err error
		if plan, err = recoverWith(c.t, c.config(id), true); err != nil {
			c.t.Fatal(err)
		}
		return len(plan.Refusals) == 0 || !strings.Contains(plan.Refusals[0], "alive")
	})
	return plan
}

// kill stops nodes without a controlled shutdown.
func (c *restartable) kill(ids ...int) {
	for _, id := range ids {
		if err := c.nodes[id-1].Close(); err != nil {
			c.t.Error(err)
		}
		c.nodes[id-1] = nil
	}
}

// awaitFailure waits for the fatal error of a node, and closes the node.
func (c *restartable) awaitFailure(id int) error {
	c.t.Helper()
	select {
	case err := <-c.nodes[id-1].Failed():
		c.kill(id)
		return err
	case <-testContext(c.t).Done():
		c.t.Fatalf("node %d keeps running", id)
		return nil
	}
}

func createFilled(t *testing.T, c *restartable, cl *kgo.Client, topic string, replicas int16, records int) {
	t.Helper()
	createOnNodes(t, c.nodes, cl, topic, 1, replicas, nil)
	for i := range records {
		if err := cl.ProduceSync(testContext(t), &kgo.Record{Topic: topic, Value: fmt.Append(nil, i)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestRecoverFiveVoters: two of five dedicated controllers survive, with SCRAM over TLS and ACLs. Both
// have missed a topic that the broker knows. The three old voters then return as a majority.
func TestRecoverFiveVoters(t *testing.T) {
	t.Parallel()
	authority := certificatestest.New(t, "Ours")
	c := newRestartable(t, "SASL_SSL", append(slices.Repeat([]string{"controller"}, 5), "broker"), slices.Concat(
		withTLS(t, authority, 6), testkit.OpenACLs, scramLogin("node", "secret"), []string{
			"listener.security.protocol.map", "SASL_SSL:SASL_SSL,CONTROLLER:SASL_SSL", "sasl.enabled.mechanisms", "SCRAM-SHA-256",
		})...)
	c.start(1, 2, 3, 4, 5, 6)
	login := func(opts ...kgo.Opt) *kgo.Client {
		return client(t, c.nodes[5], append(opts, certified(t, authority, authority.Issue(t, "client", nil)),
			kgo.SASL(scram.Auth{User: "node", Pass: "secret"}.AsSha256Mechanism()))...)
	}
	cl := login()
	allowOnCluster(t, kadm.NewClient(cl), []kadm.ACLOperation{kadm.OpAll}, "User:node")
	awaitMetadata(t, c.nodes)
	c.stop(1)
	if plan, err := recoverWith(t, c.config(1), true); err != nil || len(plan.Refusals) != 1 || !strings.Contains(plan.Refusals[0], "the quorum is") {
		t.Fatalf("with a quorum: %v, %+v", err, plan)
	}
	createFilled(t, c, cl, "early", 1, 1)
	c.stop(2)
	createFilled(t, c, cl, "late", 1, 3)
	before := c.nodes[5].image()
	c.kill(3, 4, 5)

	// Node 1 restarts, and answers while it waits for the quorum.
	cfg, started := c.config(1), make(chan struct{})
	go func() {
		defer close(started)
		c.startWith(cfg)
	}()
	waitFor(t, "the answer of node 1", func() bool {
		plan, err := recoverWith(t, c.config(2), false)
		return err == nil && plan.Nodes[0].Position != nil
	})
	if plan := c.recover(2); len(plan.Refusals) > 0 || plan.Source != 6 || !slices.Equal(plan.Lost, []int32{3, 4, 5}) || plan.InSync != 2 {
		t.Fatalf("%+v", plan)
	}
	c.start(2)
	<-started
	if err := c.awaitFailure(6); !errors.Is(err, ErrRestart) {
		t.Fatal(err)
	}
	log := &testkit.Log{}
	cfg = c.config(6)
	cfg.Logger = logger(t, 6, log)
	if c.startWith(cfg); t.Failed() {
		return
	}
	if got := login(kgo.ConsumeTopics("late")).PollRecords(testContext(t), 3); got.NumRecords() != 3 {
		t.Fatalf("%d records: %v", got.NumRecords(), got.Err())
	}
	after := c.nodes[5].image()
	old, _ := before.Broker(6)
	if now, _ := after.Broker(6); now.Epoch < old.Epoch+1e6 || after.NextProducerID < before.NextProducerID+1e6 {
		t.Errorf("broker epoch %d after %d, producer id %d after %d", now.Epoch, old.Epoch, after.NextProducerID, before.NextProducerID)
	}

	// While the recovered controllers are down, the old voters form their old quorum. The broker ignores them.
	c.kill(1, 2)
	c.start(3, 4, 5)
	waitFor(t, "the broker's contact with an old voter", func() bool { return log.Has("ignoring a controller") })
	c.start(2, 1)
	for range 3 { // their leader learns it first
		var id int
		waitFor(t, "the failure of an old voter", func() bool {
			id = 3 + slices.IndexFunc(c.nodes[2:5], func(b *Broker) bool { return b != nil && len(b.Failed()) > 0 })
			return id >= 3
		})
		if err := c.awaitFailure(id); !strings.Contains(err.Error(), "is fenced") {
			t.Fatalf("node %d: %v", id, err)
		}
	}
	createFilled(t, c, login(), "after", 1, 1)
	if _, err := newBroker(c.config(3)); err == nil || !strings.Contains(err.Error(), "--rejoin") {
		t.Errorf("the restart of a fenced node: %v", err)
	}
}

// TestRecoverSetsUnknownTopicsAside: a broker that is down during the recovery has a topic that the
// recovered metadata lacks. It follows without help, and keeps the files.
func TestRecoverSetsUnknownTopicsAside(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", []string{"controller", "controller", "controller", "broker"})
	c.start(1, 2, 3, 4)
	cl := client(t, c.nodes[3])
	createFilled(t, c, cl, "known", 1, 2)
	c.stop(1)
	createFilled(t, c, cl, "unknown", 1, 2)
	c.kill(2, 3, 4)
	if plan := c.recover(1); len(plan.AtRisk) != 1 || plan.AtRisk[0].Outcome != recovery.Waiting {
		t.Fatalf("%+v", plan)
	}
	c.start(1, 4)
	consume(t, c.nodes[3], "known", 2)
	segments, _ := filepath.Glob(filepath.Join(c.config(4).Broker.Storage.Dirs[0], "unknown-0.*-stray", "*.log"))
	if len(segments) != 1 {
		t.Fatalf("segments of the unknown topic: %v", segments)
	}
	if info, err := os.Stat(segments[0]); err != nil || info.Size() == 0 {
		t.Errorf("%v, %v", info, err)
	}
}

// TestRecoverOutOfSync: the survivor had left the ISR. It leads with the records that it has, and
// keeps them when the lost nodes return with empty disks.
func TestRecoverOutOfSync(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", testkit.AllCombined(3), "min.insync.replicas", "2")
	c.start(1, 2, 3)
	createFilled(t, c, client(t, c.nodes[1]), "t", 3, 5)
	c.stop(1)
	if err := client(t, c.nodes[1]).ProduceSync(testContext(t), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	c.kill(2, 3)
	if plan := c.recover(1); len(plan.AtRisk) != 1 || plan.AtRisk[0].Outcome != recovery.OutOfSync {
		t.Fatalf("%+v", plan)
	}
	c.set(2, "log.dirs", t.TempDir())
	c.set(3, "log.dirs", t.TempDir())
	c.start(1, 2, 3)
	inSync(t, c.nodes[0], "t")
	if records := consume(t, c.nodes[1], "t", 5); len(records) != 5 {
		t.Errorf("%d records", len(records))
	}
}

// TestRequestCannotFence: a request that claims a later generation is rejected, and changes nothing.
func TestRequestCannotFence(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 2)
	for i, b := range nodes {
		req := &protocol.RaftMessagesRequest{From: int32(2 - i), Index: 1 << 40, Members: []protocol.RaftMember{{ID: int32(2 - i), Votes: true}}}
		protocol.Generation{Number: 7}.AddTo(&req.UnknownTags)
		answered := make(chan *protocol.RaftMessagesResponse, 1)
		b.control.Receive(req, func(resp *protocol.RaftMessagesResponse) { answered <- resp })
		if resp := <-answered; resp.ErrorCode == 0 || resp.Generation == nil || *resp.Generation != (protocol.Generation{}) {
			t.Errorf("%+v", resp)
		}
	}
	createOnNodes(t, nodes, client(t, nodes[0]), "t", 1, 2, nil)
	for _, b := range nodes {
		if voters := b.control.Quorum.Status().Voters; len(voters) != 2 || len(b.Failed()) > 0 {
			t.Errorf("voters %v, %d failures", voters, len(b.Failed()))
		}
	}
}

// afterEachCrash runs step on a copy of disk once for each of its writes, with a power loss at that write.
// It passes each resulting disk to check.
func afterEachCrash(t *testing.T, disk *vfs.Mem, step func(vfs.FS), check func(*vfs.Mem)) {
	t.Helper()
	for writes := 0; !t.Failed(); writes++ {
		copied := disk.Kill()
		fault := vfs.NewFault(copied)
		fault.CrashAfter(writes)
		step(fault)
		check(copied.Crash(uint64(writes % 3))) // unsynced changes are dropped, kept, or mixed
		if !fault.Crashed() {
			t.Logf("%d crash points", writes)
			return
		}
	}
}

// TestRecoverCrashes: the power fails at each write of the recovery, of the survivor's first start, and
// of the start with which a fenced voter rejoins. Repeating the step always succeeds.
func TestRecoverCrashes(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", testkit.AllCombined(3), "log.dir.reserve.bytes", "0",
		"min.insync.replicas", "1") // or the survivor hides its last record
	c.setAll("log.dirs", "/data")
	on := func(id int, disk vfs.FS) Config {
		cfg := c.config(id)
		cfg.FS, cfg.Logger = disk, nil
		return cfg
	}
	disks := []*vfs.Mem{vfs.NewMem(), vfs.NewMem(), vfs.NewMem()}
	var starting sync.WaitGroup
	for i, disk := range disks {
		cfg := on(i+1, disk)
		starting.Go(func() { c.startWith(cfg) })
	}
	if starting.Wait(); t.Failed() {
		return
	}
	awaitMetadata(t, c.nodes)
	createFilled(t, c, client(t, c.nodes[0]), "t", 3, 5)
	c.kill(3, 2, 1)

	run := func(id int, disk vfs.FS) {
		if c.startWith(on(id, disk)); t.Failed() {
			t.FailNow()
		}
		b := c.nodes[id-1]
		waitFor(t, "the replica in sync", func() bool { return slices.Contains(b.topic(t, "t").Partitions[0].ISR, int32(id)) })
		consume(t, b, "t", 5)
		if r := b.image().Recovery(); r.Number != 1 || b.topic(t, "t").Partitions[0].LeaderEpoch < 1e6 {
			t.Errorf("%+v, %+v", r, b.topic(t, "t").Partitions[0])
		}
	}
	open := func(id int, disk vfs.FS) { // the part of a start that acts on a snapshot or marker
		if s, err := OpenSurvivor(on(id, disk), func() error { return nil }); err == nil {
			_ = s.Close() // the disk may have failed
		}
	}
	afterEachCrash(t, disks[0], func(disk vfs.FS) {
		if _, err := recoverWith(t, on(1, disk), true); err == nil {
			open(1, disk)
		}
	}, func(disk *vfs.Mem) {
		if plan, err := recoverWith(t, on(1, disk), true); err != nil || len(plan.Refusals) > 0 {
			t.Fatalf("%v, %+v", err, plan)
		}
		run(1, disk)
		c.kill(1)
	})

	if _, err := recoverWith(t, on(1, disks[0]), true); err != nil {
		t.Fatal(err)
	}
	run(1, disks[0])
	if _, err := newBroker(on(2, disks[1])); err == nil || !strings.Contains(err.Error(), "is fenced") {
		t.Fatal(err)
	}
	unfence := func(disk vfs.FS) error { return recovery.Markers{FS: disk, Dirs: []string{"/data"}}.Unfence() }
	afterEachCrash(t, disks[1], func(disk vfs.FS) {
		if unfence(disk) == nil {
			open(2, disk)
		}
	}, func(disk *vfs.Mem) {
		if err := unfence(disk); err != nil && !errors.Is(err, recovery.ErrNotFenced) {
			t.Fatal(err)
		}
		s, err := NewNode(on(2, disk), idleEnvironment())
		if err != nil {
			t.Fatal(err)
		}
		report, err := s.control.DescribeLogs(recovery.Request{})
		if err = errors.Join(err, s.Close()); err != nil || report.Position.End != 0 || report.CanVote || len(report.Replicas) != 1 ||
			report.Replicas[0].End != 5 {
			t.Errorf("%v, %+v", err, report)
		}
	})
	if err := unfence(disks[1]); err != nil {
		t.Fatal(err)
	}
	run(2, disks[1])
}

// idleEnvironment is the environment of a node that is opened but not started.
func idleEnvironment() Environment {
	return Environment{
		Peers: func(transport.Hooks) peer.Pool { return peer.New(peer.Config{}) },
	}.in(lifetime.New())
}

// TestRecoverOnNonVoter: a controller that does not vote has the newest metadata, so the recovery runs there.
// The surviving voter follows it, although no other voter ever returns.
func TestRecoverOnNonVoter(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", testkit.AllCombined(4))
	var voters, addresses []string
	for _, v := range c.config(1).Broker.Quorum.Voters {
		addresses = append(addresses, fmt.Sprintf("%s:%d", v.Host, v.Port))
		voters = append(voters, fmt.Sprintf("%d@%s:%d", v.ID, v.Host, v.Port))
	}
	c.setAll("controller.quorum.voters", strings.Join(voters[:3], ","), "controller.quorum.bootstrap.servers", strings.Join(addresses, ","))
	c.setAll("min.insync.replicas", "1") // one replica may be all that survives
	c.set(4, "controller.quorum.voters", "")
	c.start(1, 2, 3)
	c.start(4)
	awaitMetadata(t, c.nodes)
	c.stop(1)
	createFilled(t, c, client(t, c.nodes[3]), "late", 3, 5)
	c.kill(2, 3, 4)

	cfg, started := c.config(1), make(chan struct{})
	go func() {
		defer close(started)
		c.startWith(cfg)
	}()
	waitFor(t, "the answer of node 1", func() bool {
		plan, err := recoverWith(t, c.config(4), false)
		return err == nil && plan.Nodes[0].Position != nil
	})
	if plan := c.recover(4); len(plan.Refusals) > 0 {
		t.Errorf("%+v", plan)
	}
	c.startWith(c.config(4))
	if <-started; !t.Failed() {
		consume(t, c.nodes[0], "late", 5)
	}
}

// TestRecoverRefusesWithoutHandshake: the other voters are running, but this node's security settings do not
// match theirs. They must not count as lost.
func TestRecoverRefusesWithoutHandshake(t *testing.T) {
	t.Parallel()
	certifiedBy := func(authority string) []string { return withTLS(t, certificatestest.New(t, authority), 3)[2:] } // without listeners
	c := newRestartable(t, "SSL", slices.Repeat([]string{"controller"}, 3), certifiedBy("Ours")...)
	c.start(1, 2, 3)
	c.stop(1)
	for _, settings := range [][]string{
		certifiedBy("Theirs"),
		{"listener.security.protocol.map", "CONTROLLER:PLAINTEXT"},
	} {
		c.set(1, settings...)
		plan, err := recoverWith(t, c.config(1), false)
		if err != nil || len(plan.Refusals) != 2 || !strings.Contains(plan.Refusals[0], "cannot be examined") {
			t.Errorf("with %s: %v, %+v", settings[0], err, plan)
		}
	}
}
