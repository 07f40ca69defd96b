package interop

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestLinkRolling moves applications from Kafka to mirrors that forward, one instance at a time, while nodes of both clusters are
// killed. One application moves back, and the others keep running through the promotion.
func TestLinkRolling(t *testing.T) {
	javaTools(t) // compiles the program before any cluster runs
	for _, layout := range []kafkaLayout{{release: "4.4.0"}, {release: "3.9.1"}} {
		t.Run(layout.String(), func(t *testing.T) {
			source := startSite(t, 3, bothSites, withKafka(t, layout.release))
			m := &rollingMove{source: source, target: startSite(t, 3, bothSites)}
			m.add("returns", franzInstance, "range")
			m.add("franz-go", franzInstance, "cooperative-sticky")
			m.add("librdkafka", librdkafkaInstance, "range")
			m.add("java", javaInstance, "classic")
			if layout.newGroups() {
				m.add("librdkafka-consumer", librdkafkaInstance, byBroker)
				m.add("java-consumer", javaInstance, "consumer")
			}
			m.run(m.apps[0], m.apps[1:])
		})
	}
}

var linkWait = flag.Duration("link.wait", 2*time.Minute, "how long the members of TestLinkRoundTrip wait for those at the source")

// TestLinkRoundTrip moves applications with default settings from Kafka, back, and again, and then promotes their topics. No node
// is killed, because several of these producers are not idempotent.
func TestLinkRoundTrip(t *testing.T) {
	javaTools(t)
	// Kafka's defaults. With the suite's short interval, librdkafka reports each slow heartbeat.
	groupTimes := withSettings(map[string]string{"group.consumer.heartbeat.interval.ms": "5000", "group.initial.rebalance.delay.ms": "3000"})
	m := &rollingMove{source: startSite(t, 1, groupTimes, withKafka(t, "4.4.0")), target: startSite(t, 3, groupTimes)}
	m.sendPause = time.Second / 2 // an overloaded source would make producers time out, and repeat records
	m.add("java", javaInstance, "classic")
	m.add("java-consumer", javaInstance, "consumer")
	m.add("librdkafka", defaultLibrdkafkaInstance, "classic")
	m.add("librdkafka-consumer", defaultLibrdkafkaInstance, "consumer")
	m.add("franz-go", defaultFranzInstance, "")
	m.add("sarama", defaultSaramaInstance, "")
	m.add("kafkajs", scriptInstance(nodeProgram("kafkajs_instance.js")), "")
	m.add("kafka-python", scriptInstance(pythonProgram("kafka_python_instance.py")), "")
	for _, a := range m.apps {
		m.commitStart(a)
	}
	m.start()

	m.moveToTarget(*linkWait)
	m.moveBack()
	m.moveToTarget(0)
	m.promote()
	m.awaitProgress()

	for _, a := range m.apps {
		m.finish(a)
		a.wantStored(m.target)
	}
	m.target.wantCleanLogs()
}

// rollingMove has the clusters and the applications of a test. The source's await notices the failure of any client.
type rollingMove struct {
	source, target *site
	apps           []*movingApp
	sendPause      time.Duration // after each batch of an instance
}

// movingApp produces to the topic of its name, and consumes it with the group of that name.
type movingApp struct {
	name, strategy string
	launch         instanceStarter
	ledgers        map[*site]*ledger // of its latest stay at each site
	stays          []*ledger
	running        [2]*instance
	instances      []*instance // also the stopped ones
}

func (m *rollingMove) add(name string, launch instanceStarter, strategy string) {
	m.source.create(groupPartitions, nil, name)
	m.apps = append(m.apps, &movingApp{name: name, strategy: strategy, launch: launch, ledgers: map[*site]*ledger{}})
}

// start runs the applications at the source, and mirrors their topics.
func (m *rollingMove) start() {
	m.restart(0, m.source, m.apps...)
	m.restart(1, m.source, m.apps...)
	m.target.link("create", "--source", m.source.addr, "--topics", ".*", "--forward", ".*")
	for _, a := range m.apps {
		m.target.awaitCopy(m.source, a.name)
	}
}

func (m *rollingMove) run(returning *movingApp, staying []*movingApp) {
	source, target := m.source, m.target
	m.start()

	m.restart(0, target, m.apps...)
	for _, a := range m.apps {
		m.awaitWaiting(a)
	}
	m.killAndRestart(0, source, target)
	m.wantNoPartitionsAtTarget()
	m.restart(1, target, m.apps...)
	for _, a := range m.apps {
		m.wantResumed(a)
	}
	m.killAndRestart(1, target)

	m.restart(0, source, returning)
	m.restart(1, source, returning)
	target.link("alter", "--exclude-topics", returning.name, "--exclude-groups", returning.name)
	m.promote()
	m.awaitProgress()

	for _, a := range m.apps {
		m.finish(a)
		for _, stay := range a.stays {
			stay.checkOwners(source.t)
		}
	}
	returning.wantStored(source)
	for _, a := range staying {
		a.wantStored(target)
		for p, end := range source.offsets(logEnds, a.name) {
			if end >= int64(len(a.acked(p.partition))) {
				source.t.Errorf("%v: the source has all %d records, even those from after the promotion", p, end)
			}
		}
	}
	target.wantCleanLogs()
}

// moveToTarget restarts all applications at the target, with a pause between their two instances.
func (m *rollingMove) moveToTarget(pause time.Duration) {
	m.restart(0, m.target, m.apps...)
	for _, a := range m.apps {
		m.awaitWaiting(a)
	}
	for end := time.Now().Add(pause); time.Now().Before(end); time.Sleep(time.Second) {
		m.awaitProgress()
	}
	// The target's offsets follow the source's only while no member reads there.
	committed := m.awaitCommitted(m.source, m.target)
	m.wantNoPartitionsAtTarget()
	m.restart(1, m.target, m.apps...)
	m.wantNoRepeats(m.target, committed)
}

// moveBack restarts all applications at the source, which does not make members wait.
func (m *rollingMove) moveBack() {
	committed := m.awaitCommitted(m.source)
	m.restart(0, m.source, m.apps...)
	m.restart(1, m.source, m.apps...)
	m.wantNoRepeats(m.source, committed)
}

// commitStart gives a group its first offsets, because most clients would begin at the end.
func (m *rollingMove) commitStart(a *movingApp) {
	var start kadm.Offsets
	for p := range int32(groupPartitions) {
		start.AddOffset(a.name, p, 0, -1)
	}
	m.source.await("the first offsets of "+a.name, func() error { return m.source.admin.CommitAllOffsets(m.source.ctx, a.name, start) })
}

// awaitCommitted waits until the offsets of all groups at some sites have reached the present ends of their topics, and returns these.
func (m *rollingMove) awaitCommitted(sites ...*site) map[topicPartition]int64 {
	ends := map[topicPartition]int64{}
	for _, a := range m.apps {
		maps.Copy(ends, m.source.offsets(logEnds, a.name))
	}
	for _, s := range sites {
		for p, end := range ends {
			m.source.await("the offsets of "+p.topic+" at "+s.addr, func() error {
				offsets, err := s.admin.FetchOffsets(s.ctx, p.topic)
				if at := offsets[p.topic][p.partition].At; err == nil && at < end {
					err = fmt.Errorf("partition %d is at %d, want %d", p.partition, at, end)
				}
				return err
			})
		}
	}
	return ends
}

// wantNoRepeats checks that the groups have got no record at a site that they had committed before they came.
func (m *rollingMove) wantNoRepeats(at *site, committed map[topicPartition]int64) {
	for _, a := range m.apps {
		for p := range int32(groupPartitions) {
			if first, want := slices.Min(a.ledgers[at].offsetsOf(p)), committed[topicPartition{a.name, p}]; first < want {
				at.t.Errorf("%s begins partition %d at offset %d, but had committed %d", a.name, p, first, want)
			}
		}
	}
}

func (m *rollingMove) wantNoPartitionsAtTarget() {
	for _, a := range m.apps {
		if a.ledgers[m.target].changesOf(a.running[0].name) > 0 {
			m.source.t.Fatalf("%s has got partitions at the target while it has a member at the source", a.name)
		}
	}
}

// restart replaces one instance of each application with a new one at a site.
func (m *rollingMove) restart(slot int, at *site, apps ...*movingApp) {
	for _, a := range apps {
		if old := a.running[slot]; old != nil {
			m.flush(old)
			old.close()
		}
		if !slices.ContainsFunc(a.live(), func(in *instance) bool { return in.at == at }) {
			a.ledgers[at] = newLedger()
			a.stays = append(a.stays, a.ledgers[at])
		}
		in := &instance{at: at, watcher: m.source, memberOptions: memberOptions{
			addr: at.addr, topic: a.name, group: a.name, strategy: a.strategy, ledger: a.ledgers[at],
			name: fmt.Sprint(a.name, "-", len(a.instances)),
		}}
		in.send, in.close = a.launch(at.t, in)
		in.stopSending = m.source.repeat(in.name, func(context.Context) error {
			defer time.Sleep(m.sendPause)
			return in.sendNext()
		})
		a.running[slot], a.instances = in, append(a.instances, in)
	}
	m.awaitProgress()
	m.source.logf("instance %d has started in %d of the applications", slot+1, len(apps))
}

// killAndRestart kills a node of each site. The applications have to advance while these nodes are down.
func (m *rollingMove) killAndRestart(node int, sites ...*site) {
	m.source.logf("killing node %d in %d of the clusters", node+1, len(sites))
	for _, s := range sites {
		s.must(s.brokers[node].Kill())
	}
	for _, s := range sites {
		s.awaitBrokers(2)
	}
	m.awaitProgress()
	m.source.logf("the applications have advanced")
	for _, s := range sites {
		s.must(s.brokers[node].Run(s.ctx))
		s.awaitInSync()
	}
	m.awaitProgress()
	m.source.logf("all replicas are in sync again")
}

// awaitWaiting waits until the target has offsets of a group, and says that its members wait for those at the source.
func (m *rollingMove) awaitWaiting(a *movingApp) {
	m.source.await("the waiting members of "+a.name, func() error {
		if offsets, err := m.target.admin.FetchOffsets(m.target.ctx, a.name); len(offsets) == 0 {
			return errors.Join(err, errors.New("no offsets are copied"))
		}
		out, err := exec.CommandContext(m.target.ctx, suite.spec.Binary, "group", "describe", a.name, "-b", m.target.addr).CombinedOutput()
		if !strings.Contains(string(out), "it still has members at the source") {
			return errors.Join(err, fmt.Errorf("kserver group describe says\n%s", out))
		}
		return nil
	})
}

// wantResumed checks that a group has begun at the target exactly where it has stopped at the source. The source's offsets do not
// tell, because the link copies the later commits there.
func (m *rollingMove) wantResumed(a *movingApp) {
	for p := range int32(groupPartitions) {
		first, last := slices.Min(a.ledgers[m.target].offsetsOf(p)), slices.Max(a.ledgers[m.source].offsetsOf(p))
		if first != last+1 {
			m.source.t.Errorf("%s begins partition %d at offset %d, but has stopped after %d at the source", a.name, p, first, last)
		}
	}
}

// promote repeats the command if it refuses only because a mirror or the source was slow, as it tells the operator to do.
func (m *rollingMove) promote() {
	m.source.await("the promotion", func() error {
		err := m.target.tryLink("promote")
		if err == nil {
			return nil
		}
		m.source.logf("%v", err)
		slow := strings.Contains(err.Error(), "try again") || strings.Contains(err.Error(), "catch up")
		if !slow {
			m.source.t.FailNow()
		}
		return err
	})
}

// awaitProgress waits until every running instance has got new records acknowledged, and its group has read them. Of the members
// that do not have to wait for the source, each must own partitions.
func (m *rollingMove) awaitProgress() {
	sent := make(map[*instance][groupPartitions]int)
	for _, a := range m.apps {
		for _, in := range a.live() {
			sent[in], _ = in.state()
		}
	}
	for in := range sent {
		m.awaitAcked(in, sent[in], 1)
	}
	for _, a := range m.apps {
		members := make(map[*site][]string)
		for _, in := range a.live() {
			members[in.at] = append(members[in.at], in.name)
		}
		reading := m.source
		if len(members[m.source]) == 0 {
			reading = m.target
		}
		a.ledgers[reading].awaitReading(reading.t, groupPartitions, members[reading]...)
		m.awaitDelivered(a)
	}
}

// awaitAcked waits until each partition has acknowledged the records that an instance had sent, and some more.
func (m *rollingMove) awaitAcked(in *instance, sent [groupPartitions]int, more int) {
	m.source.await("the acknowledgements of "+in.name, func() error {
		_, acked := in.state()
		for p := range acked {
			if len(acked[p]) < sent[p]+more {
				return fmt.Errorf("%d of %d in partition %d", len(acked[p]), sent[p]+more, p)
			}
		}
		return nil
	})
}

// awaitDelivered waits until a group has got every record that is acknowledged now, from either cluster.
func (m *rollingMove) awaitDelivered(a *movingApp) {
	for p := range int32(groupPartitions) {
		acked := a.acked(p)
		m.source.await("the group "+a.name, func() error {
			var got []int64
			for _, stay := range a.stays {
				got = append(got, stay.offsetsOf(p)...)
			}
			slices.Sort(got)
			for _, r := range acked {
				if _, found := slices.BinarySearch(got, r.offset); !found {
					return fmt.Errorf("it has not got offset %d of partition %d", r.offset, p)
				}
			}
			return nil
		})
	}
}

// flush stops an instance's producer, and waits for all acknowledgements.
func (m *rollingMove) flush(in *instance) {
	in.stopSending()
	sent, _ := in.state()
	m.awaitAcked(in, sent, 0)
}

// finish stops an application after its group has got all records.
func (m *rollingMove) finish(a *movingApp) {
	for _, in := range a.running {
		m.flush(in)
	}
	m.awaitDelivered(a)
	for _, in := range a.running {
		in.close()
	}
}

func (a *movingApp) live() []*instance {
	return slices.DeleteFunc(slices.Clone(a.running[:]), func(in *instance) bool { return in == nil })
}

// acked returns the acknowledgements of all instances for a partition.
func (a *movingApp) acked(partition int32) (all []acknowledgement) {
	for _, in := range a.instances {
		_, acked := in.state()
		all = append(all, acked[partition]...)
	}
	return all
}

// wantStored checks that a site has each record at its acknowledged offset, in the order of its producer, and no other record.
func (a *movingApp) wantStored(s *site) {
	logs := s.read(kgo.ReadUncommitted(), a.name)
	for p := range int32(groupPartitions) {
		log, acked := logs[topicPartition{a.name, p}], a.acked(p)
		if len(log) != len(acked) {
			s.t.Fatalf("%s-%d has %d records, but %d were acknowledged", a.name, p, len(log), len(acked))
		}
		stored, next := make(map[string]int64), make(map[string]int)
		for _, r := range log {
			producer, n, _ := strings.Cut(string(r.Value), "/")
			if n != strconv.Itoa(next[producer]) {
				s.t.Fatalf("%s-%d has %s at offset %d, want number %d", a.name, p, r.Value, r.Offset, next[producer])
			}
			stored[string(r.Value)] = r.Offset
			next[producer]++
		}
		for _, r := range acked {
			if offset, found := stored[r.value]; !found || offset != r.offset {
				s.t.Fatalf("%s-%d does not have %s at its acknowledged offset %d", a.name, p, r.value, r.offset)
			}
		}
	}
}

// instance is a producer and a member of its application's group.
type instance struct {
	memberOptions
	at, watcher        *site // the watcher's await gives up if the instance fails
	send               sender
	stopSending, close func()

	mu    sync.Mutex
	turn  int32
	sent  [groupPartitions]int
	acked [groupPartitions][]acknowledgement
}

type acknowledgement struct {
	offset int64
	value  string
}

// sender produces a record without waiting for the result, which goes to instance.ack.
type sender func(partition int32, value string) error

// instanceStarter starts the clients of an instance.
type instanceStarter func(t *testing.T, in *instance) (send sender, stop func())

// sendNext sends a numbered batch of records to the next partition.
func (in *instance) sendNext() (err error) {
	const batch = 3
	in.mu.Lock()
	partition := in.turn % groupPartitions
	first := in.sent[partition]
	in.turn, in.sent[partition] = in.turn+1, first+batch
	in.mu.Unlock()
	for i := range batch {
		err = errors.Join(err, in.send(partition, fmt.Sprint(in.name, "/", first+i)))
	}
	return err
}

func (in *instance) ack(partition int32, offset int64, value []byte, err error) {
	if err != nil {
		in.fail(err)
		return
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.acked[partition] = append(in.acked[partition], acknowledgement{offset, string(value)})
}

// fail reports the first error of any client, unless the test has ended.
func (in *instance) fail(err error) {
	if t := in.watcher.t; t.Context().Err() == nil && !in.watcher.clientFailed.Swap(true) {
		t.Errorf("%s: %v", in.name, err)
	}
}

func (in *instance) state() (sent [groupPartitions]int, acked [groupPartitions][]acknowledgement) {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.sent, in.acked
}
