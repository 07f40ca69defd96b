package sim

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// The incidents of cluster/LEADERSHIP.md, at the default settings.

var (
	watched                  = partition{topicName, 0}
	threeCombined, dedicated = layout(0, 3, 0), layout(3, 0, 3)
)

// runStory runs a story in a cluster with writes, for several seeds. leader leads the watched partition.
func runStory(t *testing.T, roles []role, story func(w *world, leader *machine)) {
	t.Helper()
	for seed := range variants(4) {
		cfg := Config{Seed: seed}
		if testing.Verbose() && *seeds == 1 && seed == *first {
			cfg.Log = os.Stdout
		}
		if r := simulate(cfg, withLeader(roles, story)); r.Err != nil {
			t.Errorf("%v: %v", roles, r.Err)
		}
	}
}

// withLeader returns a history that starts a cluster with writes, and then runs a story.
func withLeader(roles []role, story func(w *world, leader *machine)) func(*world) {
	return func(w *world) {
		s := plainShape(3)
		s.Roles, s.Timeouts, w.pace = roles, []timeouts{defaultTimeouts}, 100*time.Millisecond
		s.Timeouts[0].ReplicaLag = kafkaTimeouts.ReplicaLag
		w.begin(s)
		w.createTopic(newTopic(topicName, partitions, 3))
		w.produce(watched, true)
		w.run(time.Second+w.upTo(time.Second), nil)
		story(w, w.machine(w.watchedState().Leader))
	}
}

func (w *world) watchedState() *metadata.Partition { return w.checks.logNamed(watched).state }

// cutFrom cuts a node from others. Clients still reach it.
func (w *world) cutFrom(m *machine, others []*machine) {
	for _, other := range others {
		if other != m {
			w.net.Cut(m.id, other.id)
			w.net.Cut(other.id, m.id)
		}
	}
}

func (w *world) awaitSuccessor(leader *machine, within time.Duration) {
	if !w.run(within, func() bool { return w.watchedState().Leader != leader.id }) {
		w.failf("broker %d still leads after %v", leader.id, within)
	}
}

// expectUnfenced fails if one of the brokers is fenced within d.
func (w *world) expectUnfenced(d time.Duration, brokers ...*machine) {
	w.run(d, func() bool {
		for _, m := range brokers {
			if b, _ := w.checks.newest.Broker(m.id); b.Fenced {
				w.failf("broker %d is fenced", m.id)
			}
		}
		return false
	})
}

// fetchAtEnd returns the error code that a consumer at the high watermark gets from a broker.
func (w *world) fetchAtEnd(m *machine) protocol.ErrorCode {
	replica, _ := m.Requests().Replicas.Partition(watched.topic, watched.index)
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = replica.HighWatermark(), 1<<20
	req.Version, req.Topics = 12, []kmsg.FetchRequestTopic{{Topic: watched.topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return protocol.ErrorCode(w.call(m.id, clientPort, req).(*kmsg.FetchResponse).Topics[0].Partitions[0].ErrorCode)
}

// TestPausedLeaderAcknowledgesNothingAlone: the producer checks that. Its request waits for the leader, which wakes up replaced.
func TestPausedLeaderAcknowledgesNothingAlone(t *testing.T) {
	t.Parallel()
	for _, roles := range [][]role{threeCombined, dedicated} {
		runStory(t, roles, pauseLeader)
	}
}

func pauseLeader(w *world, paused *machine) {
	w.produce(watched, false)
	w.run(2*time.Second, nil)
	w.cutFrom(paused, w.withRole(controllerRole)) // so that it does not learn of that first
	paused.freeze(12 * time.Second)
	w.run(11*time.Second, nil)
	w.awaitSuccessor(paused, time.Millisecond)
	w.produce(watched, false).leaders[watched] = leader{node: paused.id}
	w.run(3*time.Second, nil)
}

func TestLeaderCutFromControllers(t *testing.T) {
	t.Parallel()
	runStory(t, dedicated, func(w *world, leader *machine) {
		w.keepsAcksOne(func() {
			w.cutFrom(leader, w.withRole(controllerRole))
			w.expectUnfenced(8*time.Second, leader) // its followers hear from it
			w.awaitSuccessor(leader, 2*time.Second)
			w.run(3*time.Second, nil)
			if code := w.fetchAtEnd(leader); code != protocol.NotLeaderOrFollower {
				w.failf("a consumer of the replaced leader gets %s", code)
			}
			w.heal()
		})
	})
}

// TestIsolatedControllerGrantsNoLease: the producers check that a replaced leader acknowledges nothing.
func TestIsolatedControllerGrantsNoLease(t *testing.T) {
	t.Parallel()
	runStory(t, layout(2, 1, 2), func(w *world, leader *machine) {
		w.produce(watched, false)
		controller := w.controller()
		others := slices.DeleteFunc(slices.Clone(w.machines), func(m *machine) bool { return m == leader || m == controller })
		if w.cutFrom(leader, others); !leader.role.controller() {
			w.cutFrom(controller, others)
		}
		w.run(12*time.Second, nil)
	})
}

func TestWritesContinueWithoutControllers(t *testing.T) {
	t.Parallel()
	runStory(t, dedicated, func(w *world, leader *machine) {
		for _, m := range w.withRole(controllerRole) {
			m.die(false)
		}
		w.run(5*time.Second, nil)
		p := w.produce(watched, false)
		if all := w.acksIn(5 * time.Second); all < 50 || len(p.acked) < p.number-1 || p.number < 50 {
			w.failf("acknowledged: %d with acks=all, and %d of %d with acks=1", all, len(p.acked), p.number)
		}
		w.brokersExcept(leader)[0].die(false)
		w.run(5*time.Second, nil)
		if code := w.fetchAtEnd(leader); code != protocol.None {
			w.failf("a consumer gets %s, although the absent follower is down", code)
		}
	})
}

func TestHandoversDrain(t *testing.T) {
	t.Parallel()
	setState := func(w *world, m *machine, state operations.NodeState) {
		w.alterNodeState(operations.AlterNodeState{Node: m.id, State: state, Force: true})
	}
	for name, begin := range map[string]func(w *world, leader *machine){
		"shutdown":    func(_ *world, leader *machine) { leader.leave() },
		"maintenance": func(w *world, leader *machine) { setState(w, leader, operations.InMaintenance) },
		"move":        func(w *world, _ *machine) { w.reassignTo(watched, w.watchedState().Replicas[1:]) },
		"slow disk":   func(_ *world, leader *machine) { leader.slowDownDisk(50*time.Millisecond, 15*time.Second) },
		"preferred election": func(w *world, leader *machine) {
			w.reassignTo(watched, slices.Concat(w.watchedState().Replicas[1:], []int32{leader.id}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			runStory(t, threeCombined, func(w *world, leader *machine) {
				w.keepsAcksOne(func() {
					w.delayFetches(100 * time.Millisecond)
					w.run(time.Second, nil)
					begin(w, leader)
					w.awaitSuccessor(leader, 15*time.Second)
					w.run(time.Second, nil)
				})
			})
		})
	}
}

// TestOptionalHandoverIsGivenUp: producers do not wait for a follower that lags, and leadership moves when it has caught up.
func TestOptionalHandoverIsGivenUp(t *testing.T) {
	t.Parallel()
	runStory(t, dedicated, func(w *world, leader *machine) {
		w.keepsAcksOne(func() {
			target := slices.Concat(w.watchedState().Replicas[1:], []int32{leader.id})
			w.cutFrom(leader, []*machine{w.machine(target[0])})
			p := w.produce(watched, false)
			w.reassignTo(watched, target)
			if w.run(9*time.Second, nil); w.watchedState().Leader != leader.id || len(p.acked) < 130 {
				w.failf("%d records are acknowledged: %+v", len(p.acked), w.watchedState())
			}
			w.heal()
			w.awaitSuccessor(leader, 30*time.Second)
		})
	})
}

func TestShutdownPassesOverLaggingFollower(t *testing.T) {
	t.Parallel()
	runStory(t, dedicated, stopWithLaggingFollower)
}

func stopWithLaggingFollower(w *world, leader *machine) {
	w.keepsAcksOne(func() {
		w.cutFrom(leader, []*machine{w.machine(successor(w.watchedState(), leader.id))})
		w.run(time.Second, nil)
		leader.leave()
		w.awaitSuccessor(leader, 6*time.Second)
		w.heal()
	})
}

func TestCutAroundControllerFencesNoOtherBroker(t *testing.T) {
	t.Parallel()
	for _, roles := range [][]role{threeCombined, dedicated, layout(1, 0, 3), layout(0, 1, 2)} {
		for _, d := range []time.Duration{1100 * time.Millisecond, 2300 * time.Millisecond} {
			runStory(t, roles, func(w *world, _ *machine) {
				controller := w.controller()
				w.cutFrom(controller, w.withRole(brokerRole))
				w.AfterFunc(d, w.heal)
				w.expectUnfenced(d+3*time.Second, w.brokersExcept(controller)...)
			})
		}
	}
}

func TestVanishedLeaderIsReplacedQuickly(t *testing.T) {
	t.Parallel()
	for _, roles := range [][]role{threeCombined, dedicated} {
		runStory(t, roles, func(w *world, leader *machine) {
			w.net.Isolate(leader.id)
			w.awaitSuccessor(leader, 1500*time.Millisecond)
		})
	}
}

func TestUnreachableLeader(t *testing.T) {
	t.Parallel()
	runStory(t, dedicated, func(w *world, leader *machine) {
		w.cutFrom(leader, w.withRole(brokerRole))
		w.awaitSuccessor(leader, 9*time.Second)
		w.run(2*time.Second, nil)
		if gap := w.gaps(30 * time.Second)[watched.index]; gap > time.Second {
			w.failf("the partition takes no writes for %v", gap)
		}
		w.heal()
		w.runUntil("the preferred replica leads", func() bool { return w.watchedState().Leader == leader.id })
	})
	runStory(t, dedicated, func(w *world, leader *machine) { // it stays while it alone has acknowledged records
		w.keepsAcksOne(func() {
			w.cutFrom(leader, w.withRole(brokerRole))
			w.run(20*time.Second, nil)
			w.heal()
		})
	})
}

func TestKilledLeaderIsReplacedAtOnce(t *testing.T) {
	t.Parallel()
	for _, roles := range [][]role{threeCombined, dedicated} {
		runStory(t, roles, func(w *world, leader *machine) {
			leader.die(false)
			w.awaitSuccessor(leader, 150*time.Millisecond)
		})
	}
}

func TestRefusalNeedsAWitness(t *testing.T) {
	t.Parallel()
	runStory(t, dedicated, func(w *world, leader *machine) {
		w.cutFrom(leader, w.withRole(controllerRole))
		b, _ := w.checks.newest.Broker(leader.id)
		w.controller().Requests().Controller.Unreachable(b.ID, b.Epoch)
		w.expectUnfenced(4*time.Second, leader)
	})
}

func TestOverloadedBrokerIsNotFenced(t *testing.T) {
	t.Parallel()
	runStory(t, dedicated, func(w *world, leader *machine) {
		for _, ms := range []time.Duration{780, 780, 1500, 4000} {
			leader.freeze(ms * time.Millisecond)
			w.expectUnfenced((ms+500)*time.Millisecond, leader)
		}
		w.run(35*time.Second, nil)
		w.net.Isolate(leader.id)
		w.awaitSuccessor(leader, 1500*time.Millisecond)
	})
}

// TestShortCutLosesNothing: clients still reach the leader, which in some seeds is also the active controller.
func TestShortCutLosesNothing(t *testing.T) {
	t.Parallel()
	runStory(t, threeCombined, func(w *world, leader *machine) {
		w.keepsAcksOne(func() {
			w.run(2*time.Second, nil)
			w.cutFrom(leader, w.machines)
			w.run(7*time.Second, nil)
			w.heal()
			w.run(2*time.Second, nil)
		})
		w.net.Isolate(leader.id)
		w.awaitSuccessor(leader, metadata.KafkaSession+time.Second)
	})
}

func TestBrokersStopAndStartInTurn(t *testing.T) {
	t.Parallel()
	runStory(t, dedicated, func(w *world, leader *machine) {
		w.keepsAcksOne(func() {
			order := append(w.brokersExcept(leader), leader)
			w.stopInTurn(order...)
			w.startInTurn(order...)
		})
	})
}

// TestMoveAwaitsSilentFollower: neither the request nor the producers wait for it.
func TestMoveAwaitsSilentFollower(t *testing.T) {
	t.Parallel()
	runStory(t, dedicated, func(w *world, leader *machine) {
		w.keepsAcksOne(func() {
			target := w.watchedState().Replicas[1:]
			w.cutFrom(leader, []*machine{w.machine(target[0])})
			w.run(3*time.Second, nil)
			p := w.produce(watched, false)
			w.reassignTo(watched, target)
			if w.run(5*time.Second, nil); !w.watchedState().Reassigning() || len(p.acked) < 70 {
				w.failf("%d records are acknowledged: %+v", len(p.acked), w.watchedState())
			}
			w.heal()
			w.awaitSuccessor(leader, 5*time.Second)
		})
	})
}

// TestELRHasOnlyCompleteReplicas: an earlier release would elect any of its members.
func TestELRHasOnlyCompleteReplicas(t *testing.T) {
	t.Parallel()
	runStory(t, dedicated, func(w *world, leader *machine) {
		first := w.brokersExcept(leader)[0]
		first.die(false)
		w.runUntil("the ISR shrinks", func() bool { return len(w.watchedState().ISR) == 2 })
		for _, m := range w.brokersExcept(first) {
			m.die(false)
		}
		if w.run(time.Second, nil); slices.Contains(w.watchedState().ELR, first.id) {
			w.failf("broker %d has left an ISR that could commit: %+v", first.id, w.watchedState())
		}
	})
}

func TestCutBeforeFirstWriteLosesNothing(t *testing.T) {
	t.Parallel()
	runStory(t, dedicated, func(w *world, leader *machine) {
		w.keepsAcksOne(func() {
			w.cutFrom(leader, w.machines)
			w.awaitSuccessor(leader, 2*time.Second)
			w.heal()
			w.run(2*time.Second, nil)
		})
	})
}

func TestLateRefusalKeepsTheLongSession(t *testing.T) {
	t.Parallel()
	runStory(t, dedicated, func(w *world, leader *machine) {
		w.produce(watched, false)
		w.run(2*time.Second, nil)
		leader.freeze(time.Minute)
		w.run(2*time.Second, nil)
		leader.die(false)
		w.expectUnfenced(5*time.Second, leader)
	})
}

// TestSendingAwayKeepsAcquiredRecords: a leader that sends a share consumer away may stay the leader, and must still know what it
// has delivered.
func TestSendingAwayKeepsAcquiredRecords(t *testing.T) {
	t.Parallel()
	runStory(t, dedicated, func(w *world, leader *machine) {
		group, member, epoch := shareGroup, strings.Repeat("1", 36), int32(0)
		topic, _ := w.checks.newest.Topic(watched.topic)
		var delivered int64
		fetch := func() (p kmsg.ShareFetchResponseTopicPartition) {
			req := kmsg.NewPtrShareFetchRequest()
			req.Version, req.GroupID, req.MemberID, req.ShareSessionEpoch = 1, &group, &member, epoch
			req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords = 300, 1, 1<<20, 1000
			req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: topic.ID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}}
			epoch++
			for _, t := range w.call(leader.id, clientPort, req).(*kmsg.ShareFetchResponse).Topics {
				p = t.Partitions[0]
			}
			for _, a := range p.AcquiredRecords {
				if a.FirstOffset < delivered {
					w.failf("offset %d is delivered again while it is acquired", a.FirstOffset)
				}
				delivered = a.LastOffset + 1
			}
			return p
		}
		(&sharer{client: w.newClient("member of a share group"), name: member}).heartbeat()
		w.run(2*time.Second, nil)
		fetch()
		w.run(300*time.Millisecond, nil)
		w.cutFrom(leader, w.machines)
		w.run(8*time.Second, func() bool { return leader.Requests().Replicas.MayBeOutdated() })
		if len(fetch().AcquiredRecords) == 0 {
			w.failf("no record is delivered")
		}
		for range 2 { // a leader that has dropped its state would wait for the share coordinator
			if p := fetch(); p.ErrorCode != int16(protocol.NotLeaderOrFollower) || p.CurrentLeader.LeaderID != -1 {
				w.failf("a share consumer gets %s, with leader %d", protocol.ErrorCode(p.ErrorCode), p.CurrentLeader.LeaderID)
			}
		}
	})
}

// stopInTurn shuts nodes down, one after the other. They stay down.
func (w *world) stopInTurn(nodes ...*machine) {
	for _, m := range nodes {
		m.afterStop = m.cancelPendingStart
		m.leave()
		w.run(3*time.Second, nil)
	}
}

func (w *world) startInTurn(nodes ...*machine) {
	for _, m := range nodes {
		m.start()
		w.run(3*time.Second, nil)
	}
}

// TestHandoverDoubtsIncompleteELR: the successor takes no writes, so it cannot know that the ELR lacks acknowledged records.
func TestHandoverDoubtsIncompleteELR(t *testing.T) {
	t.Parallel()
	runStory(t, dedicated, func(w *world, _ *machine) {
		strict := partition{"strict", 0}
		w.createTopic(newTopic(strict.topic, 1, 3, "min.insync.replicas", "3"))
		p := w.produce(strict, false)
		w.run(time.Second, nil)
		leader := w.machine(w.checks.logNamed(strict).state.Leader)
		followers := w.brokersExcept(leader)
		w.stopInTurn(followers[0])
		p.stopped = true
		for range 20 { // each request goes to a random broker, which may be the stopped one
			w.alterNodeState(operations.AlterNodeState{Node: leader.id, State: operations.InMaintenance, Force: true})
		}
		w.runUntil("the follower leads", func() bool { return w.checks.logNamed(strict).state.Leader == followers[1].id })
		w.stopInTurn(leader, followers[1])
		w.startInTurn(followers[0], followers[1], leader)
		w.expectCommitted(p)
	})
}

func TestLastBrokerStopsLongAfterItsWrites(t *testing.T) {
	t.Parallel()
	runStory(t, layout(1, 0, 3), func(w *world, leader *machine) {
		p, followers := w.produce(watched, false), w.brokersExcept(leader)
		w.stopInTurn(followers...)
		p.stopped = true
		w.run(11*time.Minute, nil)
		w.stopInTurn(leader)
		w.startInTurn(append(followers, leader)...)
		w.expectCommitted(p)
	})
}
