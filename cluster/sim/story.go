package sim

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/engine/vfs"
)

// The topic that clients use. It is created automatically on first use.
const (
	topicName  = "t"
	partitions = 2
)

// live runs one history: it starts a cluster, injects faults, and checks that the cluster recovers
// when the faults stop.
func (w *world) live() {
	w.begin(w.drawShape())
	w.pace = pick[time.Duration](w, 150, 400, 800) * time.Millisecond
	w.slowTxns = pick(w, 0, 0.01, 0.05)
	w.startClients()
	if w.chance(0.25) && w.shape.Latency == 0 {
		w.handOver()
	}
	w.allowPauses()
	possible, pause := w.drawFaults(), pick[time.Duration](w, 500, 1000, 2000)*time.Millisecond
	w.run(w.upTo(2*time.Second), nil)
	for range w.cfg.Faults {
		w.fail(pick(w, possible...))
		w.run(w.upTo(pause), nil)
	}
	w.end()
}

// begin starts a cluster.
func (w *world) begin(s shape) {
	w.note("the cluster is %+v", s)
	w.shape, w.dynamicQuorum, w.operator = s, s.Grows, w.newAdmin()
	if s.Tiered {
		w.store = w.newStore()
	}
	w.heal()
	founders := s.founders()
	w.startNodes(s.Roles[:founders])
	if s.Authorizer {
		w.grantBrokers()
		w.visit()
	}
	w.startNodes(s.Roles[founders:])
	for _, m := range w.withRole(controllerRole)[founders:] {
		w.operate("add a voter", func() bool { return w.addVoter(m) })
		w.expect("the quorum does not grow", w.unfinished)
	}
}

// startNodes adds nodes to a new cluster and waits until they serve.
func (w *world) startNodes(roles []role) {
	first := len(w.machines)
	for _, r := range roles {
		w.newMachine(r)
	}
	for _, m := range w.machines[first:] {
		m.start()
	}
	w.expect("the cluster does not start", w.unrecovered)
}

// newMachine adds a machine with an empty disk. It does not start the node.
func (w *world) newMachine(r role) *machine {
	m := &machine{w: w, id: int32(len(w.machines) + 1), role: r, tuning: w.drawTuning(r), disk: vfs.NewMem(), shown: -1, owes: -1}
	if len(w.machines) < len(w.shape.Skews) {
		m.skew = w.shape.Skews[len(w.machines)]
	}
	if w.shape.Incidents && r.broker() {
		m.volumes = w.drawVolumes()
	}
	m.rackless = w.shape.LateRacks && !w.racksIntroduced
	if r.controller() && w.shape.Latency > 0 {
		for _, other := range w.withRole(controllerRole) {
			w.net.SetDistance(m.id, other.id, pick(w, w.shape.Latency, w.upTo(w.shape.Latency)))
		}
	}
	w.machines = append(w.machines, m)
	return m
}

// startClients starts the clients that run through the whole history.
func (w *world) startClients() {
	if w.shape.NearLimits {
		w.ageTransactionalIDs()
	}
	if w.shape.Tiered {
		w.startTiering()
	}
	if w.shape.Compacts {
		w.createTopic(newTopic(compactedTopic, 1, -1, "cleanup.policy", "compact", "segment.ms", "500"))
		w.transact(compactedTopic, w.chance(0.5))
	}
	for i := range int32(partitions) {
		to := partition{topicName, i}
		w.produce(to, true)
		w.produce(to, i == 0)
		w.consume(to)
		w.transact(txnTopic, i == 1 && w.chance(0.5))
		w.readCommitted(partition{txnTopic, i})
		w.join()
		w.share()
		w.stream()
	}
	w.commit()
	w.move()
	w.administer()
}

// createTopic creates a topic, and waits until it exists.
func (w *world) createTopic(t kmsg.CreateTopicsRequestTopic) {
	w.expect("the controller does not create a topic", func() string {
		w.call(w.operator.anyNode(), clientPort, createTopics(t))
		if _, ok := w.checks.newest.Topic(t.Topic); !ok {
			return t.Topic
		}
		return ""
	})
}

// end stops the faults, and checks that the cluster recovers without losing acknowledged data.
func (w *world) end() {
	w.note("no more faults are injected from now on")
	w.healing = true
	w.relieve()
	w.expect("the operator cannot finish", w.unfinished)
	w.expect("the cluster does not recover", w.unrecovered)
	w.createTopic(newTopic("last", 1, 1))
	w.expect("clients do not finish", w.waitingClients)
	if !w.hushed {
		w.history.complete()
		if found := w.judged(); len(found) > 0 {
			w.failf("transactions: %v", found)
		}
	}
	w.hushed = true
	w.expect("transactions do not end", w.openTransactions)
	w.expect("maintenance does not end", w.endMaintenance)
	if w.shape.Tiered && !w.await(recoveryTime, func() bool { return !w.cutOffFromStore() }) {
		w.note("the operator deletes %s", uncleanTopic)
		w.newAdmin().order(deleteTopics(uncleanTopic))
	}
	if w.shape.Balances {
		w.expectBalance()
	}
	if w.shape.Tiered {
		w.claimBucketAfterLoss()
	}
	w.expect("replicas do not catch up", w.unequalReplicas)
	w.expect("moves between log directories do not end", w.misplacedReplicas)
	if w.shape.Tiered {
		w.expect("uploads do not finish", w.notUploaded)
		w.expectRecoveryPoint()
		w.expect("a tiered partition cannot be read", w.unreadable)
	}
	// Coordinators may have written more in the meantime, as the sessions of the stopped clients expire.
	w.expect("replicas do not stay equal", w.unequalReplicas)
	w.checks.compareAtEnd()
	w.expect("the metadata log is not trimmed", w.untrimmed)
}

// writing reports whether any client may still produce. Readers cannot finish while it is true.
func (w *world) writing() bool {
	return slices.ContainsFunc(w.clients, func(c *client) bool { return c.writes && !c.idle })
}
