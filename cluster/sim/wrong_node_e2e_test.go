//go:build e2e

package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/tier/manifest"
)

var mistakes = []mistake{
	shortRetention, clockAhead, clockBehind, longRetention,
	{key: "log.retention.bytes", value: "1", health: "log.retention.bytes=1, but broker"},
	{key: "log.cleanup.policy", value: "compact", health: "log.cleanup.policy=compact, but broker"},
	{key: "offsets.retention.minutes", value: "1", health: "offsets.retention.minutes=1, but broker"},
}

func TestOneWrongNode(t *testing.T) {
	for i, k := range mistakes {
		t.Run(k.String(), func(t *testing.T) {
			t.Parallel()
			for n := range variants(max(6, *seeds)) {
				seed := *first + n + uint64(i)
				s := plainShape(3)
				s.Roles, s.Tiered = [][]role{threeCombined, dedicated, layout(0, 1, 2)}[seed%3], seed%2 == 1
				runExpiring(t, seed, s, func(e *expiring) { e.liveWith(k) })
			}
		})
	}
}

func TestNewBrokerIsHeldBack(t *testing.T) {
	for _, k := range []mistake{shortRetention, longRetention, noAuthorizer, noBucket} {
		t.Run(k.String(), func(t *testing.T) {
			t.Parallel()
			s := plainShape(3)
			s.Balances, s.Authorizer, s.Tiered, s.Racks = true, true, true, 4
			runExpiring(t, 0, s, func(e *expiring) {
				m := e.join(k)
				e.restart(e.controller(), mistake{})
				e.restart(m, k)
				e.createTopic(newTopic("later", 8, 3))
				e.expectExpiry(nil, agingTopic, singleTopic)
				if n := len(m.checked.replicas); n > 0 {
					e.failf("the new broker has %d replicas", n)
				}
				e.expectHealth(false, k.health)
				e.expectRecoveryPoint()
				if k.key == noAuthorizer.key {
					e.expectRefusal("Broker 4 is held back", createTopics(newTopic("everywhere", 4, 4)))
					assigned := newTopic("assigned", -1, -1)
					assigned.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{m.id}}}
					e.expectRefusal(k.health, createTopics(assigned))
					e.expectRefusal(k.health, &kmsg.AddRaftVoterRequest{
						TimeoutMillis: 1000, VoterID: m.id, VoterDirectoryID: [16]byte{1},
						Listeners: []kmsg.AddRaftVoterRequestListener{{Name: controllerListener, Host: m.host(), Port: controllerPort}},
					})
				} else {
					e.createTopic(newTopic("everywhere", 4, 4))
				}
				e.run(10*time.Second, nil)
				if slices.ContainsFunc(m.checked.replicas, func(r *checkedReplica) bool { return r.state.Leader == m.id }) {
					e.failf("the new broker leads")
				}
				e.restart(m, mistake{})
				e.expectHealth(true, "")
				if !e.await(recoveryTime, func() bool { return len(m.checked.replicas) > 4 }) {
					e.failf("the corrected broker is not filled")
				}
			})
		})
	}
}

// TestOneNodeDoesNotShortenTheGracePeriod: broker 1 is the one that removes deleted topics from the bucket.
func TestOneNodeDoesNotShortenTheGracePeriod(t *testing.T) {
	t.Parallel()
	const key, grace = "remote.log.delete.grace.ms", 5 * time.Minute
	s := plainShape(3)
	s.Tiered = true
	runExpiring(t, 0, s, func(e *expiring) {
		e.overrides.set(grace.Milliseconds(), key)
		for i, k := range []mistake{{key: key, value: "0"}, {}, {}} {
			e.restart(e.machines[i], k)
		}
		topic, _ := e.checks.newest.Topic(agingTopic)
		removed := func() bool { return len(e.store.Keys(manifest.TopicPrefix(topic.ID))) == 0 }
		e.call(1, clientPort, deleteTopics(agingTopic))
		if e.run(grace-time.Minute, nil); removed() {
			e.failf("the topic leaves the bucket too early")
		}
		if e.run(grace, nil); !removed() {
			e.failf("the topic stays in the bucket")
		}
	})
}

// liveWith makes a mistake on a broker, adds further faults, and corrects the mistake in a rolling restart.
func (e *expiring) liveWith(k mistake) {
	wrong := pick(e.world, e.withRole(brokerRole)...)
	e.restart(wrong, k)
	for range 3 {
		e.write()
		e.run(5*time.Second, nil)
		victims := pick(e.world, e.machines, []*machine{e.controller()}, []*machine{pick(e.world, e.machines...)})
		for _, m := range victims {
			m.crash(e.chance(0.5))
		}
		e.expect("the cluster does not recover", e.degraded)
		e.run(10*time.Second, nil)
	}
	e.expectExpiry(wrong, agingTopic, singleTopic)
	e.expectOffsets()
	e.expectHealth(k.skew == 0, k.health)
	e.write()
	for _, m := range e.machines {
		e.restart(m, mistake{})
	}
	e.expectHealth(true, "")
	e.expectExpiry(nil, agingTopic, singleTopic)
	e.expectOffsets()
}
