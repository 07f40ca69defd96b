package sim

import (
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/engine"
)

// A history with incidents tests what the cluster does by itself. The balancer is always on, brokers have several
// disks of finite size, and copies take time. A first fault gives the cluster work: a move, a heal, a repair or a
// recovery. Most of the time, a second fault then hits one of the nodes that are doing this work.

// incidents is the state of such a history.
type incidents struct {
	bulk            *bulkWriter
	racksIntroduced bool
	quorumRecovered bool
	cutUntil        time.Time // when the last isolation of a node ends
	reassigned      bool      // the operator has reassigned a partition
}

// incident is a fault of such a history.
type incident struct {
	name string
	// work is how long the cluster may take to begin the work that the fault causes.
	work  time.Duration
	begin func(w *world, m *machine) bool
}

const (
	untilHeal = healDelay + 4*time.Second
	untilMove = balancerDelay + 2*time.Second
)

// firstFaults cause work, and secondFaults disturb it.
var (
	firstFaults = []incident{
		{"a broker joins", untilMove, (*world).addBroker},
		{"a broker is gone for a while", untilHeal, (*world).keepDown},
		{"a rack is lost", untilHeal, (*world).loseRack},
		{"a partition is reassigned", time.Second, (*world).reassignOnce},
		{"a leader runs ahead and fails", untilHeal, (*world).runAhead},
		{"replicas move between disks", 0, (*world).moveBetweenDirs},
		{"a dead disk is replaced", maxDown, (*world).replaceDeadDisk},
		racksIntroduced, reverted, allDisksFill,
		diskDies, disksLost, bytesFlip, flood, diskTaken, quorumLost,
	}
	secondFaults = []incident{
		{"a node loses power", 0, func(_ *world, m *machine) bool { return m.ifUp(func() { m.crash(true) }) }},
		{"a node is killed", 0, func(_ *world, m *machine) bool { return m.ifUp(func() { m.crash(false) }) }},
		{"a node restarts", 0, func(_ *world, m *machine) bool { return m.ifUp(m.leave) }},
		{"a node's disks hang", 0, func(w *world, m *machine) bool { return m.ifUp(func() { m.hangDisk(w.stallTime()) }) }},
		{"a node is cut off", 0, (*world).cutOff},
		{"a broker is gone for a while", 0, (*world).keepDown},
		{"the operator elects uncleanly", 0, (*world).electUncleanly},
		diskDies, disksLost, bytesFlip, flood, diskTaken, quorumLost,
	}

	racksIntroduced = incident{"racks are introduced", untilMove, (*world).introduceRacks}
	reverted        = incident{"a reassignment is reverted", time.Second, (*world).reassignAndRevert}
	allDisksFill    = incident{"all disks fill", 0, (*world).fillAllDisks}
	diskDies        = incident{"a disk dies", untilHeal, (*world).killDisk}
	disksLost       = incident{"a broker loses all disks", maxDown, (*world).loseDisks}
	bytesFlip       = incident{"bytes flip", time.Second, (*world).flipBytes}
	flood           = incident{"producers flood the disks", untilHeal, (*world).flood}
	diskTaken       = incident{"another program fills a disk", untilHeal, (*world).takeDisk}
	quorumLost      = incident{"the quorum is lost", maxDown, (*world).loseQuorum}
)

// liveThroughIncidents runs one history with incidents. A third of Config.Faults are first faults.
func (w *world) liveThroughIncidents() {
	w.begin(w.drawIncidentShape())
	w.pace = 800 * time.Millisecond
	for i := range int32(partitions) {
		w.produce(partition{topicName, i}, true)
		w.consume(partition{topicName, i})
	}
	if w.shape.Compacts {
		w.createTopic(newTopic(compactedTopic, 1, -1, "cleanup.policy", "compact", "segment.ms", "500"))
		w.transact(compactedTopic, false)
	}
	w.commit()
	w.administer()
	w.run(time.Second, nil)
	w.startBulk()
	first, second := w.someOf(firstFaults), w.someOf(secondFaults)
	if w.shape.Tight { // some faults need a certain shape, so they are more likely in it
		first = append(first, allDisksFill)
	}
	if w.shape.LateRacks {
		first = append(first, racksIntroduced)
	}
	if w.shape.Compacts {
		first = append(first, reverted)
	}
	for range w.cfg.Faults / 3 {
		f, ok := w.inject(first, w.withRole(brokerRole))
		for i := 0; ok && i < 2 && w.chance(0.7); i++ {
			if busy := w.awaitWork(f.work); len(busy) > 0 {
				w.run(w.upTo(pick[time.Duration](w, 5, 50, 500)*time.Millisecond), nil)
				f, ok = w.inject(second, busy)
			}
		}
		if w.run(w.upTo(pick(w, time.Second, 2*maxDown)), nil); w.chance(0.3) {
			w.audit()
		}
	}
	w.endIncidents()
}

// drawIncidentShape draws a cluster from the seed.
func (w *world) drawIncidentShape() shape {
	brokers := pick(w, 3, 3, 4, 4, 5, 6)
	s := shape{
		Roles:    pick(w, layout(0, 3, brokers-3), layout(0, 3, brokers-3), layout(1, 0, brokers)),
		Racks:    pick(w, 0, 2, 3, 3),
		Replicas: pick(w, 2, 3, 3),
		Timeouts: []timeouts{pick(w, plainTimeouts, defaultTimeouts)},
		Compacts: w.chance(0.3), TxnCheckMs: 1000, Fetchers: 1,
		Balances: true, MaxMoves: pick(w, 1, 2, 10),
		Incidents: true, Tight: w.chance(0.4),
	}
	s.MinISR = pick(w, 1, s.Replicas-1, 2)
	s.LateRacks = s.Racks > 0 && w.chance(0.4)
	return s
}

// someOf chooses the kinds of faults for one history, as drawFaults does.
func (w *world) someOf(all []incident) (some []incident) {
	for share := pick(w, 0.25, 0.5, 1); len(some) < 3; {
		some = slices.DeleteFunc(slices.Clone(all), func(incident) bool { return !w.chance(share) })
	}
	return some
}

// inject tries a few of the faults on some of the nodes, until one is possible.
func (w *world) inject(faults []incident, nodes []*machine) (_ incident, ok bool) {
	for range 5 {
		f, m := pick(w, faults...), pick(w, nodes...)
		w.note("node %d: %s, if possible", m.id, f.name)
		if f.begin(w, m) {
			w.counts.Faults[f.name]++
			return f, true
		}
	}
	return incident{}, false
}

// awaitWork waits up to d until a partition is being copied. It returns the brokers of one such partition and
// the active controller, or nil.
func (w *world) awaitWork(d time.Duration) (busy []*machine) {
	var seen *metadata.MetadataImage
	var copied []*metadata.Partition
	w.run(d, func() bool {
		if seen != w.checks.newest {
			seen, copied = w.checks.newest, beingCopied(w.checks.newest)
		}
		return len(copied) > 0
	})
	if len(copied) == 0 {
		return nil
	}
	p := pick(w, copied...)
	for _, id := range p.Replicas {
		if busy = append(busy, w.machine(id)); id == p.Leader || !slices.Contains(p.ISR, id) { // a bias towards both ends of the copy
			busy = append(busy, w.machine(id))
		}
	}
	if c := w.controller(); c != nil && w.chance(0.5) {
		busy = append(busy, c)
	}
	return busy
}

// beingCopied lists the large partitions in which a running replica is not in sync with its leader, for any reason.
func beingCopied(image *metadata.MetadataImage) (list []*metadata.Partition) {
	for name, p := range partitionsOf(image) {
		copies := func(id int32) bool { return !slices.Contains(p.ISR, id) && available(image, p, id) }
		if isBulk(name.topic) && p.Leader != metadata.NoLeader && slices.ContainsFunc(p.Replicas, copies) {
			list = append(list, p)
		}
	}
	return list
}

// available reports whether the metadata shows the broker of a replica as active, and its disk as online.
func available(image *metadata.MetadataImage, p *metadata.Partition, id int32) bool {
	b, ok := image.Broker(id)
	if !ok || !b.Active() || p.Directories == nil {
		return ok && b.Active()
	}
	dir := p.Directories[slices.Index(p.Replicas, id)]
	return dir == metadata.DirectoryUnassigned || slices.Contains(b.LogDirs, dir)
}

// endIncidents does what only an operator can do, and checks that the cluster does the rest.
func (w *world) endIncidents() {
	w.audit()
	w.note("the operator starts all nodes and enlarges all disks")
	w.healing = true
	w.relieve()
	for _, m := range w.machines {
		m.enlarge()
	}
	w.expect("the operator cannot finish", w.unfinished)
	w.expectAfterBackoff("the replicas on a dead disk are not replaced", w.stranded)
	for _, m := range w.machines {
		if m.deadDir != "" {
			m.replaceVolumes(m.deadDir)
		}
	}
	if w.flipped {
		w.deleteBeyondRepair()
		w.expectAfterBackoff("the cluster does not repair flipped bytes", w.unrepaired)
		w.flipped = false
	}
	w.end()
	w.audit()
	w.expect("a broker keeps a replica that has moved away", w.leftovers)
}

// longestBackoff exceeds the time for which the balancer avoids a broker that a move has filled, and the time
// before the fourth repair of a replica.
const longestBackoff = 11 * time.Minute

// expectAfterBackoff is expect for work that the cluster may have postponed.
func (w *world) expectAfterBackoff(failure string, condition func() string) {
	met := func() bool { return condition() == "" }
	throttled := func() bool { return w.status().Balancer.Copying > 0 && w.await(2*recoveryTime, met) } // too short for a cancellation
	if w.await(recoveryTime, met) || throttled() || w.mayBackOff() && w.await(longestBackoff, met) {
		return
	}
	missing, s := condition(), w.status()
	w.failf("%s: %s; the problems are %q, the repairs are %+v, the balancer is %+v",
		failure, missing, s.Health.Problems, s.Repairs.Items, s.Balancer)
}

// mayBackOff reports whether the balancer says that it waits for something, a replica has had several repairs,
// or a move may be stuck at a flipped byte until it is cancelled.
func (w *world) mayBackOff() bool {
	repeated := func(m *machine) bool {
		return m.up() && slices.ContainsFunc(m.Logs().Damaged(), func(d engine.Damage) bool { return d.Repairs > 1 })
	}
	return w.flipped || w.status().Balancer.Reason != "" || slices.ContainsFunc(w.machines, repeated)
}

// addBroker starts an empty broker.
func (w *world) addBroker(*machine) bool {
	if len(w.machines) >= len(w.shape.Roles)+maxAdded {
		return false
	}
	w.newMachine(brokerRole).start()
	return true
}

// keepDown stops a broker for so long that the balancer may replace it. It returns with its disks.
func (w *world) keepDown(m *machine) bool {
	return m.role.broker() && m.ifUp(func() {
		m.die(w.chance(0.5))
		m.startIn(healDelay + w.upTo(maxOutage))
	})
}

// cutOff isolates a node for a while.
func (w *world) cutOff(m *machine) bool {
	d := w.stallTime()
	w.cutUntil = w.Now().Add(d) // an earlier isolation ends no later, because heal ends all
	w.net.Isolate(m.id)
	w.AfterFunc(d, w.heal)
	return true
}
