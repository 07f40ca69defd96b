package sim

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

// siteFaults are the faults within either cluster. None of them may lose a record.
var siteFaults = slices.DeleteFunc(slices.Clone(faults), func(f fault) bool {
	return !slices.Contains([]string{
		"power loss", "power loss everywhere", "power loss in a write", "kill", "controlled stop", "process freezes", "thread stalls",
		"disk hangs", "cut off", "cut one way", "cut from the controller", "connections break", "slow network",
	}, f.name)
})

// linkFaults are the faults between the clusters, and what their operators do.
var linkFaults = []struct {
	name  string
	begin func(*clusterLink)
}{
	{"cut between the clusters", (*clusterLink).severAll},
	{"cut a broker from the source", (*clusterLink).severOne},
	{"cut a broker of the source from its cluster", (*clusterLink).strand},
	{"pause", (*clusterLink).pause},
	{"trim", (*clusterLink).trim},
	{"add a topic or a partition", (*clusterLink).grow},
}

func (l *clusterLink) injectFaults(count int) {
	l.source.settled, l.target.settled = false, false
	for range count {
		l.disturbed = true
		w := pick(l.target, l.source, l.target)
		if w.chance(0.3) {
			l.heal()
		}
		if w.chance(0.45) {
			f := pick(w, linkFaults...)
			w.note("link: %s", f.name)
			w.counts.Faults[f.name]++
			f.begin(l)
		} else {
			w.failSite()
		}
		w.run(w.upTo(3*time.Second), nil)
	}
}

func (w *world) failSite() {
	f, m := pick(w, siteFaults...), pick(w, w.machines...)
	if w.note("node %d: %s", m.id, f.name); f.begin(w, m) {
		w.counts.Faults[f.name]++
	}
}

// strand cuts a broker of the source from the other nodes. It still answers the link, with what it knew before. A broker
// of the target may reach no other.
func (l *clusterLink) strand() {
	m := pick(l.source, l.source.withRole(brokerRole)...)
	others := slices.DeleteFunc(slices.Clone(l.source.machines), func(other *machine) bool { return other == m })
	for _, other := range others {
		l.source.net.Cut(m.id, other.id)
		l.source.net.Cut(other.id, m.id)
	}
	if l.source.chance(0.5) {
		l.sever([]*machine{pick(l.target, l.target.withRole(brokerRole)...)}, others)
	}
}

// pause pauses the link for a moment. Either request may fail.
func (l *clusterLink) pause() {
	order := func(action operations.LinkAction) {
		req := operations.AlterLink{Name: linkName, Action: action}
		askAboutLinks(l.target, &protocol.AlterLinkRequest{}, req, func(*operations.LinkAltered, string) {})
	}
	order(operations.LinkPause)
	l.target.AfterFunc(l.target.upTo(maxDown), func() { order(operations.LinkResume) })
}

// trim deletes all but the last few records of trimmedTopic at the source.
func (l *clusterLink) trim() {
	w, name := l.source, partition{trimmedTopic, 0}
	known := w.checks.logNamed(name)
	l.trimmed = max(l.trimmed, known.end()-w.rand.Int64N(12))
	if m := l.mirrorOf(name); m != nil && l.trimmed > m.own.end() && l.settings.SkipDeleted == nil {
		l.mayStop[trimmedTopic] = true
	}
	w.operator.send(known.state.Leader, &kmsg.DeleteRecordsRequest{Version: 2, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: trimmedTopic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: l.trimmed}}},
	}}, func(kmsg.Response) {})
}

// grow creates addedTopic at the source, or adds a partition to it.
func (l *clusterLink) grow() {
	req := createTopics(newTopic(addedTopic, 1, -1))
	if t, ok := l.source.checks.newest.Topic(addedTopic); ok {
		req = &kmsg.CreatePartitionsRequest{
			Version: 3, TimeoutMillis: adminTimeoutMs,
			Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: addedTopic, Count: int32(len(t.Partitions) + 1)}},
		}
	}
	l.source.newAdmin().order(req)
}

// linkIncident is an event at the source after which a mirror may be unable to continue.
type linkIncident string

const (
	noIncident  linkIncident = ""
	lostRecords linkIncident = "the source loses records"
	recreation  linkIncident = "the source creates a topic again"
	longOutage  linkIncident = "the link is down for longer than tombstones live"

	// shortTombstoneLife is delete.retention.ms in a history with a longOutage.
	shortTombstoneLife = 5 * time.Second
)

func (l *clusterLink) causeIncident() {
	w := l.source
	if l.plan.Incident == noIncident {
		return
	}
	l.relieve()
	w.note("link: %s", l.plan.Incident)
	switch l.plan.Incident {
	case lostRecords:
		l.loseRecords()
	case recreation:
		l.mayStop[recreatedTopic] = true
		w.newAdmin().order(deleteTopics(recreatedTopic), createTopics(newTopic(recreatedTopic, 1+w.rand.IntN(2), -1)))
	case longOutage:
		l.deleteKeyInOutage()
	}
}

// deleteKeyInOutage writes a key, and deletes it while the clusters are cut from each other.
func (l *clusterLink) deleteKeyInOutage() {
	w, name := l.source, partition{compactedTopic, 0}
	set := func(value []byte) {
		batch := w.batch(recordbatch.BuilderConfig{}, []byte("deleted"), value)
		w.call(w.checks.logNamed(name).state.Leader, clientPort, produceRequest(name, batch, nil))
	}
	set([]byte("value"))
	w.run(2*time.Second, nil)
	l.severAll()
	set(nil)
	w.run(shortTombstoneLife+w.upTo(4*shortTombstoneLife), nil)
}

// loseRecords elects a replica of uncleanTopic that has been down. The link may not see the new log until it is longer than the old.
func (l *clusterLink) loseRecords() {
	w, name := l.source, partition{uncleanTopic, 0}
	if !w.await(recoveryTime, w.whole) {
		w.failf("the source does not recover: %s", w.degraded())
	}
	known := w.checks.logNamed(name)
	at, end := slices.Index(known.state.Replicas, known.state.Leader), known.end()
	leader, follower := w.machine(known.state.Leader), w.machine(known.state.Replicas[1-at])
	follower.die(false)
	w.await(maxOutage, func() bool { return known.end() > end+4 })
	if l.mayStop[uncleanTopic] = true; w.chance(0.5) {
		l.severAll()
	}
	leader.die(false)
	follower.start()
	w.expect("an unclean election fails", func() string {
		if w.call(follower.id, clientPort, electLeaders(uncleanElection, name)); known.state.Leader != follower.id {
			return w.unrecovered()
		}
		return ""
	})
	leader.start()
	w.expect("the source does not recover", w.degraded)
}

// loseSource gives the reason for a failover, or none. The target's own faults end a little later.
func (l *clusterLink) loseSource() {
	switch l.source.rand.IntN(3) {
	case 0:
		l.severAll()
	case 1:
		for _, m := range l.source.machines {
			if m.cancelPendingStart(); m.up() {
				m.die(true)
			}
		}
	}
	l.target.AfterFunc(l.target.upTo(maxStall), l.target.heal)
}

// victim is the node of the target that crashes during a promotion.
type victim string

const (
	aLeader        victim = "a leader"
	theCoordinator victim = "the coordinator"
	theController  victim = "the controller"
)

// scheduleCrash prepares the crash of the plan, just before the operator's request.
func (l *clusterLink) scheduleCrash() (crashed func() bool) {
	w, done := l.target, false
	within := pick(w, time.Microsecond, 10*time.Millisecond, 200*time.Millisecond)
	if l.plan.CrashIn == operations.Mirroring && !l.plan.Failover {
		within = 5100 * time.Millisecond // the proof
	}
	l.crash = func() {
		w.AfterFunc(w.upTo(within), func() {
			l.crashVictim()
			done = true
		})
	}
	l.crashIfDue()
	return func() bool { return done }
}

func (l *clusterLink) crashIfDue() {
	if l.crash != nil && slices.Index(mirrorStates, l.stateOf(txnTopic)) >= slices.Index(mirrorStates, l.plan.CrashIn) {
		l.crash()
		l.crash = nil
	}
}

// crashVictim may add another fault, or keep the node down until the promotion is complete.
func (l *clusterLink) crashVictim() {
	w, m := l.target, l.victim()
	if m == nil || !m.up() {
		return
	}
	w.note("link: %s crashes", l.plan.Victim)
	w.counts.Faults["crash while "+string(l.stateOf(txnTopic))]++
	staysDown := !l.disturbed && w.canSpare(m) && w.chance(0.7)
	switch m.crash(w.chance(0.7)); {
	case staysDown:
		w.counts.Faults["promotion without a node"]++
		w.settled = true
		m.cancelPendingStart()
		w.lowerMinISR(m)
	case w.chance(0.3):
		w.failSite()
		w.AfterFunc(w.upTo(maxStall), w.heal)
	}
}

// lowerMinISR is the operator's remedy for the partitions that cannot commit while a node is down.
func (w *world) lowerMinISR(down *machine) {
	for name, p := range partitionsOf(w.checks.newest) {
		if len(p.ISR) < w.checks.logNamed(name).minISR {
			w.operator.order(alterTopic(name.topic, "min.insync.replicas", "1"))
		}
	}
	if !down.up() {
		w.AfterFunc(requestTimeout, func() { w.lowerMinISR(down) })
	}
}

// canSpare reports whether the quorum and all partitions can continue without a node.
func (w *world) canSpare(m *machine) bool {
	for _, p := range partitionsOf(w.checks.newest) {
		if slices.Contains(p.ISR, m.id) && len(p.ISR) == 1 {
			return false
		}
	}
	return w.whole() && w.shape.Replicas > 1 && (!m.role.controller() || w.shape.founders() > 1)
}

// victim returns nil if no node has the role now.
func (l *clusterLink) victim() *machine {
	w := l.target
	switch l.plan.Victim {
	case aLeader:
		return w.leaderMachine(pick(w, steadyPartitions...))
	case theController:
		return w.controller()
	}
	for _, b := range w.checks.newest.Brokers() {
		if b.Active() {
			return w.machine(b.ID)
		}
	}
	return nil
}

// leaderMachine returns nil if the partition has no leader.
func (w *world) leaderMachine(name partition) *machine {
	if id := w.checks.logNamed(name).state.Leader; id != metadata.NoLeader {
		return w.machine(id)
	}
	return nil
}

func (w *world) crashLeader(name partition) {
	if m := w.leaderMachine(name); m != nil && m.up() {
		m.crash(true)
	}
}
