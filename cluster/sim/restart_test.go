package sim

import (
	"path"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
)

// TestSoleBrokerAfterLoss: a single node that may have lost records leads in a new epoch, so that
// consumers can detect the truncation (KIP-320). One that syncs every record keeps its epoch.
func TestSoleBrokerAfterLoss(t *testing.T) {
	t.Parallel()
	for _, unsynced := range []float64{0, 1} {
		r := simulate(Config{}, func(w *world) {
			s, name := plainShape(1), partition{topicName, 0}
			s.Replicas, s.MinISR, s.Unsynced = 1, 1, unsynced
			w.begin(s)
			w.produce(name, true)
			w.run(time.Second, nil)
			w.machine(1).crash(true)
			w.expect("the node does not start", w.unrecovered)
			if epoch := w.checks.logNamed(name).state.LeaderEpoch; (epoch > 0) != (unsynced > 0) {
				t.Errorf("unsynced %v: leader epoch %d", unsynced, epoch)
			}
		})
		if r.Err != nil {
			t.Error(r.Err)
		}
	}
}

// TestOldCopyDoesNotLead: a broker returns on an old copy of its disk, and was the last in the ISR.
func TestOldCopyDoesNotLead(t *testing.T) {
	t.Parallel()
	for minISR, returnsFirst := range map[int]bool{1: false, 2: true} {
		r := simulate(Config{}, func(w *world) {
			s := plainShape(3)
			s.Roles, s.MinISR = layout(1, 0, 3), minISR
			w.begin(s)
			w.produce(partition{topicName, 0}, true)
			w.run(time.Second, nil)
			if !w.revertDisk(w.machine(4), returnsFirst) {
				t.Error("the disk is not reverted")
			}
		})
		if r.Err != nil {
			t.Error(minISR, r.Err)
		}
	}
}

// TestLogWithoutTopicID: a power loss can keep records of a new log and lose its topic id. If the
// topic was deleted and created again meanwhile, they must not become records of the new topic.
func TestLogWithoutTopicID(t *testing.T) {
	t.Parallel()
	r := simulate(Config{}, func(w *world) {
		name := scratchTopics[0]
		fill := func() {
			w.createTopic(newTopic(name, 1, 3))
			for range 5 {
				w.run(100*time.Millisecond, nil)
				w.operator.writeScratch()
			}
			w.run(100*time.Millisecond, nil)
		}
		w.begin(plainShape(3))
		fill()
		m := w.machine(w.controller().id%3 + 1)
		m.die(true)
		m.retired = true
		if err := m.disk.Remove(path.Join(dataDir, name+"-0", "partition.metadata")); err != nil {
			t.Fatal(err)
		}
		w.call(w.controller().id, clientPort, deleteTopics(name))
		fill()
		m.retired = false
		m.start()
		w.expect("replicas do not catch up", w.unequalReplicas)
		w.checks.compareAtEnd()
	})
	if r.Err != nil {
		t.Error(r.Err)
	}
}

// TestLeaderlessLogWithoutTopicID: also when the partition has no leader to copy from, a log without
// a topic id is kept only if its topic was not deleted. Node 3 is a voter and node 4 is only a broker.
func TestLeaderlessLogWithoutTopicID(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		node, other int32
		recreate    bool
	}{{3, 5, true}, {4, 5, true}, {3, 5, false}, {4, 5, false}} {
		r := simulate(Config{}, func(w *world) {
			name := partition{scratchTopics[0], 0}
			topic := newTopic(name.topic, -1, -1)
			topic.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{tc.other, tc.node}}}
			stop := func(m *machine) {
				m.die(true)
				m.retired = true
				w.await(recoveryTime, func() bool { b, _ := w.checks.newest.Broker(m.id); return b.Fenced })
			}
			s := plainShape(3)
			s.Roles = layout(0, 3, 2)
			w.begin(s)
			w.createTopic(topic)
			w.run(time.Second, nil)
			w.operator.writeScratch()
			w.run(time.Second, nil)
			m := w.machine(tc.node)
			stop(m)
			if err := m.disk.Remove(path.Join(dataDir, name.topic+"-0", "partition.metadata")); err != nil {
				t.Fatal(err)
			}
			want := int64(1)
			if tc.recreate {
				w.call(w.controller().id, clientPort, deleteTopics(name.topic))
				w.createTopic(topic)
				want = 0
			}
			stop(w.machine(tc.other))
			if created, _ := w.checks.newest.Topic(name.topic); created.Partitions[0].Leader != metadata.NoLeader {
				t.Fatal("the partition has a leader")
			}
			m.retired = false
			m.start()
			w.await(recoveryTime, func() bool { return m.up() && m.serves() })
			w.run(time.Second, nil)
			for _, r := range m.checked.replicas {
				if r.name == name && r.Log().LogEndOffset() == want {
					return
				}
			}
			t.Errorf("%+v: the node has no replica with %d records", tc, want)
		})
		if r.Err != nil {
			t.Error(tc, r.Err)
		}
	}
}

// TestLastRegisteredBroker: a broker leads in a new epoch after a restart also when the brokers of
// the other replicas are unregistered. They may come back with records that it has lost.
func TestLastRegisteredBroker(t *testing.T) {
	t.Parallel()
	r := simulate(Config{}, func(w *world) {
		s := plainShape(2)
		s.Roles, s.Replicas, s.MinISR = layout(0, 1, 1), 2, 1
		w.begin(s)
		w.createTopic(newTopic(topicName, 1, 2))
		w.run(time.Second, nil)
		w.machine(2).die(false)
		w.machine(2).retired = true
		w.unregister(w.machine(2))
		w.run(time.Second, nil)
		w.machine(1).crash(true)
		w.expect("the node does not start", w.unrecovered)
		w.produce(partition{topicName, 0}, true)
		w.run(time.Second, nil)
	})
	if r.Err != nil {
		t.Error(r.Err)
	}
}
