package sim

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

// secondSite is a link without random faults or clients. Each cluster has a controller, node 1, and the brokers 2 to 4.
// The source has topicName, which groups read, and a topic with one replica on broker 4, which nobody reads.
type secondSite struct {
	*clusterLink
	// prepare, if not nil, sees both clusters before they start.
	prepare func(source, target *shape)
	// read and unread are the partitions of the two topics.
	read, unread partition
}

const (
	// promptly is how long a change of an offset may take without a fault.
	promptly = 8 * time.Second
	// copyRetention is offsets.retention.minutes of the target.
	copyRetention = time.Minute
)

func (s *secondSite) run(t *testing.T, story func()) {
	t.Helper()
	if r := simulate(Config{Seed: 1}, func(w *world) { s.tell(w, story) }); r.Err != nil {
		t.Error(r.Err)
	}
}

// tell starts both clusters and the link, and runs a story. w becomes the source.
func (s *secondSite) tell(w *world, story func()) {
	s.clusterLink = newClusterLink(w, w.newNeighbor(), linkPlan{})
	s.settings.Rate, s.settings.SkipDeleted, s.read, s.unread = 0, nil, partition{topicName, 0}, partition{"unread", 0}
	defer func() {
		for _, m := range slices.Concat(s.source.machines, s.target.machines) {
			m.abandonLinks()
		}
	}()
	source := plainShape(1)
	source.Roles = layout(1, 0, 3)
	target := source
	s.target.overrides.set(1, "offsets.retention.minutes")
	s.target.overrides.set(2000, "offsets.retention.check.interval.ms")
	if s.prepare != nil {
		s.prepare(&source, &target)
	}
	s.source.begin(source)
	s.target.begin(target)
	w.createTopic(placed(topicName, 2, 3))
	w.createTopic(placed(s.unread.topic, 4))
	s.write(s.read, 10)
	s.write(s.unread, 1)
	w.call(2, clientPort, &kmsg.FindCoordinatorRequest{CoordinatorKey: "any"})
	w.expect("the source has no coordinators", func() string { return unless(w.groupLog("any") != nil) + w.unrecovered() })
	s.target.expect("the link does not create its mirrors", s.create)
	story()
}

func unless(met bool) string {
	if met {
		return ""
	}
	return "not yet"
}

// placed returns a topic with one partition.
func placed(name string, replicas ...int32) kmsg.CreateTopicsRequestTopic {
	t := newTopic(name, -1, -1, "min.insync.replicas", "1")
	t.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}
	return t
}

// write adds records to a partition of the source.
func (s *secondSite) write(to partition, records int) {
	w := s.source
	known := w.checks.logNamed(to)
	end := known.end() + int64(records)
	w.expect("the source takes no records", func() string {
		w.call(known.state.Leader, clientPort, produceRequest(to, w.batch(recordbatch.BuilderConfig{}, nil, []byte("value")), nil))
		return unless(known.end() >= end)
	})
}

// commit commits an offset at the source.
func (s *secondSite) commit(group string, offset int64) {
	w := s.source
	w.expect("the source takes no offset", func() string {
		r, _ := w.call(w.groupLog(group).state.Leader, clientPort, commitRequest(group, offset)).(*kmsg.OffsetCommitResponse)
		return unless(r != nil && r.Topics[0].Partitions[0].ErrorCode == 0)
	})
}

// expectCopy fails unless the target shows an offset, or -1 for none, in time.
func (s *secondSite) expectCopy(group string, offset int64, within time.Duration) {
	w, began := s.target, s.target.Now()
	w.await(within, func() bool { return w.groupLog(group) != nil && w.offsetOf(group) == offset })
	if got, took := w.offsetOf(group), w.Now().Sub(began); got != offset || took > within+time.Second {
		w.failf("after %v, group %s has offset %d, expected %d: %s", took, group, got, offset, s.notCopied())
	}
}

// follows commits an offset, and expects its copy.
func (s *secondSite) follows(group string, offset int64, within time.Duration) {
	s.commit(group, offset)
	s.expectCopy(group, offset, within)
}

// keeps fails unless the target shows an offset for the whole time.
func (s *secondSite) keeps(group string, offset int64, d time.Duration) {
	for end := s.target.Now().Add(d); s.target.Now().Before(end); s.target.run(time.Second, nil) {
		if got := s.target.offsetOf(group); got != offset {
			s.target.failf("the offset of group %s changes from %d to %d: %s", group, offset, got, s.notCopied())
		}
	}
}

// notCopied returns that part of the link's status, as JSON.
func (s *secondSite) notCopied() string {
	var text []byte
	s.target.expect("the link has no status", func() string {
		done := false
		askAboutLinks(s.target, &protocol.DescribeLinksRequest{}, operations.DescribeLinks{}, func(r *operations.Links, _ string) {
			if done = true; r != nil {
				text, _ = json.Marshal(r.Links[0].NotCopied)
			}
		})
		s.target.run(recoveryTime, func() bool { return done })
		return unless(text != nil)
	})
	return string(text)
}

// expectNamed fails unless the status and a failover name an omission, and a planned promotion is refused.
func (s *secondSite) expectNamed(text string) {
	w := s.target
	w.expect("the omission is not named", func() string {
		_, failover := s.alter(operations.AlterLink{Action: operations.LinkFailover, ValidateOnly: true})
		if status := s.notCopied(); !strings.Contains(status, text) || !strings.Contains(failover, text) {
			return fmt.Sprintf("%q is not in both %s and %s", text, status, failover)
		}
		return ""
	})
	if accepted, _ := s.alter(operations.AlterLink{Action: operations.LinkPromote, ValidateOnly: true}); accepted {
		w.failf("a planned promotion is accepted")
	}
}

func (s *secondSite) failOver() {
	s.target.expect("the failover does not begin", func() string {
		accepted, _ := s.alter(operations.AlterLink{Action: operations.LinkFailover})
		return unless(accepted)
	})
	s.target.expect("the failover does not complete", s.unpromoted)
}

// groupOn returns a group whose partition of the offsets topic meets a condition.
func (w *world) groupOn(wanted func(*metadata.Partition) bool) string {
	for _, name := range []string{"a", "b"} {
		if wanted(w.groupLog(name).state) {
			return name
		}
	}
	w.failf("no group has such a coordinator")
	return ""
}

// restart starts a node again, with a clock that is off by skew.
func (s *secondSite) restart(m *machine, skew time.Duration) {
	m.die(false)
	m.skew = skew
	m.start()
	m.w.expect("the cluster does not recover", m.w.unrecovered)
}

func singleReplicas(sh *shape) { sh.Replicas, sh.MinISR = 1, 1 }

// exclude does without a topic.
func (s *secondSite) exclude(topic string) {
	s.settings.ExcludeTopics = []string{topic}
	s.target.expect("the link does not change", func() string {
		accepted, _ := s.alter(operations.AlterLink{Action: operations.LinkAlter, Settings: &s.settings})
		return unless(accepted)
	})
}

func TestOffsetsPassADeletedTopic(t *testing.T) {
	t.Parallel()
	var s secondSite
	s.run(t, func() {
		s.follows("a", 1, promptly)
		s.source.call(2, clientPort, deleteTopics(s.unread.topic))
		s.follows("a", 2, 3*promptly)
	})
}

// The output of a group may be in a mirror that the promotion leaves out, and a failover may follow.
func TestPartialPromotionPassesNoMissingRecords(t *testing.T) {
	t.Parallel()
	var s secondSite
	s.run(t, func() {
		s.place(s.read, 2, 3)
		s.follows("a", 1, promptly)
		s.place(s.unread, 4)
		s.alter(operations.AlterLink{Action: operations.LinkAlter, Settings: &operations.LinkSettings{
			Source: s.settings.Source, Topics: s.settings.Topics, Rate: 10,
		}})
		for range 4 {
			s.source.call(4, clientPort, produceRequest(s.unread, s.source.batch(recordbatch.BuilderConfig{}, nil, make([]byte, 3000)), nil))
		}
		s.commit("a", 2)
		s.target.expect("the promotion is refused for another reason", func() string {
			accepted, outcome := s.alter(operations.AlterLink{Action: operations.LinkPromote, Topics: []string{topicName}})
			if accepted {
				s.target.failf("the promotion does not wait: %s", outcome)
			}
			return unless(strings.Contains(outcome, "groups wait for partition 0"))
		})
		s.keeps("a", 1, promptly)
	})
}

// Each batch uses up the rate for half a minute.
func TestLinkWaitsForARateLimitedMirror(t *testing.T) {
	t.Parallel()
	var s secondSite
	s.prepare = func(_, _ *shape) { s.settings.Rate = 100 }
	s.run(t, func() {
		s.follows("a", 1, 30*time.Second)
		w := s.source
		for range 4 {
			w.call(4, clientPort, produceRequest(s.unread, w.batch(recordbatch.BuilderConfig{}, nil, make([]byte, 3000)), nil))
		}
		s.commit("a", 2)
		s.keeps("a", 1, time.Minute)
		s.expectCopy("a", 2, time.Minute)
	})
}

func TestLinkWaitsForALeaderlessMirror(t *testing.T) {
	t.Parallel()
	s := secondSite{prepare: func(_, target *shape) { singleReplicas(target) }}
	s.run(t, func() {
		s.follows("a", 1, promptly)
		s.follows("b", 1, promptly)
		w := s.target
		down := w.leaderMachine(s.unread)
		group := w.groupOn(func(p *metadata.Partition) bool { return p.Leader != down.id })
		down.die(false)
		s.write(s.unread, 1)
		s.commit(group, 2)
		s.keeps(group, 1, time.Minute)
		s.expectNamed("groups wait for partition 0")
		down.start()
		s.expectCopy(group, 2, recoveryTime)
	})
}

func TestLinkPassesALeaderlessCoordinatorHere(t *testing.T) {
	t.Parallel()
	s := secondSite{prepare: func(_, target *shape) { singleReplicas(target) }}
	s.run(t, func() {
		s.follows("a", 1, promptly)
		s.follows("b", 1, promptly)
		w, reader := s.target, s.target.leaderMachine(s.read).id
		lost := w.groupOn(func(p *metadata.Partition) bool { return p.Leader != reader })
		down := w.machine(w.groupLog(lost).state.Leader)
		other := w.groupOn(func(p *metadata.Partition) bool { return p.Leader != down.id })
		s.exclude(s.unread.topic)
		down.die(false)
		w.run(5*time.Second, nil)
		s.follows(other, 2, 25*time.Second)
		s.expectNamed("its coordinator here is not available")
	})
}

// Broker 2 leads the only topic that counts.
func TestLinkPassesAnUnreachableBroker(t *testing.T) {
	t.Parallel()
	for id := int32(3); id <= 4; id++ {
		var s secondSite
		s.run(t, func() {
			group := s.source.groupOn(func(p *metadata.Partition) bool { return p.Leader != id })
			s.exclude(s.unread.topic)
			s.follows(group, 1, promptly)
			s.sever(s.target.machines, []*machine{s.source.machine(id)})
			s.follows(group, 2, 35*time.Second) // after a timeout
			s.follows(group, 3, promptly)
			s.expectNamed(fmt.Sprintf("the groups of broker %d are unknown", id))
			s.heal()
			s.target.expect("the broker stays named", func() string { return unless(!strings.Contains(s.notCopied(), "groups of broker")) })
		})
	}
}

// place moves a mirror to other brokers.
func (s *secondSite) place(name partition, replicas ...int32) {
	w, known := s.target, s.target.checks.logNamed(name)
	topic := kmsg.AlterPartitionAssignmentsRequestTopic{
		Topic: name.topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}},
	}
	w.operator.order(&kmsg.AlterPartitionAssignmentsRequest{
		TimeoutMillis: adminTimeoutMs, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{topic},
	})
	w.expect("the mirror does not move", func() string {
		return unless(slices.Equal(known.state.Replicas, replicas) && len(known.state.ISR) == len(replicas))
	})
}

// cutFetcher cuts the leader of a mirror from the source, but not the link's coordinator.
func (s *secondSite) cutFetcher(name partition) {
	w := s.target
	s.place(name, 4)
	w.run(2*time.Second, nil)
	s.sever([]*machine{w.machine(4)}, s.source.machines)
}

func TestExcludedMirrorGetsOnlyOffsetsThatItHas(t *testing.T) {
	t.Parallel()
	var s secondSite
	s.run(t, func() {
		s.follows("a", 1, promptly)
		s.exclude(s.read.topic)
		s.cutFetcher(s.read)
		s.write(s.read, 5)
		s.follows("a", 9, 25*time.Second)
		s.commit("a", 15)
		s.keeps("a", 9, 20*time.Second)
		s.heal()
		s.expectCopy("a", 15, recoveryTime)
	})
}

func (s *secondSite) deleteGroup(group string) {
	req := &kmsg.DeleteGroupsRequest{Groups: []string{group}}
	r, _ := s.source.call(s.source.groupLog(group).state.Leader, clientPort, req).(*kmsg.DeleteGroupsResponse)
	if r == nil || r.Groups[0].ErrorCode != 0 {
		s.source.failf("the group is not deleted: %+v", r)
	}
}

func TestLinkForgetsAGroup(t *testing.T) {
	t.Parallel()
	var s secondSite
	s.run(t, func() {
		s.follows("a", 1, promptly)
		s.follows("b", 1, promptly)
		live := s.target.groupLog("b")
		written := live.end()
		s.deleteGroup("a")
		s.keeps("a", 1, copyRetention)
		s.expectCopy("a", -1, 25*time.Second)
		if s.keeps("b", 1, copyRetention); live.end() != written {
			s.target.failf("an unchanged offset is written %d times", live.end()-written)
		}
	})
}

func TestLinkForgetsAGroupOverRestarts(t *testing.T) {
	t.Parallel()
	var s secondSite
	s.run(t, func() {
		s.follows("a", 1, promptly)
		s.deleteGroup("a")
		for range 6 {
			s.target.run(copyRetention/2, nil)
			for _, m := range s.target.withRole(brokerRole) {
				s.restart(m, 0)
			}
		}
		s.expectCopy("a", -1, 0)
	})
}

func TestOffsetsFlowAfterAWrongClock(t *testing.T) {
	t.Parallel()
	for name, roles := range map[string][]role{"one of four nodes": layout(1, 0, 3), "the only node": layout(0, 1, 0)} {
		t.Run(name, func(t *testing.T) {
			s := secondSite{prepare: func(_, target *shape) {
				singleReplicas(target)
				target.Roles = roles
			}}
			s.run(t, func() {
				s.follows("a", 1, promptly)
				for i, m := range s.target.withRole(brokerRole) {
					s.restart(m, 24*time.Hour)
					s.follows("a", int64(2*i+2), 2*promptly)
					s.restart(m, 0)
					s.follows("a", int64(2*i+3), 2*promptly)
				}
			})
		})
	}
}

func TestNoCopyLiesPastTheCut(t *testing.T) {
	t.Parallel()
	s := secondSite{prepare: func(_, target *shape) { target.MinISR = 1 }}
	s.run(t, func() {
		w := s.target
		s.follows("a", 10, promptly)
		known := w.checks.logNamed(s.read)
		s.place(s.read, 3, 4)
		w.machine(4).die(false)
		s.write(s.read, 5)
		s.follows("a", 15, recoveryTime)
		s.severAll()
		w.machine(4).start()
		w.net.Cut(4, 3)
		s.applyCuts()
		w.run(5*time.Second, nil)
		w.machine(3).die(false)
		known.givenUp = true
		w.expect("an unclean election fails", func() string {
			w.call(4, clientPort, electLeaders(uncleanElection, s.read))
			return unless(known.state.Leader == 4)
		})
		w.heal()
		w.machine(3).start()
		s.applyCuts()
		s.failOver()
		s.expectCopy("a", 10, 0)
		for _, m := range w.withRole(brokerRole) {
			s.restart(m, 0)
		}
		s.expectCopy("a", 10, 0)
	})
}
