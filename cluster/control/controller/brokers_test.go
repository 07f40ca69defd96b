package controller

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/quorum/quorumtest"
	"kserver/cluster/metadata"
	"kserver/internal/clock"
	"kserver/protocol"
)

// fleet is a controller with three more brokers, which the test simulates. They register as Kafka's do, so the controller does not
// wait for them to drain a partition or to report a log end.
type fleet struct {
	*node
	t      *testing.T
	epochs map[int32]int64
	// stoppedClean makes joining brokers report a clean shutdown.
	stoppedClean bool
	// untracked makes brokers unable to report lost records, like Kafka's. Otherwise they report
	// losses when they join.
	untracked bool
	losses    []metadata.Loss
}

func kafkaFeatures() []kmsg.BrokerRegistrationRequestFeature {
	return slices.DeleteFunc(ownFeatures(), func(f kmsg.BrokerRegistrationRequestFeature) bool { return f.Name == metadata.KServerFeature })
}

func newFleet(t *testing.T) *fleet { return newFleetWith(t, func(*Config) {}) }

func newFleetWith(t *testing.T, change func(*Config)) *fleet {
	cfg := testConfig()
	change(&cfg)
	f := &fleet{node: open(t, &quorumtest.Log{}, cfg), t: t}
	f.epochs = map[int32]int64{1: f.node.epoch}
	for id := int32(2); id <= 4; id++ {
		f.join(id, 1)
	}
	return f
}

// join registers an incarnation of a broker and unfences it.
func (f *fleet) join(id int32, start byte) {
	f.t.Helper()
	if start > 1 {
		f.gone(id)
	}
	f.joinWith(id, start, [16]byte{byte(id)})
}

// gone tells the controller that the latest incarnation of a broker is unreachable.
func (f *fleet) gone(id int32) { f.Unreachable(id, f.epochs[id]) }

// joinWith is join with a log directory.
func (f *fleet) joinWith(id int32, start byte, dir [16]byte) {
	f.t.Helper()
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.BrokerID, req.IncarnationID, req.LogDirs, req.Features = id, [16]byte{byte(id), start}, [][16]byte{dir}, kafkaFeatures()
	if f.stoppedClean {
		req.PreviousBrokerEpoch = f.epochs[id]
	}
	if !f.untracked {
		req.UnknownTags.Set(protocol.TagTrackedEpoch, binary.BigEndian.AppendUint64(nil, uint64(f.epochs[id])))
	}
	resp := serve[*kmsg.BrokerRegistrationResponse](f.node, req)
	if resp.ErrorCode != 0 {
		f.t.Fatalf("broker %d: registration %d", id, resp.ErrorCode)
	}
	f.epochs[id] = resp.BrokerEpoch
	if r := f.beat(id, resp.BrokerEpoch-1, false); !r.IsFenced || r.IsCaughtUp {
		f.t.Errorf("broker %d serves before it has caught up: %+v", id, r)
	}
	if r := f.beat(id, resp.BrokerEpoch, false); r.IsFenced || !r.IsCaughtUp {
		f.t.Fatalf("broker %d does not serve: %+v", id, r)
	}
}

func (f *fleet) beat(id int32, offset int64, leave bool) *kmsg.BrokerHeartbeatResponse {
	req := kmsg.NewPtrBrokerHeartbeatRequest()
	req.BrokerID, req.BrokerEpoch, req.CurrentMetadataOffset, req.WantShutdown = id, f.epochs[id], offset, leave
	if f.losses != nil && offset >= f.epochs[id] {
		req.UnknownTags.Set(protocol.TagLosses, metadata.EncodeLosses(f.losses))
		f.losses = nil
	}
	return serve[*kmsg.BrokerHeartbeatResponse](f.node, req)
}

// topic creates a topic with one partition on these brokers.
func (f *fleet) topic(name string, replicas ...int32) *metadata.Topic {
	f.t.Helper()
	r := f.CreateTopics(f.t.Context(), []CreatableTopic{{
		Name: name, NumPartitions: -1, ReplicationFactor: -1, Assignments: []Assignment{{0, replicas}},
	}}, false, nil)
	if r[0].Err != nil {
		f.t.Fatal(r[0].Err)
	}
	return r[0].Topic
}

// state returns "leader epoch isr" for a topic's only partition, including uncommitted changes.
func (f *fleet) state(name string) string {
	p := f.partition(name)
	text := fmt.Sprintf("%d %d %v", p.Leader, p.LeaderEpoch, p.ISR)
	if p.Reassigning() {
		text += fmt.Sprintf(" +%v -%v", p.Adding, p.Removing)
	}
	return text
}

// partition returns a topic's only partition, including uncommitted changes.
func (f *fleet) partition(name string) *metadata.Partition {
	got := make(chan *metadata.Partition, 1)
	f.cfg.Executor.Post(func() {
		t, _ := f.draft.Topic(name)
		got <- t.Partitions[0]
	})
	return <-got
}

func (f *fleet) expect(name, want string) {
	f.t.Helper()
	if got := f.state(name); got != want {
		f.t.Errorf("%s: %s, want %s", name, got, want)
	}
}

func (f *fleet) alter(topic *metadata.Topic, broker, leaderEpoch, partitionEpoch int32, isr ...int32) kmsg.AlterPartitionResponseTopicPartition {
	f.t.Helper()
	req := kmsg.NewPtrAlterPartitionRequest()
	req.BrokerID, req.BrokerEpoch = broker, f.epochs[broker]
	p := kmsg.NewAlterPartitionRequestTopicPartition()
	p.LeaderEpoch, p.PartitionEpoch = leaderEpoch, partitionEpoch
	for _, id := range isr {
		m := kmsg.NewAlterPartitionRequestTopicPartitionNewEpochISR()
		m.BrokerID, m.BrokerEpoch = id, f.epochs[id]
		p.NewEpochISR = append(p.NewEpochISR, m)
	}
	rt := kmsg.NewAlterPartitionRequestTopic()
	rt.TopicID, rt.Partitions = topic.ID, append(rt.Partitions, p)
	req.Topics = append(req.Topics, rt)
	resp := serve[*kmsg.AlterPartitionResponse](f.node, req)
	if resp.ErrorCode != 0 {
		f.t.Fatalf("alter: %d", resp.ErrorCode)
	}
	return resp.Topics[0].Partitions[0]
}

// TestSameBrokerID: a killed broker can register again at once, but another node with the same id
// cannot replace it.
func TestSameBrokerID(t *testing.T) {
	f := newFleet(t)
	for _, test := range []struct {
		start, dir byte
		want       protocol.ErrorCode
	}{
		{2, 9, protocol.DuplicateBrokerRegistration}, // another node
		{2, 3, protocol.None},                        // the same node, restarted
		{1, 3, protocol.DuplicateBrokerRegistration}, // not a restart: both run, one on a copied directory
		{2, 3, protocol.None},
		{3, 3, protocol.None},
	} {
		req := kmsg.NewPtrBrokerRegistrationRequest()
		req.BrokerID, req.IncarnationID, req.LogDirs, req.Features = 3, [16]byte{3, test.start}, [][16]byte{{test.dir}}, ownFeatures()
		resp := serve[*kmsg.BrokerRegistrationResponse](f.node, req)
		if got := protocol.ErrorCode(resp.ErrorCode); got != test.want {
			t.Errorf("start %d with directory %d: %v, want %v", test.start, test.dir, got, test.want)
		}
		if f.epochs[3] = resp.BrokerEpoch; resp.BrokerEpoch >= 0 {
			f.beat(3, resp.BrokerEpoch, false)
		}
	}
}

// TestOlderBroker: a broker that does not support the cluster's features cannot register.
func TestOlderBroker(t *testing.T) {
	f := newFleet(t)
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.BrokerID, req.IncarnationID, req.LogDirs, req.Features = 5, [16]byte{5}, [][16]byte{{5}}, ownFeatures()
	at := slices.IndexFunc(req.Features, func(f kmsg.BrokerRegistrationRequestFeature) bool { return f.Name == metadata.MetadataVersionFeature })
	req.Features[at].MinSupportedVersion, req.Features[at].MaxSupportedVersion = 1, metadata.MetadataVersion-1
	if code := protocol.ErrorCode(serve[*kmsg.BrokerRegistrationResponse](f.node, req).ErrorCode); code != protocol.UnsupportedVersion {
		t.Errorf("%v", code)
	}
}

// TestBrokerWithoutKServerVersion: an Apache Kafka broker can join a new cluster, but an earlier kserver cannot.
func TestBrokerWithoutKServerVersion(t *testing.T) {
	for oldest, want := range map[int16]protocol.ErrorCode{7: protocol.None, metadata.MetadataVersion: protocol.UnsupportedVersion} {
		req := kmsg.NewPtrBrokerRegistrationRequest()
		req.BrokerID, req.IncarnationID, req.LogDirs = 5, [16]byte{5}, [][16]byte{{5}}
		for _, feature := range ownFeatures() {
			if feature.Name == metadata.MetadataVersionFeature {
				feature.MinSupportedVersion = oldest
			}
			if feature.Name != metadata.KServerFeature {
				req.Features = append(req.Features, feature)
			}
		}
		if got := protocol.ErrorCode(serve[*kmsg.BrokerRegistrationResponse](newFleet(t).node, req).ErrorCode); got != want {
			t.Errorf("with metadata.version from %d on: %v, want %v", oldest, got, want)
		}
	}
}

// TestCordonedLogDirs: a broker whose log directories are all cordoned gets no new replicas (KIP-1066)
// until one is uncordoned.
func TestCordonedLogDirs(t *testing.T) {
	f := newFleet(t)
	cordon := func(dirs ...[16]byte) {
		req := kmsg.NewPtrBrokerHeartbeatRequest()
		req.Version, req.BrokerID, req.BrokerEpoch, req.CurrentMetadataOffset, req.CordonedLogDirs = 2, 2, f.epochs[2], f.epochs[2], dirs
		if r := serve[*kmsg.BrokerHeartbeatResponse](f.node, req); r.ErrorCode != 0 || r.IsFenced {
			t.Fatalf("%+v", r)
		}
	}
	replicas := func(name string) int {
		r := f.CreateTopics(t.Context(), []CreatableTopic{{Name: name, NumPartitions: 8, ReplicationFactor: 3}}, false, nil)
		if r[0].Err != nil {
			t.Fatal(r[0].Err)
		}
		n := 0
		for _, p := range r[0].Topic.Partitions {
			if slices.Contains(p.Replicas, 2) {
				n++
			}
		}
		return n
	}
	cordon([16]byte{2})
	if n := replicas("while"); n != 0 {
		t.Errorf("%d replicas on a cordoned broker", n)
	}
	manual := []CreatableTopic{{Name: "manual", NumPartitions: -1, ReplicationFactor: -1, Assignments: []Assignment{{Brokers: []int32{1, 2}}}}}
	if err := f.CreateTopics(t.Context(), manual, false, nil)[0].Err; err == nil || err.Code != protocol.InvalidReplicaAssignment {
		t.Errorf("a manual assignment to a cordoned broker: %v", err)
	}
	cordon()
	if n := replicas("after"); n == 0 {
		t.Error("no replicas on a broker that is cordoned no more")
	}
}

// TestBrokerGone: leadership moves to an in-sync replica. If the last one is gone, the partition waits
// for it, because only that replica has all data.
func TestBrokerGone(t *testing.T) {
	f := newFleet(t)
	f.topic("t", 2, 3, 4)
	f.topic("alone", 2)
	f.gone(2)
	f.expect("t", "3 1 [3 4]")
	f.expect("alone", "-1 1 []")
	if r := f.beat(2, 1<<40, false); r.IsFenced {
		t.Errorf("a fenced broker that is back: %+v", r)
	}
	f.expect("t", "3 1 [3 4]")
	f.expect("alone", "2 2 [2]")
	f.join(3, 2) // killed and restarted: another broker takes over its partitions
	f.expect("t", "4 2 [4]")
	f.gone(4)
	f.expect("t", "-1 3 []")
}

// TestEarlierStartGone: a report that a broker is unreachable does not apply to its next incarnation.
func TestEarlierStartGone(t *testing.T) {
	f := newFleet(t)
	earlier := f.epochs[2]
	f.join(2, 2)
	f.topic("t", 2, 3, 4)
	f.Unreachable(2, earlier)
	f.expect("t", "2 0 [2 3 4]")
}

// TestBrokerLeaves: in a controlled shutdown, leadership moves away before the broker stops.
func TestBrokerLeaves(t *testing.T) {
	f := newFleet(t)
	f.topic("t", 2, 3)
	if r := f.beat(2, 1<<40, true); r.ShouldShutdown {
		t.Error("sent away while it leads")
	}
	f.expect("t", "3 1 [3]")
	for _, id := range []int32{1, 3, 4} {
		if r := f.beat(2, 1<<40, true); r.ShouldShutdown {
			t.Errorf("sent away before broker %d knows who leads", id)
		}
		f.beat(id, 1<<40, false)
	}
	if r := f.beat(2, 1<<40, true); !r.ShouldShutdown {
		t.Error("kept although it leads nothing and all know that")
	}
}

func TestAlterPartition(t *testing.T) {
	f := newFleet(t)
	topic := f.topic("t", 2, 3, 4)
	for _, test := range []struct {
		broker, leaderEpoch, partitionEpoch int32
		isr                                 []int32
		want                                protocol.ErrorCode
	}{
		{2, 0, 0, []int32{2, 3}, protocol.None},
		{2, 0, 0, []int32{2}, protocol.InvalidUpdateVersion},
		{2, 0, 2, []int32{2}, protocol.NotController},
		{3, 0, 1, []int32{3, 2}, protocol.InvalidRequest},
		{2, 0, 1, []int32{3}, protocol.InvalidRequest},
		{2, 0, 1, []int32{2, 2}, protocol.InvalidRequest},
		{2, 0, 1, []int32{2, 3, 4}, protocol.None},
	} {
		if got := f.alter(topic, test.broker, test.leaderEpoch, test.partitionEpoch, test.isr...); got.ErrorCode != int16(test.want) {
			t.Errorf("%+v: %v", test, protocol.ErrorCode(got.ErrorCode))
		}
	}
	f.gone(4)
	f.expect("t", "2 0 [2 3]")
	if got := f.alter(topic, 2, 0, 3, 2, 3, 4); got.ErrorCode != int16(protocol.IneligibleReplica) {
		t.Errorf("a fenced replica: %v", protocol.ErrorCode(got.ErrorCode))
	}
	stale := f.epochs[3]
	f.join(3, 2)
	f.epochs[3], stale = stale, f.epochs[3]
	if got := f.alter(topic, 2, 0, 4, 2, 3); got.ErrorCode != int16(protocol.IneligibleReplica) {
		t.Errorf("the replica of an earlier start: %v", protocol.ErrorCode(got.ErrorCode))
	}
	f.epochs[3] = stale
	if got := f.alter(topic, 2, 0, 4, 2, 3); got.ErrorCode != 0 || !slices.Equal(got.ISR, []int32{2, 3}) || got.PartitionEpoch != 5 {
		t.Errorf("%+v", got)
	}
}

// TestLostDiskOfLastInSync: the last in-sync replica returns with an empty disk. It is not elected,
// because the other replicas would truncate their logs.
func TestLostDiskOfLastInSync(t *testing.T) {
	f := newFleet(t)
	topic := f.topic("t", 2, 3)
	f.gone(3)
	f.gone(2)
	f.expect("t", "-1 1 []")
	assign := func(id int32, dir [16]byte) {
		t.Helper()
		req := kmsg.NewPtrAssignReplicasToDirsRequest()
		req.BrokerID, req.BrokerEpoch = id, f.epochs[id]
		req.Directories = []kmsg.AssignReplicasToDirsRequestDirectory{{ID: dir, Topics: []kmsg.AssignReplicasToDirsRequestDirectoryTopic{{
			TopicID: topic.ID, Partitions: []kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{{}},
		}}}}
		if r := serve[*kmsg.AssignReplicasToDirsResponse](f.node, req); r.ErrorCode != 0 {
			t.Fatalf("%+v", r)
		}
	}
	f.joinWith(2, 2, [16]byte{99})
	assign(2, [16]byte{99})
	f.join(3, 2)
	f.expect("t", "-1 1 []")
	if r, err := f.ElectLeaders(t.Context(), ElectUnclean, []TopicPartitions{{Topic: "t", Partitions: []int32{0}}}); err != nil || r[0].Partitions[0].Err != nil {
		t.Fatal(err, r)
	}
	f.expect("t", "3 2 [3]")
	assign(2, [16]byte{99})
	if r := f.alter(topic, 3, 2, f.partition("t").PartitionEpoch, 3, 2); r.ErrorCode != 0 {
		t.Errorf("the replica with the new disk may not be in sync: %d", r.ErrorCode)
	}
}

// TestReassignment moves a partition to other brokers. The reassignment completes when they are in sync.
func TestReassignment(t *testing.T) {
	f := newFleet(t)
	topic := f.topic("t", 2, 3)
	f.move(4, 3)
	f.expect("t", "2 0 [2 3] +[4] -[2]")
	if got := f.alter(topic, 2, 0, 1, 2, 3, 4); got.ErrorCode != 0 || got.LeaderID != 4 {
		t.Errorf("%+v", got)
	}
	f.expect("t", "4 1 [3 4]")
	f.move(3)
	f.expect("t", "3 2 [3]")
	// The leader epoch is bumped even if the leader stays, so that a stale broker learns that its
	// replica was removed.
	f.move(3, 2)
	f.expect("t", "3 2 [3] +[2] -[]")
	f.move() // cancels
	f.expect("t", "3 3 [3]")
	f.move(3, 2)
	if got := f.alter(topic, 3, 3, f.partition("t").PartitionEpoch, 3, 2); got.ErrorCode != 0 || got.LeaderEpoch != 3 {
		t.Errorf("%+v", got)
	}
	f.expect("t", "3 3 [3 2]")
	f.move(3)
	f.expect("t", "3 4 [3]")
}

// A reassignment does not delete an in-sync replica if that would leave fewer than min.insync.replicas.
func TestReassignmentWaitsForMinISR(t *testing.T) {
	for minISR, want := range map[int]string{1: "4 1 [4]", 2: "2 0 [2 4] +[4] -[2]"} {
		f := newFleetWith(t, func(c *Config) {
			c.MinISR = func(*metadata.MetadataImage, *metadata.Topic) int { return minISR }
		})
		topic := f.topic("t", 2, 3)
		f.gone(3)
		f.move(4, 3)
		f.alter(topic, 2, 0, f.partition("t").PartitionEpoch, 2, 4)
		f.expect("t", want)
		if minISR == 1 {
			continue
		}
		f.gone(2) // the failover does not complete the move either
		f.expect("t", "4 1 [4] +[4] -[2]")
		f.join(3, 2)
		f.alter(topic, 4, 1, f.partition("t").PartitionEpoch, 4, 3)
		f.expect("t", "4 2 [4 3]")
	}
}

// A move that waits only for min.insync.replicas completes when that is lowered: no ISR change may follow.
func TestReassignmentCompletesWhenMinISRIsLowered(t *testing.T) {
	f := newFleetWith(t, func(c *Config) {
		c.MinISR = func(*metadata.MetadataImage, *metadata.Topic) int { return 2 }
	})
	topic := f.topic("t", 2, 3)
	f.gone(3)
	f.move(4, 3)
	f.alter(topic, 2, 0, f.partition("t").PartitionEpoch, 2, 4)
	f.expect("t", "2 0 [2 4] +[4] -[2]")
	if r := f.AlterConfigs(t.Context(), []ConfigAlteration{{
		Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "t"}, Changes: []ConfigChange{{Name: minISRKey, Value: "1"}},
	}}, false); r[0] != nil {
		t.Fatal(r[0])
	}
	f.expect("t", "4 1 [4]")
}

// A move to fewer replicas waits until all that stay are in sync. Else it would delete a good copy
// while another one is behind.
func TestReassignmentToFewerReplicas(t *testing.T) {
	f := newFleet(t)
	topic := f.topic("t", 2, 3, 4)
	f.gone(4)
	f.move(3, 4)
	f.expect("t", "2 0 [2 3] +[] -[2]")
	f.join(4, 2)
	if got := f.alter(topic, 2, 0, f.partition("t").PartitionEpoch, 2, 3, 4); got.ErrorCode != 0 {
		t.Errorf("%+v", got)
	}
	f.expect("t", "3 1 [3 4]")
}

func TestReassignmentKeepsTheFactor(t *testing.T) {
	f := newFleet(t)
	f.topic("t", 2, 3)
	for _, test := range []struct {
		to       []int32
		accepted bool
	}{{[]int32{2}, false}, {[]int32{2, 3, 4}, false}, {[]int32{4, 3}, true}, {[]int32{2, 3, 4}, false}, {[]int32{2, 4}, true}, {nil, true}} {
		outcomes, _ := f.AlterReassignments(t.Context(), []Reassignment{{Topic: "t", Partitions: []PartitionReassignment{{0, test.to}}, KeepFactor: true}})
		if err := outcomes[0].Partitions[0].Err; (err == nil) != test.accepted || err != nil && err.Code != protocol.InvalidReplicationFactor {
			t.Errorf("to %v: %v", test.to, err)
		}
	}
}

// move reassigns the first partition of topic t. Without arguments it cancels the reassignment.
func (f *fleet) move(to ...int32) {
	f.t.Helper()
	outcomes, err := f.AlterReassignments(f.t.Context(), []Reassignment{{Topic: "t", Partitions: []PartitionReassignment{{0, to}}}})
	if err != nil || outcomes[0].Partitions[0].Err != nil {
		f.t.Fatal(err, outcomes)
	}
}

func TestProducerIDs(t *testing.T) {
	f := newFleet(t)
	for i := range int64(3) {
		req := kmsg.NewPtrAllocateProducerIDsRequest()
		req.BrokerID, req.BrokerEpoch = 2, f.epochs[2]
		if r := serve[*kmsg.AllocateProducerIDsResponse](f.node, req); r.ErrorCode != 0 || r.ProducerIDStart != 1000*i || r.ProducerIDLen != 1000 {
			t.Errorf("%+v", r)
		}
	}
	req := kmsg.NewPtrAllocateProducerIDsRequest()
	req.BrokerID, req.BrokerEpoch = 2, 0
	if r := serve[*kmsg.AllocateProducerIDsResponse](f.node, req); r.ErrorCode != int16(protocol.StaleBrokerEpoch) {
		t.Errorf("%+v", r)
	}
}

// TestSilence: a broker is fenced when its session expires, to the millisecond. A new controller does
// not restart the session of a broker that was already silent.
func TestSilence(t *testing.T) {
	now := clock.NewManual(time.Unix(1_000_000, 0))
	cfg := testConfig()
	cfg.Clock, cfg.SessionTimeout = now, 1500*time.Millisecond
	f := &fleet{node: open(t, &quorumtest.Log{}, cfg), t: t}
	f.epochs = map[int32]int64{1: f.node.epoch}
	f.join(2, 1)
	f.join(3, 1)
	fenced := func(id int32) bool {
		got := make(chan bool, 1)
		f.cfg.Executor.Post(func() {
			b, _ := f.draft.Broker(id)
			got <- b.Fenced
		})
		return <-got
	}
	now.Advance(700 * time.Millisecond)
	f.beat(3, f.epochs[3], false)
	f.Heard(3, now.Now().Add(-600*time.Millisecond))
	fenced(3) // waits until Heard has been processed
	now.Advance(799 * time.Millisecond)
	if fenced(2) || fenced(3) {
		t.Error("a broker is fenced before its time")
	}
	now.Advance(time.Millisecond)
	if !fenced(2) || fenced(3) {
		t.Errorf("after 1500 ms of silence fenced: %v, after 1400 ms: %v", fenced(2), fenced(3))
	}
	now.Advance(100 * time.Millisecond)
	if !fenced(3) {
		t.Error("the session of a broker that was silent before began anew")
	}
	f.join(4, 1)
	f.Heard(4, now.Now().Add(-time.Hour))
	fenced(4)
	now.Advance(749 * time.Millisecond)
	if fenced(4) {
		t.Error("a broker that had no controller for an hour has no time to find this one")
	}
}
