package sim

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/tier/bucket"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

// In these histories nothing is wrong with the cluster, so no safeguard may refuse a request, delay it, or raise an alarm.

var oneNode = layout(0, 1, 0)

// runOrdinary runs a story on a new cluster with a bucket, and with the defaults of replication and of the backup.
func runOrdinary(t *testing.T, seed uint64, roles []role, story func(w *world)) {
	t.Helper()
	r := simulate(Config{Seed: seed}, func(w *world) {
		s := plainShape(1)
		s.Roles, s.Replicas, s.MinISR, s.Timeouts, s.Tiered = roles, 0, 0, []timeouts{defaultTimeouts}, true
		w.overrides.set((5 * time.Minute).Milliseconds(), "remote.log.backup.interval.ms", "remote.log.upload.max.delay.ms")
		w.begin(s)
		story(w)
	})
	if r.Err != nil {
		t.Errorf("%v, seed %d: %v", roles, seed, r.Err)
	}
}

// expectCalm fails if health has a problem during d, or a warning that lacks all the expected texts.
func (w *world) expectCalm(d time.Duration, expected ...string) {
	for end := w.Now().Add(d); w.Now().Before(end); w.run(500*time.Millisecond, nil) {
		health := w.status().Health
		warnings := slices.DeleteFunc(health.Warnings, func(warning string) bool {
			return slices.ContainsFunc(expected, func(text string) bool { return strings.Contains(warning, text) })
		})
		if !health.Healthy || len(warnings) > 0 {
			w.failf("health has the problems %q and the warnings %q", health.Problems, warnings)
		}
	}
}

// tryWrite sends one record with acks=all to a partition's leader.
func (w *world) tryWrite(to partition) protocol.ErrorCode {
	req := produceRequest(to, w.batch(recordbatch.BuilderConfig{}, []byte("key"), []byte("value")), nil)
	if r, ok := w.call(w.checks.logNamed(to).state.Leader, clientPort, req).(*kmsg.ProduceResponse); ok {
		return protocol.ErrorCode(r.Topics[0].Partitions[0].ErrorCode)
	}
	return protocol.RequestTimedOut
}

// expectWrite allows a retry only while the partition changes its leader, and for a second at most.
func (w *world) expectWrite(to partition) {
	var code protocol.ErrorCode
	w.await(time.Second, func() bool {
		code = w.tryWrite(to)
		return code != protocol.NotLeaderOrFollower && code != protocol.UnknownTopicOrPartition
	})
	if code != protocol.None {
		w.failf("a write to %s gets %v", to, code)
	}
}

// stopCleanly stops nodes at once.
func (w *world) stopCleanly(nodes ...*machine) {
	for _, m := range nodes {
		m.afterStop = m.cancelPendingStart
		m.leave()
	}
	w.runUntil("the nodes stop", func() bool { return !slices.ContainsFunc(nodes, (*machine).up) })
}

func (w *world) startAll(nodes ...*machine) {
	for _, m := range nodes {
		m.start()
	}
	w.expect("the cluster does not recover", w.degraded)
}

// The default min.insync.replicas rises with the replicas, and refuses no write on the way, or during a rolling restart.
func TestGrowthAndRollingRestartRefuseNoWrite(t *testing.T) {
	t.Parallel()
	for seed := range variants(3) {
		runOrdinary(t, seed, oneNode, func(w *world) {
			w.createTopic(newTopic(topicName, partitions, -1))
			write := func(d time.Duration) {
				for end := w.Now().Add(d); w.Now().Before(end); w.run(20*time.Millisecond, nil) {
					w.expectWrite(partition{topicName, w.rand.Int32N(partitions)})
				}
			}
			for range 2 {
				w.newMachine(brokerRole).start()
				write(w.upTo(5 * time.Second))
			}
			write(10 * time.Second)
			if p := w.watchedState(); len(p.ISR) != 3 {
				w.failf("the topic has not grown: %+v", p)
			}
			for _, m := range w.machines[1:] {
				w.stopCleanly(m)
				w.createTopic(newTopic("created-without-"+m.host(), 1, -1))
				w.expectWrite(partition{"created-without-" + m.host(), 0})
				write(2 * time.Second)
				w.startAll(m)
			}
			w.expectCalm(5 * time.Second)
		})
	}
}

// The default backup makes no client depend on the store, whether that has worked before or not.
func TestWorkGoesOnWithoutTheStore(t *testing.T) {
	t.Parallel()
	for _, roles := range [][]role{oneNode, threeCombined} {
		for _, used := range []time.Duration{0, 15 * time.Second} {
			runOrdinary(t, 1, roles, func(w *world) {
				w.run(used, nil)
				w.store.failures = 1
				for _, policy := range []string{"delete", "compact,delete", "delete"} { // the name is free again at once
					to := partition{scratchTopics[0], 0}
					w.expectDone(createTopics(newTopic(to.topic, 1, -1, "cleanup.policy", policy)))
					w.expectWrite(to)
					w.expectWrite(to)
					w.checks.logNamed(to).remote.deleted = 1
					w.expectDoneAt(w.checks.logNamed(to).state.Leader, &kmsg.DeleteRecordsRequest{
						Version: 2, TimeoutMillis: adminTimeoutMs, Topics: []kmsg.DeleteRecordsRequestTopic{{
							Topic: to.topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 1}},
						}},
					})
					w.expectDone(alterTopic(to.topic, "cleanup.policy", policy))
					w.expectDone(alterTopic(to.topic, "retention.ms", "3600000"))
					w.expectCalm(bucket.Lease/2, "writes nothing to the object store", "recovery point is overdue")
					w.expectWrite(to)
					w.expectDone(deleteTopics(to.topic))
				}
				w.store.heal()
				w.run(2*bucket.HeartbeatInterval, nil)
				w.expectCalm(time.Second)
			})
		}
	}
}

// A change to compaction is refused if only the bucket may have some records. A clean restart gives no reason to think so.
func TestRestartedTopicMayBeCompacted(t *testing.T) {
	t.Parallel()
	for _, roles := range [][]role{oneNode, threeCombined} {
		for _, storeFailures := range []float64{0, 1} {
			runOrdinary(t, 1, roles, func(w *world) {
				to := partition{scratchTopics[0], 0}
				w.createTopic(newTopic(to.topic, 1, -1))
				w.expectWrite(to)
				w.run(15*time.Second, nil)
				w.store.failures = storeFailures
				for _, m := range w.machines {
					w.stopCleanly(m)
					w.startAll(m)
				}
				w.expectWrite(to)
				w.run(2*time.Second, nil) // for the leaders' reports
				w.expectDone(alterTopic(to.topic, "cleanup.policy", "compact"))
			})
		}
	}
}

// A tool that sets a topic's settings again, one by one or all at once, changes nothing, and does not end the default backup.
func TestSameSettingsChangeNothing(t *testing.T) {
	t.Parallel()
	runOrdinary(t, 1, threeCombined, func(w *world) {
		for _, policy := range []string{"delete", "compact"} {
			name := scratchPrefix + policy
			w.createTopic(newTopic(name, 1, -1, "cleanup.policy", policy))
			w.expectWrite(partition{name, 0})
			before, _ := w.checks.newest.Topic(name)
			w.expectDone(alterTopic(name, "cleanup.policy", policy))
			w.expectDone(&kmsg.AlterConfigsRequest{Version: 2, Resources: []kmsg.AlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name,
				Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "cleanup.policy", Value: &policy}},
			}}})
			w.expectCalm(time.Second)
			if after, _ := w.checks.newest.Topic(name); !reflect.DeepEqual(after, before) || !w.checks.newest.HasDefaultBackup(after) {
				w.failf("the topic has changed from %+v to %+v", before, after)
			}
		}
	})
}

func (w *world) expectDone(req kmsg.Request) { w.expectDoneAt(w.operator.anyNode(), req) }

// expectDoneAt fails unless an admin request for one topic succeeds at its first attempt, within a second.
func (w *world) expectDoneAt(node int32, req kmsg.Request) {
	began, code := w.Now(), int16(protocol.RequestTimedOut)
	switch r := w.call(node, clientPort, req).(type) {
	case *kmsg.CreateTopicsResponse:
		code = r.Topics[0].ErrorCode
	case *kmsg.DeleteTopicsResponse:
		code = r.Topics[0].ErrorCode
	case *kmsg.DeleteRecordsResponse:
		code = r.Topics[0].Partitions[0].ErrorCode
	case *kmsg.AlterConfigsResponse:
		code = r.Resources[0].ErrorCode
	case *kmsg.IncrementalAlterConfigsResponse:
		code = r.Resources[0].ErrorCode
	}
	if took := w.Now().Sub(began); code != 0 || took > time.Second {
		w.failf("%s gets %v after %v", protocol.APIName(req.Key()), protocol.ErrorCode(code), took)
	}
}

// Clean restarts on either side of a link hold back no offset, change no setting, and leave nothing that would stop a promotion.
func TestLinkPassesCleanRestarts(t *testing.T) {
	t.Parallel()
	s := new(secondSite)
	s.run(t, func() {
		s.follows("a", 1, promptly)
		commit := s.startJob(jobID)
		before, _ := s.target.checks.newest.Topic(topicName)
		for i, w := range []*world{s.source, s.target} {
			for _, m := range w.machines {
				w.stopCleanly(m)
				w.startAll(m)
			}
			s.write(s.read, 1)
			s.follows("a", int64(2+i), promptly)
			w.run(promptly, nil) // the topic with one replica was offline, and the link may still say so
			s.target.expectCalm(promptly, "single replica", "min.insync.replicas=1")
		}
		if after, _ := s.target.checks.newest.Topic(topicName); !maps.Equal(after.Configs, before.Configs) {
			s.target.failf("the mirror's settings have changed from %v to %v", before.Configs, after.Configs)
		}
		if accepted, outcome := s.alter(operations.AlterLink{Action: operations.LinkPromote}); !accepted {
			s.target.failf("the promotion is refused: %s", outcome)
		}
		s.target.expect("the promotion does not complete", s.unpromoted)
		s.target.expectEnd(commit, protocol.None)
	})
}

// A link delays no group that the source lacks, and no group of a local topic, also while the source is down.
func TestLinkAdmitsItsOwnGroupsAtOnce(t *testing.T) {
	t.Parallel()
	s := new(secondSite)
	s.run(t, func() {
		w := s.target
		s.follows("a", 1, promptly)
		w.createTopic(newTopic("local", 1, -1))
		join := func(group, topic string) {
			req, began := rollingHeartbeat(group, 0).(*kmsg.ConsumerGroupHeartbeatRequest), w.Now()
			req.SubscribedTopicNames = []string{topic}
			r, _ := w.call(w.groupLog(group).state.Leader, clientPort, req).(*kmsg.ConsumerGroupHeartbeatResponse)
			if took := w.Now().Sub(began); r == nil || r.ErrorCode != 0 || took > time.Second {
				w.failf("group %s, which reads %s, gets %+v after %v", group, topic, r, took)
			}
		}
		join("new", topicName)
		s.source.stopCleanly(s.source.machines...)
		join("a", "local")
		join("newer", topicName)
		w.expectCalm(promptly, "single replica", "min.insync.replicas=1", "needs attention")
	})
}
