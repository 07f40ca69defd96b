package sim

import (
	"path"
	"testing"
	"time"
)

// TestSoleBrokerAfterLoss: a single node that may have lost records leads in a new epoch, so that
// consumers can detect the truncation (KIP-320). One that syncs every record keeps its epoch.
func TestSoleBrokerAfterLoss(t *testing.T) {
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

// TestLogWithoutTopicID: a power loss can keep records of a new log and lose its topic id. If the
// topic was deleted and created again meanwhile, they must not become records of the new topic.
func TestLogWithoutTopicID(t *testing.T) {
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

// TestLastRegisteredBroker: a broker leads in a new epoch after a restart also when the brokers of
// the other replicas are unregistered. They may come back with records that it has lost.
func TestLastRegisteredBroker(t *testing.T) {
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
