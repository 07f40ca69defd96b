package sim

import (
	"path"
	"slices"
	"strings"
	"time"

	"kserver/cluster/coordinator"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore/objstoretest"
	"kserver/internal/planted"
)

// stories holds a scripted history for each planted bug that random faults rarely show. A story creates the conditions of its
// bug, and leaves the verdict to the ordinary checks. Except for busyPoints, the stories find their bugs with any seed.
var stories = map[planted.Bug]func(*world){
	planted.MirrorIgnoresReturn: resetUnseen,
	planted.LatestTooEarly:      withLeader(dedicated, electBeforeWatermarkArrives),
	planted.LateFollower:        withLeader(dedicated, truncateLate),
	planted.LeaseIgnored:        withLeader(dedicated, pauseLeader),
	planted.DrainNotAwaited:     withLeader(dedicated, stopWithLaggingFollower),
	planted.RoundsUnordered:     losePowerInOverlappingRounds,
	planted.CutLogVotes:         withLeader(dedicated, damageTailOfVoter),
	planted.AnsweredTooSoon:     withLeader(dedicated, loseCoordinatorInCommit),
	planted.MarkersOnce:         withLeader(dedicated, refuseMarkers),
	planted.ManifestUnfenced:    delayManifest,
	planted.UploadTrusted:       failUpload,
	planted.PointNotHeld:        busyPoints,
	planted.PointSplitsCommit:   busyPoints,
	planted.PointNotKept:        busyPoints,
	planted.HistoryNotKept:      busyPoints,
	planted.DeletedTooEarly:     busyPoints,
	planted.PointMerged:         busyPoints,
}

// electBeforeWatermarkArrives asks a leader for the latest offset, and then a successor whose high watermark is still lower.
func electBeforeWatermarkArrives(w *world, first *machine) {
	askLatest := func(m *machine, seen int64) int64 {
		c := &consumer{client: w.newClient("consumer"), from: watched, epoch: -1, latest: seen}
		c.leaders[watched] = leader{m.id, w.watchedState().LeaderEpoch}
		c.askLatest()
		w.run(100*time.Millisecond, nil)
		return c.latest
	}
	known := w.checks.logNamed(watched)
	end := known.end()
	w.runUntil("the leader commits a record", func() bool { return known.end() > end })
	for _, m := range w.withRole(brokerRole) {
		w.cutFrom(m, w.withRole(brokerRole))
	}
	seen := askLatest(first, 0)
	first.die(false)
	w.awaitSuccessor(first, 10*time.Second)
	w.run(100*time.Millisecond, nil)
	askLatest(w.leaderMachine(watched), seen)
}

// truncateLate pauses a former leader just before it truncates its uncommitted records. Meanwhile it follows a third leader and
// rejoins the ISR.
func truncateLate(w *world, first *machine) {
	const pause = 10 * time.Second
	w.cutFrom(first, w.machines)
	w.produce(watched, false).leaders[watched] = leader{first.id, w.watchedState().LeaderEpoch}
	w.awaitSuccessor(first, 15*time.Second)
	w.run(time.Second, nil)
	w.pauseOnce(first, "truncating logs", pause)
	w.heal()
	w.runUntil("the truncation pauses", func() bool { return w.counts.Pauses > 0 })
	w.leaderMachine(watched).die(false)
	w.runUntil("the first leader is in sync", func() bool { return slices.Contains(w.watchedState().ISR, first.id) })
	w.run(pause, nil)
}

// pauseOnce makes a node pause for d when it next reaches a step.
func (w *world) pauseOnce(m *machine, step string, d time.Duration) {
	w.pauses.before = func(node int32, reached string) (pause time.Duration) {
		if node == m.id && reached == step {
			pause, d = d, 0
		}
		return pause
	}
}

// losePowerInOverlappingRounds cuts the power of the only replica after a journal frame has overtaken an earlier one.
func losePowerInOverlappingRounds(w *world) {
	s := plainShape(1)
	s.Roles, s.Replicas, s.MinISR, s.JournalBytes, s.Overlaps = layout(1, 0, 1), 1, 1, 1<<20, true
	w.pace = 10 * time.Millisecond
	w.begin(s)
	w.createTopic(newTopic(topicName, partitions, 1))
	for i := range int32(2 * partitions) {
		w.produce(partition{topicName, i % partitions}, true)
	}
	broker := w.withRole(brokerRole)[0]
	for range 15 { // each time, the earlier frame may be on the disk by chance
		w.run(300*time.Millisecond, nil)
		w.losePowerBetweenFrames(broker)
		w.runUntil("the power fails", func() bool { return !broker.up() })
		w.expect("the broker does not recover", w.unrecovered)
	}
}

// damageTailOfVoter damages the last committed batch of a voter's metadata log. Recovery takes it for a torn write.
func damageTailOfVoter(w *world, _ *machine) {
	w.createTopic(newTopic("late", 1, 3))
	w.expect("the topic is not published", w.unrecovered)
	voter := pick(w, w.withRole(controllerRole)...)
	voter.die(false)
	voter.shown, voter.owes = -1, voter.shown
	voter.flipBatch(fromEnd(1), inRecords, 1)
	voter.start()
	w.expect("the voter does not recover", w.degraded)
}

// awaitCommit starts a transactional producer and its readers. It returns the coordinator when the first commit is on its way.
func (w *world) awaitCommit(topicSettings ...string) *machine {
	w.createTopic(newTopic(txnTopic, partitions, 3, topicSettings...))
	for i := range int32(partitions) {
		w.consume(partition{topicName, i})
		w.readCommitted(partition{txnTopic, i})
	}
	t := w.transact(txnTopic, false)
	key := coordinated{coordinator.KeyTransaction, t.id}
	w.runUntil("the producer commits", func() bool { return t.txn.CommitAsked > 0 && t.coordinators[key] != 0 })
	return w.machine(t.coordinators[key])
}

// loseCoordinatorInCommit kills a coordinator whose decision to commit has reached no follower.
func loseCoordinatorInCommit(w *world, _ *machine) {
	m := w.awaitCommit()
	w.cutFrom(m, w.withRole(brokerRole))
	w.run(100*time.Millisecond, nil)
	m.die(false)
	w.run(3*time.Second, nil)
	w.end()
}

// refuseMarkers takes the partitions of a transaction below their min ISR while its commit is on the way to the coordinator.
func refuseMarkers(w *world, _ *machine) {
	for _, m := range w.withRole(brokerRole) {
		w.net.Slow("client", m.id, 500*time.Millisecond)
	}
	w.brokersExcept(w.awaitCommit("min.insync.replicas", "3"))[0].die(false)
	w.healing = true // the marker of a further transaction would end this one too
	w.run(2*time.Second, nil)
	w.end()
}

// failStoreWrite starts a tiered cluster, and gives a fault to one write of an object of the watched partition. The key of
// that object has the suffix. It returns when the partition has two more manifests.
func (w *world) failStoreWrite(suffix string, fault objstoretest.Fault) {
	s := plainShape(3)
	s.Tiered = true
	w.begin(s)
	w.startTiering()
	w.produce(watched, true)
	topic, _ := w.checks.newest.Topic(watched.topic)
	stored, prefix := &w.checks.logNamed(watched).remote.manifest, path.Dir(manifest.Partition{TopicID: topic.ID}.ManifestKey())
	w.runUntil("a segment is uploaded", func() bool { return stored.End() > 0 })
	failed := false
	w.store.SetFaults(func(op objstoretest.Op, key string) objstoretest.Fault {
		ordinary := w.store.call(op, key)
		if failed || op != objstoretest.Put || !strings.HasPrefix(key, prefix+"/") || !strings.HasSuffix(key, suffix) {
			return ordinary
		}
		failed = true
		return fault
	})
	w.runUntil("the write fails", func() bool { return failed })
	before := stored.Sequence
	w.runUntil("the uploads continue", func() bool { return stored.Sequence >= before+2 })
}

// delayManifest lets the write of a manifest take effect after the writes of later ones.
func delayManifest(w *world) {
	w.failStoreWrite(path.Base(manifest.Partition{}.ManifestKey()), objstoretest.Late)
	w.store.deliverLate()
	w.checks.bucket()
}

func failUpload(w *world) { w.failStoreWrite(".log", objstoretest.FailBefore) }
