package sim

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol/recordbatch"
)

// In these stories, one node has a wrong settings file or a wrong clock. Nothing may expire early, and what is due must expire.

const (
	keptFor = 90 * time.Second // the retention of the other nodes
	year    = 365 * 24 * time.Hour
	// agingTopic may be tiered, singleTopic has one replica, and stampedTopic takes its timestamps from the brokers.
	agingTopic, singleTopic, stampedTopic = "aging", "single", "stamped"
)

// A mistake changes a node before it starts. health is what the cluster must then say.
type mistake struct {
	key, value string
	skew       time.Duration
	health     string
}

var (
	shortRetention = mistake{key: "log.retention.ms", value: "1000", health: "log.retention.ms=1000, but broker"}
	longRetention  = mistake{key: "log.retention.ms", value: "-1", health: "log.retention.ms=-1, but broker"}
	clockAhead     = mistake{skew: year, health: "the clock of node"}
	clockBehind    = mistake{skew: -year, health: "the clock of node"}
	noAuthorizer   = mistake{key: "authorizer.class.name", health: "has no authorizer.class.name, but broker 3 has authorizer.class.name=org."}
	noBucket       = mistake{key: "remote.log.storage.url", health: "storage.url, but broker 3 has remote.log.storage.url=file:///store"}
)

func (k mistake) String() string { return fmt.Sprintf("%s=%s,skew=%v", k.key, k.value, k.skew) }

func (k mistake) apply(m *machine) {
	if m.skew, m.overrides = k.skew, nil; k.key != "" {
		m.overrides.set(k.value, k.key)
	}
}

// expiring is a world whose records expire.
type expiring struct {
	*world
	retention time.Duration // the least for which records must stay
	written   map[partition][]exposure
	groups    *committer
}

// runExpiring runs a story in a cluster that has records and group offsets.
func runExpiring(t *testing.T, seed uint64, s shape, story func(e *expiring)) {
	t.Helper()
	cfg := Config{Seed: seed}
	if testing.Verbose() && *seeds == 1 {
		cfg.Log = os.Stdout
	}
	r := simulate(cfg, func(w *world) {
		w.pace, s.Compacts = time.Second, true
		w.overrides.set(keptFor.Milliseconds(), "log.retention.ms")
		w.overrides.set(2000, "log.retention.check.interval.ms", "offsets.retention.check.interval.ms")
		w.begin(s)
		tiered := fmt.Sprint(s.Tiered)
		w.createTopic(newTopic(topicName, partitions, -1, "retention.ms", "-1")) // for the groups
		w.createTopic(newTopic(agingTopic, 3, -1, "remote.storage.enable", tiered))
		w.createTopic(newTopic(stampedTopic, 3, -1, "message.timestamp.type", "LogAppendTime"))
		w.createTopic(newTopic(singleTopic, 3, 1, "min.insync.replicas", "1"))
		e := &expiring{world: w, retention: keptFor, written: map[partition][]exposure{}, groups: &committer{client: w.newClient("groups")}}
		e.watch()
		e.write()
		story(e)
	})
	if r.Err != nil {
		t.Errorf("%v: %v", s.Roles, r.Err)
	}
}

// write adds a record with the same key to each partition, and commits offsets for new groups.
func (e *expiring) write() {
	for name := range partitionsOf(e.checks.newest) {
		if strings.HasPrefix(name.topic, "__") {
			continue
		}
		e.expect("a record is refused", func() string {
			sent, req := e.Now().UnixMilli(), produceRequest(name, e.batch(recordbatch.BuilderConfig{}, []byte("key"), []byte("v")), nil)
			r, ok := e.call(e.checks.logNamed(name).state.Leader, clientPort, req).(*kmsg.ProduceResponse)
			if !ok || r.Topics[0].Partitions[0].ErrorCode != 0 {
				return fmt.Sprintf("%s: %+v", name, r)
			}
			e.written[name] = append(e.written[name], exposure{r.Topics[0].Partitions[0].BaseOffset, sent})
			return ""
		})
	}
	for range partitions {
		group := fmt.Sprint("group-", len(e.groups.groups))
		e.expect("an offset is refused", func() string {
			node := e.operator.anyNode()
			e.call(node, clientPort, &kmsg.FindCoordinatorRequest{CoordinatorKey: group})
			if r, ok := e.call(node, clientPort, commitRequest(group, 1)).(*kmsg.OffsetCommitResponse); ok &&
				r.Topics[0].Partitions[0].ErrorCode == 0 {
				return ""
			}
			return group
		})
		e.groups.groups = append(e.groups.groups, stored{group: group, acked: 1})
	}
}

// watch checks every second that no replica has deleted or compacted a record too early.
func (e *expiring) watch() {
	e.eachRecord(func(m *machine, r *checkedReplica, record exposure) {
		age, log := e.Now().Sub(time.UnixMilli(record.at)), r.Log()
		if age >= e.retention || record.offset >= r.HighWatermark() {
			return
		}
		local := e.checks.read(m, r, record.offset)
		compacted := record.offset >= log.LocalLogStartOffset() && (len(local) == 0 || local[0].BaseOffset() != record.offset)
		if compacted || record.offset < log.LogStartOffset() {
			e.failf("%s: node %d has removed offset %d after only %v", r.name, m.id, record.offset, age)
		}
	})
	e.AfterFunc(time.Second, e.watch)
}

func (e *expiring) eachRecord(visit func(*machine, *checkedReplica, exposure)) {
	for _, m := range e.machines {
		if !m.up() || m.leaving {
			continue
		}
		for _, r := range m.checked.replicas {
			for _, record := range e.written[r.name] {
				visit(m, r, record)
			}
		}
	}
}

// expectExpiry waits until the records of some topics are due, and checks that they leave all running nodes but spared.
func (e *expiring) expectExpiry(spared *machine, topics ...string) {
	e.run(e.retention+10*time.Second, nil)
	e.eachRecord(func(m *machine, r *checkedReplica, record exposure) {
		if m != spared && slices.Contains(topics, r.name.topic) && record.offset >= r.Log().LogStartOffset() {
			e.failf("%s: node %d still has offset %d", r.name, m.id, record.offset)
		}
	})
}

func (e *expiring) expectOffsets() {
	e.groups.idle = false
	if e.groups.read(0); !e.await(recoveryTime, func() bool { return e.groups.idle }) {
		e.failf("the groups' offsets cannot be read")
	}
}

// restart restarts a node with a mistake, which may be none.
func (e *expiring) restart(m *machine, k mistake) {
	m.afterStop = func() { k.apply(m) }
	m.leave()
	e.run(time.Minute, func() bool { return !m.up() })
	e.run(time.Minute, func() bool { return m.up() && m.serves() })
	e.run(10*time.Second, nil) // until it leads again
}

// expectHealth waits for a verdict, and for a problem or warning with a text. "" stands for none about a difference.
func (e *expiring) expectHealth(healthy bool, text string) {
	e.expect(fmt.Sprintf("the cluster is not healthy=%t with %q", healthy, text), func() string {
		h := e.status().Health
		said := fmt.Sprint(h.Problems, h.Warnings)
		if h.Healthy == healthy && strings.Contains(said, text) && strings.Contains(said, ", but ") == (text != "") {
			return ""
		}
		return said
	})
}

func (e *expiring) expectRefusal(text string, req kmsg.Request) {
	if resp, err := json.Marshal(e.call(e.withRole(brokerRole)[0].id, clientPort, req)); !strings.Contains(string(resp), text) {
		e.failf("%T is not refused with %q: %s %v", req, text, resp, err)
	}
}

func alterBroker(name, key, value string) kmsg.Request {
	req := alterTopic(name, key, value).(*kmsg.IncrementalAlterConfigsRequest)
	req.Resources[0].ResourceType = kmsg.ConfigResourceTypeBroker
	return req
}

func (e *expiring) join(k mistake) *machine {
	m := e.newMachine(brokerRole)
	k.apply(m)
	m.start()
	e.expect("a new broker does not start", e.unrecovered)
	return m
}

func TestWrongClockOfTheController(t *testing.T) {
	t.Parallel()
	for _, k := range []mistake{clockAhead, clockBehind} {
		s := plainShape(3)
		s.Roles = layout(1, 0, 3)
		runExpiring(t, 0, s, func(e *expiring) {
			e.restart(e.machine(1), k)
			e.expectHealth(false, "the clock of node 1")
			e.write()
			e.expectExpiry(nil, agingTopic, singleTopic, stampedTopic)
		})
	}
}

// TestOneOfTwoIsWrong: there is no majority, and the other broker is down when the wrong one starts.
func TestOneOfTwoIsWrong(t *testing.T) {
	t.Parallel()
	for _, k := range []mistake{clockAhead, shortRetention} {
		s := plainShape(2)
		s.Roles, s.Replicas, s.MinISR = layout(0, 1, 1), 2, 1
		runExpiring(t, 0, s, func(e *expiring) {
			e.machine(2).die(false)
			e.run(5*time.Second, nil)
			e.restart(e.machine(1), k)
			e.machine(2).start()
			e.expectExpiry(nil, agingTopic, singleTopic)
		})
	}
}

// TestStoppedBrokerDecidesTheRetention: of two brokers, the one that keeps more decides.
func TestStoppedBrokerDecidesTheRetention(t *testing.T) {
	t.Parallel()
	s := plainShape(2)
	s.Roles, s.Replicas, s.MinISR = layout(0, 1, 1), 2, 1
	runExpiring(t, 0, s, func(e *expiring) {
		e.restart(e.machine(2), longRetention)
		e.expectHealth(true, longRetention.health)
		e.machine(2).die(false)
		e.expect("the difference is no problem", func() string {
			if said := fmt.Sprint(e.status().Health.Problems); !strings.Contains(said, longRetention.health) {
				return said
			}
			return ""
		})
		e.call(1, clientPort, alterBroker("", longRetention.key, fmt.Sprint(keptFor.Milliseconds())))
		e.expectExpiry(nil, agingTopic)
	})
}

func TestNewBrokersDoNotOutvoteTheFirst(t *testing.T) {
	t.Parallel()
	s := plainShape(1)
	s.Roles, s.Replicas, s.MinISR = layout(1, 0, 1), 1, 1
	runExpiring(t, 0, s, func(e *expiring) {
		e.join(shortRetention)
		e.join(shortRetention)
		e.createTopic(newTopic("everywhere", 3, 3))
		e.write()
		e.expectRefusal("would delete records older than 1 s", &kmsg.UnregisterBrokerRequest{BrokerID: 2})
		e.expectExpiry(nil, "everywhere")
	})
}

func TestOverruledRetentionIsNamed(t *testing.T) {
	t.Parallel()
	runExpiring(t, 0, plainShape(3), func(e *expiring) {
		e.restart(e.machine(1), shortRetention)
		e.expectHealth(true, "broker 1 applies log.retention.ms=90000, because at least half of the brokers keep that much. "+
			"To lower it there alone, run kserver config set broker 1 log.retention.ms=1000")
		e.call(1, clientPort, alterBroker("1", shortRetention.key, shortRetention.value))
		e.expect("an order is overruled", func() string {
			if said := fmt.Sprint(e.status().Health.Warnings); strings.Contains(said, " applies ") {
				return said
			}
			return ""
		})
	})
}

// TestDeadBrokerWithItsOwnRetentionCanBeRemoved follows the advice of the refusal.
func TestDeadBrokerWithItsOwnRetentionCanBeRemoved(t *testing.T) {
	t.Parallel()
	s := plainShape(2)
	s.Roles, s.Replicas, s.MinISR = layout(0, 1, 1), 2, 1
	runExpiring(t, 0, s, func(e *expiring) {
		e.call(2, clientPort, alterBroker("2", longRetention.key, longRetention.value))
		e.machine(2).die(false)
		e.run(30*time.Second, nil)
		remove := &kmsg.UnregisterBrokerRequest{BrokerID: 2}
		e.expectRefusal("on each of them, with kserver config set broker ID", remove)
		e.call(1, clientPort, alterBroker("1", longRetention.key, fmt.Sprint(keptFor.Milliseconds())))
		if resp := e.call(1, clientPort, remove).(*kmsg.UnregisterBrokerResponse); resp.ErrorCode != 0 {
			e.failf("still refused: %s", *resp.ErrorMessage)
		}
	})
}

func TestRetentionCanBeLowered(t *testing.T) {
	for name, lower := range map[string]func(e *expiring){
		"by a rolling restart": func(e *expiring) {
			for _, m := range e.machines {
				e.restart(m, shortRetention)
				if h := e.status().Health; !h.Healthy {
					e.failf("the restart stops at node %d: %v", m.id, h.Problems)
				}
			}
		},
		"while a broker is down": func(e *expiring) {
			e.machine(3).die(false)
			e.restart(e.machine(1), shortRetention)
			e.restart(e.machine(2), shortRetention)
		},
		"for a topic": func(e *expiring) {
			e.restart(e.machine(3), longRetention)
			e.call(1, clientPort, alterTopic(agingTopic, "retention.ms", shortRetention.value))
		},
		"for the cluster": func(e *expiring) {
			e.restart(e.machine(3), longRetention)
			e.call(1, clientPort, alterBroker("", shortRetention.key, shortRetention.value))
		},
		"for one broker": func(e *expiring) {
			e.call(1, clientPort, alterBroker("1", shortRetention.key, shortRetention.value))
			e.machine(2).die(false)
			e.machine(3).die(false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runExpiring(t, 0, plainShape(3), func(e *expiring) {
				e.retention = time.Second
				lower(e)
				e.expectExpiry(nil, agingTopic)
				if e.elapsed() >= keptFor {
					e.failf("the records would have expired anyway")
				}
			})
		})
	}
}

func TestSingleNodeExpires(t *testing.T) {
	t.Parallel()
	s := plainShape(1)
	s.Replicas, s.MinISR = 1, 1
	runExpiring(t, 0, s, func(e *expiring) { e.expectExpiry(nil, agingTopic) })
}

func TestOneOfTwoFallsBehind(t *testing.T) {
	t.Parallel()
	s := plainShape(2)
	s.Roles, s.Replicas, s.MinISR = layout(0, 1, 1), 2, 1
	runExpiring(t, 0, s, func(e *expiring) {
		e.restart(e.machine(2), clockBehind)
		e.write()
		e.expectHealth(false, "the clock of node 2")
		e.restart(e.machine(2), mistake{})
		e.expectExpiry(nil, agingTopic, stampedTopic)
		e.expectOffsets()
	})
}

func TestBrokerLosesWhatTheClusterUses(t *testing.T) {
	t.Parallel()
	s := plainShape(3)
	s.Authorizer, s.Tiered = true, true
	runExpiring(t, 0, s, func(e *expiring) {
		e.restart(e.machine(1), noBucket)
		e.expectHealth(false, noBucket.health)
	})
}

func TestDedicatedControllerLosesTheAuthorizer(t *testing.T) {
	t.Parallel()
	s := plainShape(3)
	s.Roles, s.Authorizer = layout(3, 0, 3), true
	runExpiring(t, 0, s, func(e *expiring) {
		e.restart(e.machine(1), noAuthorizer)
		e.expectHealth(false, "has no authorizer.class.name, but broker")
		e.restart(e.machine(1), mistake{})
		e.expectHealth(true, "")
	})
}

// TestProtectionJudgesWhatABrokerKeeps: the new value is above that of the broker's file, but below what the broker keeps.
func TestProtectionJudgesWhatABrokerKeeps(t *testing.T) {
	t.Parallel()
	runExpiring(t, 0, plainShape(3), func(e *expiring) {
		e.call(1, clientPort, alterBroker("", "topic.policy.protected", agingTopic))
		e.restart(e.machine(1), shortRetention)
		e.expectRefusal("protected", alterBroker("1", shortRetention.key, "2000"))
	})
}
