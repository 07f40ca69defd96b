package sim

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

const (
	linkName = "link"
	// The source has these topics besides topicName, txnTopic, compactedTopic, trimmedTopic and uncleanTopic.
	recreatedTopic, addedTopic = scratchPrefix + "0", "added"
)

// clusterLink is the history of one link, from its creation until clients use the promoted topics.
type clusterLink struct {
	source, target *world
	plan           linkPlan
	settings       operations.LinkSettings
	severed        []crossing
	// status is the last that the operator has seen.
	status operations.LinkStatus
	// disturbed is set from a random fault until relieve.
	disturbed bool
	// quiet is set when the source's clients stop.
	quiet bool
	// crash, unless it is nil, waits for txnTopic to reach the state plan.CrashIn.
	crash   func()
	rolling rolling
	linkChecks
}

// linkPlan is the part of a history that follows from its seed without chance.
type linkPlan struct {
	Failover bool
	// Victim crashes in the state CrashIn. For operations.Mirroring, that is while a broker works on the operator's request.
	CrashIn  operations.MirrorState
	Victim   victim
	Incident linkIncident
}

// linkPlans is the number of consecutive seeds that have each combination of Failover, CrashIn and Victim.
const linkPlans = 24

var mirrorStates = []operations.MirrorState{
	operations.Mirroring, operations.MirrorStopping, operations.MirrorSealing, operations.MirrorPromoted,
}

func planLink(seed uint64) linkPlan {
	return linkPlan{
		Failover: seed%2 == 1, CrashIn: mirrorStates[seed/2%4], Victim: []victim{aLeader, theCoordinator, theController}[seed%3],
		Incident: []linkIncident{noIncident, lostRecords, longOutage, recreation, noIncident}[seed%5],
	}
}

// liveLinked runs one history: the topics of this cluster move to a second one, and sometimes back.
func (w *world) liveLinked() {
	l := newClusterLink(w, w.newNeighbor(), planLink(w.cfg.Seed))
	defer func() {
		l.target.pauses.stop()
		for _, m := range slices.Concat(l.source.machines, l.target.machines) {
			m.abandonLinks()
		}
		w.mark(l.target.trace)
		w.counts.Events += l.target.counts.Events
	}()
	returns := !l.plan.Failover && l.plan.Incident != lostRecords && w.chance(0.4) // the checks do not follow a log after a loss
	source, target := w.drawSite(l.plan.Incident == lostRecords), w.drawSite(false)
	if !returns && l.plan.Incident != longOutage && w.chance(0.4) { // a failback and the life of tombstones depend on the clocks
		target.Skews = []time.Duration{10 * time.Second, -10 * time.Second}
	}
	if !returns && w.chance(0.7) { // a forwarded batch past the cut would prevent the failback
		l.settings.Forward = []string{topicName}
	}
	l.source.begin(source)
	l.target.begin(target)
	l.createTopics()
	l.target.allowPauses()
	l.live()
	if returns {
		w.counts.Faults["failback"]++
		back := newClusterLink(l.target, l.source, planLink(w.rand.Uint64()))
		back.settings.Failback, back.plan.Incident = true, noIncident
		back.trimmed, back.mayStop[compactedTopic] = l.trimmed, l.mayStop[compactedTopic]
		back.live()
	}
}

func newClusterLink(source, target *world, plan linkPlan) *clusterLink {
	l := &clusterLink{
		source: source, target: target, plan: plan, linkChecks: newLinkChecks(target),
		settings: operations.LinkSettings{
			Source: []string{"source:9092"}, Topics: []string{".*"},
			Rate: pick[int64](source, 0, 0, 10_000), SkipDeleted: pick(source, nil, []string{trimmedTopic}),
		},
	}
	for _, w := range []*world{source, target} {
		w.link, w.healing, w.pace, w.slowTxns = l, false, time.Second, 0.1
	}
	return l
}

// drawSite draws a small cluster whose brokers sync before they acknowledge, so that no crash excuses a loss.
func (w *world) drawSite(severalBrokers bool) shape {
	layouts := [][]role{layout(0, 3, 0), layout(0, 3, 0), layout(1, 0, 2), layout(1, 0, 3)}
	if !severalBrokers {
		layouts = append(layouts, layout(0, 1, 0), layout(2, 1, 1))
	}
	s := shape{
		Roles: pick(w, layouts...), Timeouts: []timeouts{pick(w, plainTimeouts, defaultTimeouts)}, Compacts: true, Snapshots: w.chance(0.2),
		JournalBytes: pick(w, 0, 1<<20), TxnCheckMs: 1000, MaxMoves: 10, Fetchers: 1,
	}
	brokers := len(slices.DeleteFunc(slices.Clone(s.Roles), func(r role) bool { return !r.broker() }))
	s.Replicas = min(brokers, pick(w, 1, 2, 3, 3))
	s.MinISR = min(s.Replicas, pick(w, 1, 2))
	return s
}

func (l *clusterLink) createTopics() {
	w, life := l.source, time.Hour
	if l.plan.Incident == longOutage {
		life, l.mayStop[compactedTopic] = shortTombstoneLife, true
	}
	w.createTopic(newTopic(topicName, partitions, -1))
	w.createTopic(newTopic(txnTopic, partitions, -1))
	w.createTopic(newTopic(trimmedTopic, 1, -1))
	w.createTopic(newTopic(compactedTopic, 1, -1,
		"cleanup.policy", "compact", "segment.ms", "500", "delete.retention.ms", fmt.Sprint(life.Milliseconds())))
	switch l.plan.Incident {
	case lostRecords:
		w.createTopic(newTopic(uncleanTopic, 1, 2, "min.insync.replicas", "1"))
	case recreation:
		w.createTopic(newTopic(recreatedTopic, 1, -1))
	}
}

func (l *clusterLink) live() {
	w := l.target
	w.note("the link has the plan %+v and the settings %+v", l.plan, l.settings)
	l.startSourceClients()
	w.run(2*time.Second+w.upTo(4*time.Second), nil)
	if w.chance(0.5) && !l.settings.Failback {
		l.trim()
	}
	w.expect("the link does not create its mirrors", l.create)
	l.startTargetClients()
	l.injectFaults(w.cfg.Faults / 4)
	l.causeIncident()
	l.injectFaults(w.cfg.Faults / 2)
	l.relieve()
	l.expectCopies()
	l.validateEpoch()
	l.promote()
	l.end()
}

// create is met when all topics have a mirror.
func (l *clusterLink) create() string {
	_, outcome := l.alter(operations.AlterLink{Action: operations.LinkCreate, Settings: &l.settings})
	for t := range l.source.checks.newest.Topics() {
		if !protocol.IsInternalTopic(t.Name) && l.stateOf(t.Name) != operations.Mirroring {
			return fmt.Sprintf("%s: %s", t.Name, outcome)
		}
	}
	return l.target.unrecovered()
}

// stateOf returns "" if the target has no such mirror.
func (l *clusterLink) stateOf(topic string) operations.MirrorState {
	if t, ok := l.target.checks.newest.Topic(topic); ok {
		return l.target.checks.newest.Mirror(t).State
	}
	return ""
}

// askAboutLinks sends an operator's request to any broker, on a connection of its own. done gets nil after a failure.
func askAboutLinks[R any, A protocol.PrivateAPI](w *world, req *protocol.PrivateRequest[A], arguments any, done func(*R, string)) {
	req.Arguments, _ = json.Marshal(arguments) // plain values always encode
	to := peer.Node{ID: w.operator.anyNode(), Port: clientPort}
	w.operator.peers.Send(to, string(req.Arguments), req, operations.LinkTimeout+requestTimeout, func(r kmsg.Response, err error) {
		var result *R
		outcome := fmt.Sprint(err)
		if resp, ok := r.(*protocol.PrivateResponse[A]); ok {
			outcome = *cmp.Or(resp.ErrorMessage, new(string(resp.Result)))
			if resp.ErrorCode == 0 && json.Unmarshal(resp.Result, &result) != nil {
				w.failf("node %d sends a malformed result: %s", to.ID, resp.Result)
			}
		}
		w.note("node %d responds to %s: %s", to.ID, req.Arguments, outcome)
		done(result, outcome)
	})
}

// alter runs the simulation until a change of the link has a response.
func (l *clusterLink) alter(req operations.AlterLink) (accepted bool, outcome string) {
	req.Name = linkName
	askAboutLinks(l.target, &protocol.AlterLinkRequest{}, req, func(r *operations.LinkAltered, text string) {
		accepted, outcome = r != nil && r.Obstacles.Total == 0, text
	})
	l.target.run(recoveryTime, func() bool { return outcome != "" })
	return accepted, outcome
}

// resume ends a pause.
func (l *clusterLink) resume() {
	if stored, _ := l.target.checks.newest.Link(linkName); stored.State == operations.LinkPaused {
		l.alter(operations.AlterLink{Action: operations.LinkResume})
	}
}

// stopped reports whether a mirror has a cause to stop, and its status says that it needs the operator.
func (l *clusterLink) stopped(topic string) bool {
	return l.mayStop[topic] &&
		slices.ContainsFunc(l.status.Mirrors, func(m operations.MirrorStatus) bool { return m.Topic == topic && m.Stopped > 0 })
}

// promote makes ordinary topics of the mirrors, with the crash that the plan asks for.
func (l *clusterLink) promote() {
	w, action := l.target, operations.LinkPromote
	w.produce(partition{topicName, 0}, true).early = true
	if l.plan.Failover {
		action = operations.LinkFailover
		l.injectFaults(pick(w, 0, 0, 1, 3))
		l.loseSource()
	} else {
		l.prepareSource()
	}
	crashed := l.scheduleCrash()
	w.settled = false // nodes pause and replicas move for a while
	w.AfterFunc(w.upTo(maxOutage), func() { w.settled = true })
	w.expect("the promotion does not begin", func() string {
		if !l.plan.Failover {
			l.resume()
			l.copyAgain()
		}
		req := operations.AlterLink{Action: action, Topics: pick(w, nil, nil, nil, []string{compactedTopic})}
		if accepted, outcome := l.alter(req); !accepted || req.Topics != nil {
			l.keepMovedGroup(outcome)
			return outcome
		}
		return ""
	})
	w.expect("the promotion does not complete", l.unpromoted)
	l.impersonate(partition{topicName, 0})
	w.await(recoveryTime, crashed)
}

// keepMovedGroup excludes the moved group, if a refusal advises that. Without a member, it looks like the remains of a trial.
func (l *clusterLink) keepMovedGroup(refusal string) {
	if strings.Contains(refusal, "would skip records") {
		l.settings.ExcludeGroups = []string{l.movedGroup()}
		l.alter(operations.AlterLink{Action: operations.LinkAlter, Settings: &l.settings})
	}
}

// prepareSource stops the source's clients. The operator may be too early, and the mirrors may lack the last records.
func (l *clusterLink) prepareSource() {
	w := l.target
	if w.chance(0.2) {
		if accepted, _ := l.alter(operations.AlterLink{Action: operations.LinkPromote}); accepted {
			w.failf("a planned promotion begins while the source's producers write")
		}
	}
	if w.chance(0.6) {
		pick(w, l.severOne, l.strand)()
		w.run(w.upTo(maxStall), nil)
	}
	w.AfterFunc(w.upTo(maxOutage), l.heal)
	l.stopSourceClients()
}

// copyAgain deletes the stopped mirrors and those that may revive keys, as a refusal advises.
func (l *clusterLink) copyAgain() {
	for _, m := range l.status.Mirrors {
		topic, exists := l.image.Topic(m.Topic)
		doubtful := exists && slices.ContainsFunc(l.image.MirrorHistories(topic), metadata.MirrorHistory.MayReviveKeys)
		if (l.stopped(m.Topic) || doubtful) && l.stateOf(m.Topic) == operations.Mirroring {
			if !l.stopped(m.Topic) {
				l.target.excuse(keysInDoubt)
			}
			l.target.call(l.target.operator.anyNode(), clientPort, deleteTopics(m.Topic))
			l.target.counts.Faults["second copy"]++
		}
	}
}

func (l *clusterLink) unpromoted() string {
	for t := range l.target.checks.newest.Topics() {
		if state := l.stateOf(t.Name); !protocol.IsInternalTopic(t.Name) && state != operations.MirrorPromoted {
			return fmt.Sprintf("%s is in the state %q: %+v", t.Name, state, l.status)
		}
	}
	return ""
}

// impersonate starts a producer whose first batch has the producer id and sequence number of the last copied one
// whose id another cluster can give out too.
func (l *clusterLink) impersonate(to partition) {
	for _, b := range slices.Backward(l.mirrorOf(to).copied()) {
		if b.HasProducerID() && b.ProducerID() < recordbatch.FirstUniqueProducerID {
			p := &producer{client: l.target.newClient("producer"), to: to, all: true, producer: b.ProducerID(), first: b.BaseSequence()}
			p.writes, p.early = true, true
			p.next()
			return
		}
	}
}

// end checks the promoted topics, and that clients can use them.
func (l *clusterLink) end() {
	w := l.target
	l.relieve()
	l.stopSourceClients()
	l.checkPromoted()
	if !w.await(recoveryTime, func() bool { return l.rolling.joined }) {
		w.failf("group %q gets no member after the promotion", l.rollingGroup())
	}
	l.validateEpoch()
	w.crashLeader(partition{topicName, 1})
	l.impersonate(partition{topicName, 1})
	before := w.counts.Transactions
	w.transact(txnTopic, w.chance(0.5))
	w.transact(compactedTopic, w.chance(0.5))
	if !w.await(recoveryTime, func() bool { return w.counts.Transactions > before+3 }) {
		w.failf("no transactions commit after the promotion")
	}
	w.healing = true
	l.relieve()
	w.expect("clients do not finish", w.waitingClients)
	w.history.complete()
	w.expect("transactions do not end", w.openTransactions)
	w.expect("replicas do not catch up", w.unequalReplicas)
	w.checks.compareAtEnd()
}
