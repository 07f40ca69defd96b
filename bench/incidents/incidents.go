package main

import (
	"os"
	"time"

	"kserver/bench/internal/network"
	"kserver/bench/internal/program"
)

type incident struct {
	name        string
	title       string
	steps       func(*run)
	dedicated   bool // the controller is a fourth node
	onlyAcksAll bool
	// longestStop returns how long a client may make no progress. If it is nil, a client must only resume within resumeTimeout.
	longestStop func(client string, r role) time.Duration
	extra       string // the format of result.Extra, a further number that the steps measure
}

func (in incident) roles() []role {
	if in.onlyAcksAll {
		return []role{acksAll, consumer}
	}
	return roles
}

// resumeTimeout returns how long to wait for the slowest client.
func (in incident) resumeTimeout() time.Duration {
	timeout := resumeTimeout
	if in.longestStop == nil {
		return timeout
	}
	for _, client := range clientNames {
		for _, r := range in.roles() {
			timeout = max(timeout, in.longestStop(client, r))
		}
	}
	return timeout
}

// stopAfterVanishing is how long a client's own timeouts may keep it on a vanished host. bench/results/incidents.md has the measurements.
func stopAfterVanishing(client string, r role) time.Duration {
	switch {
	case client == java:
		return time.Minute // it gives up a request after 30 s
	case client == librdkafka:
		return 100 * time.Second // it gives up a request after 60 s, and an attempt to connect after 30 s
	case r == consumer:
		return 90 * time.Second // franz-go gives up a fetch after 15 s, and each request for metadata after 10 s
	}
	return 5 * time.Minute // its producer may dial only the vanished host for 190 s
}

const epochs = "%.0f leader epochs on 128 partitions"

var incidents = []incident{
	{name: "kill", title: "`kill -9` of a leader", steps: killLeader},
	{name: "kill-dedicated", title: "`kill -9` of a leader, with a dedicated controller", steps: killLeader, dedicated: true},
	{name: "vanish", title: "a leader's host vanishes", steps: vanish, longestStop: stopAfterVanishing},
	{name: "vanish-all", title: "a host vanishes; only `acks=all`", steps: vanish, longestStop: stopAfterVanishing, onlyAcksAll: true},
	{name: "pauses", title: "a leader pauses three times for 2 s", steps: pauses},
	{name: "heartbeats", title: "a leader's heartbeats are dropped for 4 s", steps: dropHeartbeats},
	{name: "short-cut", title: "a leader is cut from the controllers for 4 s", steps: cutFromControllers(4 * time.Second)},
	{name: "long-cut", title: "a leader is cut from the controllers for 20 s", steps: cutFromControllers(20 * time.Second)},
	{name: "no-follower", title: "no follower reaches a leader for 60 s", steps: cutFromFollowers},
	{name: "no-follower-all", title: "no follower reaches a leader for 60 s; only `acks=all`", steps: cutFromFollowers, onlyAcksAll: true},
	{name: "link-returns", title: "a leader is cut from all nodes for 15 s", steps: linkReturns, extra: "in sync %.1f s after the cut"},
	{name: "controller-cut", title: "the active controller is cut off for 2.3 s", steps: cutController, extra: epochs},
	{name: "quorum-cuts", title: "all controllers are cut off five times for 2.3 s", steps: cutQuorum, extra: epochs},
	{name: "slow-link", title: "a leader's link sends 2 MB/s, under 1.5 MB/s for 25 s", steps: slowLink},
	{name: "restarts", title: "six clean restarts of a leader", steps: restarts},
	{name: "old-copy", title: "all brokers stop; one starts first, on an old snapshot", steps: oldCopy, dedicated: true},
	{name: "torn-tails", title: "all nodes are killed; two return, with torn tails", steps: tornTails},
	{name: "quota", title: "`kill -9` of a leader under `request_percentage=1`", steps: killUnderQuota},
}

func killLeader(r *run) { r.kill(r.leader) }

func vanish(r *run) { r.cut(network.Between(r.leader.Host, network.Anyone)) }

func pauses(r *run) {
	for range 3 {
		r.paused(r.leader, func() { r.sleep(2 * time.Second) })
		r.settle()
	}
}

func dropHeartbeats(r *run) {
	r.busy(func() { r.cutFor(4*time.Second, network.Heartbeats(r.leader.Host)) })
}

// cutFromControllers also keeps the leader from learning that it was replaced. Kafka replaces it after 9 s.
func cutFromControllers(d time.Duration) func(*run) {
	return func(r *run) { r.cutFor(d, network.WithControllers(r.leader.Host)) }
}

// cutFromFollowers outlasts the 45 s that a leader may need to shrink the ISR.
func cutFromFollowers(r *run) {
	r.cutFor(time.Minute, network.Connections(r.leader.Host, network.BrokerPort))
}

// linkReturns ends its cut between two retransmissions of TCP, which come after about 13 and 26 s.
func linkReturns(r *run) {
	r.cutFor(15*time.Second, network.Between(r.leader.Host, network.AnyNode))
	healed := time.Now()
	r.awaitInSync(topic)
	r.result.Extra = new(time.Since(healed).Seconds())
}

func cutController(r *run) {
	countEpochs(r, func() { r.cutFor(2300*time.Millisecond, network.Between(r.controller.Host, network.AnyNode)) })
}

// cutQuorum repeats its cut, because the outcome depends on which controller wins the next election.
func cutQuorum(r *run) {
	countEpochs(r, func() {
		for range 5 {
			r.sleep(4 * time.Second)
			r.cutFor(2300*time.Millisecond, network.Connections(network.AnyNode, network.ControllerPort))
		}
	})
}

// countEpochs measures how many leader epochs a fault adds to an idle topic.
func countEpochs(r *run, fault func()) {
	const idle = "idle"
	r.createTopic(idle, 128)
	r.settle()
	r.chooseNodes()
	before := r.leaderEpochs(idle)
	r.began = time.Now() // creating the topic may have delayed the clients
	fault()
	r.sleep(10 * time.Second) // any session that the fault has interrupted expires
	r.result.Extra = new(float64(r.leaderEpochs(idle) - before))
}

// slowLink makes the followers fall behind, because together they need 3 MB/s.
func slowLink(r *run) {
	r.limited(r.leader, 2_000_000, func() {
		r.loaded(150, 10_000, func() { r.sleep(25 * time.Second) })
	})
}

// restarts gives both systems the same pace. franz-go refreshes its metadata at most every 5 s, so it would wait longer for the
// system that restarts sooner.
func restarts(r *run) {
	const pause = 6 * time.Second
	for range 6 {
		r.sleep(pause)
		r.busy(func() { r.shutDown(r.leader) })
		r.sleep(pause)
		r.start(r.leader)
		r.awaitInSync(topic)
		r.busy(r.electPreferred)
		r.awaitClients()
	}
}

func oldCopy(r *run) {
	data, snapshot := r.leader.data(), r.leader.data()+".snapshot"
	r.paused(r.leader, func() { r.ok(program.Run(r.ctx, "cp", "-a", "--sparse=always", data, snapshot)) })
	r.settle()
	r.shutDown(append(r.followers(), r.leader)...)
	if !r.failed() && r.ok(os.RemoveAll(data)) {
		r.ok(os.Rename(snapshot, data))
	}
	r.start(r.leader)
	r.sleep(10 * time.Second)
	r.start(r.followers()...)
}

func tornTails(r *run) {
	r.kill(r.nodes...)
	for _, n := range r.nodes {
		r.ok(n.tearTails())
	}
	r.start(r.followers()...)
}

// killUnderQuota exempts the measured clients, so that they stop only if the quota delays the nodes.
func killUnderQuota(r *run) {
	r.setRequestQuota(new(clientID), 10_000)
	r.setRequestQuota(nil, 1)
	r.startCrowd(40)
	r.sleep(15 * time.Second) // longer than the quota's window
	r.kill(r.leader)
}
