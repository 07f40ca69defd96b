package sim

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"kserver/engine"
	"kserver/protocol/recordbatch"
)

// flipByte damages a committed record on a node's disk, and lets the scrub find it. Then either a second
// replica is damaged at another offset, or one more fault hits a replica while the repair runs. The
// cluster must repair the damage by itself, and the checks find any record that it loses.
func (w *world) flipByte(m *machine) bool {
	if !m.role.broker() || !w.calm() {
		return false
	}
	candidates := slices.DeleteFunc(slices.Clone(m.checked.replicas), func(r *checkedReplica) bool { return !w.repairable(r) })
	if len(candidates) == 0 {
		return false
	}
	r := pick(w, candidates...)
	replicas, compacted := r.known.state.Replicas, r.Log().Config().Compact
	for _, id := range replicas { // a crash must not take the good copies too
		w.must(w.machine(id).disk.SyncAll(dataDir))
	}
	w.flipped = true
	offset, ok := m.flipRecord(r.name, -1)
	switch other := w.machine(pick(w, replicas...)); {
	case !ok:
	case other != m && !compacted && w.chance(0.4):
		other.flipRecord(r.name, offset)
	case len(replicas) > 2 || !compacted: // a compacted copy that crashes may start again from the damaged one
		w.run(w.upTo(pick(w, 20*time.Millisecond, 100*time.Millisecond, time.Second)), nil)
		w.disturbRepair(other, m, r.known)
		w.run(w.upTo(2*time.Second), nil)
		w.relieve()
	}
	w.expect("the cluster does not repair a flipped byte", w.unrepaired)
	w.flipped = false
	return ok
}

// repairable reports whether all replicas of a partition could be repaired now, one after the other.
func (w *world) repairable(r *checkedReplica) bool {
	p := r.known.state
	repaired := func(id int32) bool { // repeated repairs back off
		d, _ := w.machine(id).Logs().DamageOf(r.TopicPartition())
		return d.Repairs > 0
	}
	return !isScratch(r.name.topic) && !r.known.lost && len(p.Replicas) > max(1, r.known.minISR) && !slices.ContainsFunc(p.Replicas, repaired)
}

// disturbRepair injects a fault on m while the replica on the node damaged is being repaired.
func (w *world) disturbRepair(m, damaged *machine, known *committedLog) {
	w.note("node %d fails during a repair", m.id)
	if m == damaged { // its recovery may truncate the log at the damage
		w.checks.suspect(known, m.id, gone)
	}
	m.ifUp(pick(w,
		func() { m.crash(true) },
		func() { m.crash(false) },
		func() {
			m.doomed = true
			m.fault.CrashAfter(1 + w.rand.IntN(60))
		},
		func() { m.leave() },
		func() { m.freeze(w.stallTime()) },
		func() { w.net.Isolate(m.id) },
	))
}

// unrepaired is met when the cluster is not degraded, and no replica is damaged.
func (w *world) unrepaired() string {
	if missing := w.degraded(); missing != "" {
		return missing
	}
	if noted := w.checks.newest.DamagedReplicas(); len(noted) > 0 {
		return fmt.Sprintf("the controller lists damaged replicas: %+v", noted)
	}
	for _, m := range w.withRole(brokerRole) {
		if m.troubled() {
			return fmt.Sprintf("node %d is about to stop", m.id)
		}
		if m.Logs().RunScrub(); len(m.Logs().Damaged()) > 0 {
			return fmt.Sprintf("node %d has damaged replicas: %+v", m.id, m.Logs().Damaged())
		}
	}
	return ""
}

// flipRecord flips a bit in a committed batch of a replica, and returns the batch's offset. It avoids
// the batch at the offset except.
func (m *machine) flipRecord(name partition, except int64) (offset int64, ok bool) {
	w, logs := m.w, m.Logs()
	log, ok := logs.Log(engine.TopicPartition{Topic: name.topic, Partition: name.index})
	if !ok || log.HighWatermark() <= log.LocalLogStartOffset() {
		return 0, false
	}
	w.checks.ran[m.id] = true
	w.must(logs.Checkpoint())
	start := log.LocalLogStartOffset()
	info, err := log.Read(start+w.rand.Int64N(log.HighWatermark()-start), 1, log.HighWatermark(), true)
	if w.must(err); info.Range == nil {
		return 0, false
	}
	defer info.Range.Release()
	if info.StartOffset == except || info.Size == recordbatch.HeaderSize {
		return 0, false
	}
	var base int64
	for _, s := range log.Segments() {
		if s.BaseOffset <= info.StartOffset {
			base = s.BaseOffset
		}
	}
	f, err := m.disk.OpenReadWrite(path.Join(log.Dir(), name.String(), fmt.Sprintf("%020d.log", base)), false)
	w.must(err)
	b, at := []byte{0}, info.Range.Offset()+recordbatch.HeaderSize+w.rand.Int64N(int64(info.Size-recordbatch.HeaderSize))
	_, readErr := f.ReadAt(b, at)
	b[0] ^= 1 << w.rand.IntN(8)
	_, err = f.WriteAt(b, at)
	w.must(errors.Join(readErr, err, f.Sync(), f.Close()))
	w.note("node %d: a bit of %s flips at offset %d", m.id, name, info.StartOffset)
	logs.RunScrub() // at once, because the simulated clients expect valid bytes
	logs.Step()
	return info.StartOffset, true
}

// must fails the simulation if the injection of a fault has failed.
func (w *world) must(err error) {
	if err != nil {
		w.failf("injecting a fault: %w", err)
	}
}

// flipBytes damages one or two replicas of a bulk partition, at different offsets, whatever else is going on.
func (w *world) flipBytes(m *machine) bool {
	damageable := func(m *machine, name partition) bool {
		r := m.replicaOf(name)
		return r != nil && !m.troubled() && m.deadDir == "" && r.Loaded() && r.Log().Err() == nil && r.known == w.checks.logNamed(name)
	}
	names := slices.DeleteFunc(w.bulkPartitions(), func(name partition) bool {
		known := w.checks.logNamed(name)
		return !damageable(m, name) || known.flipped != nil || known.lost || known.factor <= known.minISR
	})
	if len(names) == 0 {
		return false
	}
	name := pick(w, names...)
	known := w.checks.logNamed(name)
	offset, ok := m.flipRecord(name, -1)
	if !ok {
		return false
	}
	w.flipped, known.flipped = true, []int32{m.id}
	if other := w.machine(pick(w, known.state.Replicas...)); other != m && damageable(other, name) {
		if _, ok := other.flipRecord(name, offset); ok {
			known.flipped = append(known.flipped, other.id)
		}
	}
	return true
}

// deleteBeyondRepair makes the operator delete the topics whose damage the cluster cannot repair, from now on.
func (w *world) deleteBeyondRepair() {
	for _, name := range w.bulkPartitions() {
		if w.beyondRepair(name) {
			w.note("%s is beyond repair", name)
			w.newAdmin().order(deleteTopics(name.topic))
		}
	}
	w.AfterFunc(2*time.Second, w.deleteBeyondRepair)
}

// beyondRepair reports whether a damaged partition has lost records, or no replica has an intact copy of some batch.
func (w *world) beyondRepair(name partition) bool {
	known, intact := w.checks.logNamed(name), map[int64]bool{}
	if known.flipped == nil || known.lost {
		return known.flipped != nil
	}
	for _, id := range known.state.Replicas {
		m := w.machine(id)
		r := m.replicaOf(name)
		if r == nil {
			return false
		}
		batches := m.batchesIn(m.partitionPath(name))
		if d, _ := m.Logs().DamageOf(r.TopicPartition()); d.Old != nil {
			batches = append(batches, m.batchesIn(path.Join(r.Log().Dir(), d.Old.Name))...)
		}
		for _, b := range batches {
			intact[b.BaseOffset()] = intact[b.BaseOffset()] || known.has(b) && !badChecksum(b)
		}
	}
	return slices.ContainsFunc(known.batches, func(b recordbatch.Batch) bool { return !intact[b.BaseOffset()] })
}

func badChecksum(b recordbatch.Batch) bool { return b.CheckCRC() != nil }
