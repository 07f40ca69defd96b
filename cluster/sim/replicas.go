package sim

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/protocol/recordbatch"
)

// committedLog holds the records that any replica of a partition has exposed as committed.
type committedLog struct {
	batches []recordbatch.Batch // as they were first seen, before any compaction
	leaders map[int32]*running  // by epoch; a restarted node may have lost records, so it must lead in a new epoch
	latest  int32               // the highest leader epoch seen
	// compacted is set if compaction removes records from the replicas.
	compacted bool
	remote    remoteLog
	exposed   []exposure

	// state and minISR are copied from the newest image.
	state    *metadata.Partition
	minISR   int
	suspects map[int32]suspicion
	// deposed holds the time at which each former leader lost the partition. That node may not know it yet.
	deposed map[int32]time.Duration
	// mayLose is set while a loss is allowed (see losses.go), until a leader has exposed all batches.
	// lost is set if a loss has happened.
	mayLose, lost bool
	// unclean is set once the operator has allowed an unclean election, and givenUp once one may have happened.
	// From then on a loss is allowed, except for what the next leader owes (unclean.go).
	unclean, givenUp bool
	owed             owed
	// factor is the replication factor with which the partition was created.
	factor int
	// pinned holds the targets of the operator's reassignments that pin the partition, and flipped the
	// brokers on which a byte of it has flipped. Only histories with incidents record them.
	pinned  [][]int32
	flipped []int32
	// passedOver counts the metadata changes that left the partition without a leader it needs. unexcused does the same
	// without the excuse graceRestarted.
	passedOver, unexcused missedElections
}

func (l *committedLog) end() int64 {
	if len(l.batches) == 0 {
		return 0
	}
	return l.batches[len(l.batches)-1].NextOffset()
}

// superseded reports whether m has led the partition since it started, and another node has led after it.
func (l *committedLog) superseded(m *machine) bool {
	if l == nil || !m.up() || l.leaders[l.latest] == m.running {
		return false
	}
	return slices.Contains(slices.Collect(maps.Values(l.leaders)), m.running)
}

// find returns the index of the batch with a base offset, or else where it would be.
func (l *committedLog) find(offset int64) (at int, ok bool) {
	return slices.BinarySearchFunc(l.batches, offset, func(b recordbatch.Batch, offset int64) int {
		return cmp.Compare(b.BaseOffset(), offset)
	})
}

// accepts reports whether a batch below the end offset equals the committed batch, or its compacted
// form. A leader may commit and compact in one event, so a batch may first be seen late; accepts
// then inserts it into the gap.
func (l *committedLog) accepts(b recordbatch.Batch) bool {
	at, ok := l.find(b.BaseOffset())
	if !ok {
		gap := l.compacted && at < len(l.batches) && b.NextOffset() <= l.batches[at].BaseOffset() &&
			(at == 0 || l.batches[at-1].NextOffset() <= b.BaseOffset())
		if gap {
			l.batches = slices.Insert(l.batches, at, b)
		}
		return gap
	}
	known := l.batches[at]
	if !l.compacted {
		return bytes.Equal(known, b)
	}
	return known.NextOffset() == b.NextOffset() && known.PartitionLeaderEpoch() == b.PartitionLeaderEpoch() &&
		known.ProducerID() == b.ProducerID()
}

// checkedReplica is a partition on one node.
type checkedReplica struct {
	*replica.Partition
	name  partition
	state *metadata.Partition // in the node's image
	known *committedLog
	next  int64 // the offset up to which its committed batches are compared
}

// replica compares a replica's committed records with those seen on other replicas, and checks that a
// leader has all of them.
func (c *checks) replica(m *machine, r *checkedReplica) {
	if m.offline(r) {
		return
	}
	known, l := r.known, r.Leadership()
	if l.IsLeader {
		c.leadsWithOwed(m, r)
		if other := known.leaders[l.LeaderEpoch]; other == nil {
			known.leaders[l.LeaderEpoch], known.latest = m.running, max(known.latest, l.LeaderEpoch)
		} else if other != m.running && !keepsEpoch(other, m, r) {
			c.w.failf("%s: node %d leads in epoch %d, but node %d has already led in this epoch", r.name, m.id, l.LeaderEpoch, other.machine.id)
		} else if m.serves() {
			known.leaders[l.LeaderEpoch] = m.running
		}
		if end := r.Log().LogEndOffset(); l.LeaderEpoch == known.latest && end < known.end() && !known.lost {
			c.lostf(r, "%s: node %d leads in epoch %d with only %d records, but %d are committed", r.name, m.id, l.LeaderEpoch, end, known.end())
		}
	}
	c.inSync(m, r)
	if r.HighWatermark() > r.next && !known.lost {
		c.compare(m, r)
	}
	c.offloads(m, r)
	if known.mayLose && l.IsLeader && l.LeaderEpoch == known.state.LeaderEpoch && r.next >= known.end() {
		known.mayLose = false
	}
}

// keepsEpoch reports whether a node may lead in the same epoch after a restart. Only a partition's
// sole replica may do so: before it serves clients, or if it has lost no record that a client has
// seen.
func keepsEpoch(before *running, m *machine, r *checkedReplica) bool {
	return before.machine == m && len(r.state.Replicas)-len(r.state.Adding) == 1 &&
		(!before.unsynced || before.closed || !m.serves())
}

// inSync checks that a replica in the ISR has all committed records, and has synced them unless its
// broker acknowledges without syncing.
func (c *checks) inSync(m *machine, r *checkedReplica) {
	if !m.checked.active || m.checked.image.Version != c.newest.Version || !slices.Contains(r.state.ISR, m.id) || r.known.lost {
		return
	}
	if m.offline(r) { // the controller learns it from the next heartbeat
		return
	}
	end := r.Log().DurableEndOffset()
	if m.tuning.Unsynced {
		end = r.Log().LogEndOffset()
	}
	if end < r.known.end() {
		c.lostf(r, "%s: node %d is in the ISR with only %d records on disk, but %d are committed: %+v", r.name, m.id, end, r.known.end(), r.state)
	}
}

// compare compares the batches that a replica has committed since the last time.
func (c *checks) compare(m *machine, r *checkedReplica) {
	known := r.known
	for _, b := range c.read(m, r, r.next) {
		if b.BaseOffset() >= known.end() {
			known.batches, c.grown = append(known.batches, b), true
			known.exposed = append(known.exposed, exposure{b.BaseOffset(), c.w.Now().UnixMilli()})
		} else if !known.accepts(b) {
			c.lostf(r, "%s: node %d has a batch that was not committed: offsets %d to %d of epoch %d",
				r.name, m.id, b.BaseOffset(), b.LastOffset(), b.PartitionLeaderEpoch())
			return
		}
		if b.BaseOffset() > max(r.next, r.Log().LocalLogStartOffset()) && !known.compacted && !b.IsProducerReset() { // see checkGap
			c.w.failf("%s: node %d lacks offsets %d to %d", r.name, m.id, r.next, b.BaseOffset()-1)
		}
		r.next = b.NextOffset()
	}
}

// read returns the local batches of a replica from an offset to its high watermark. It stops early at a
// crash or at injected damage.
func (c *checks) read(m *machine, r *checkedReplica, from int64) (batches []recordbatch.Batch) {
	for from = max(from, r.Log().LocalLogStartOffset()); from < r.HighWatermark(); {
		records, before := c.readBytes(m, r, from), from
		for len(records) > 0 {
			b, rest, err := recordbatch.Next(records)
			if errors.Is(err, recordbatch.ErrTruncated) {
				break
			} else if err != nil {
				c.w.failf("%s: node %d, after offset %d: %w", r.name, m.id, from, err)
			}
			if m.damaged && b.CheckCRC() != nil { // below the recovery point, where startup reads only the headers
				m.badChecksum = true
				return batches
			}
			if slices.Contains(r.known.flipped, m.id) && b.CheckCRC() != nil { // a restarted broker has yet to verify it again
				return batches
			}
			batches, records, from = append(batches, b), rest, b.NextOffset()
		}
		if from == before {
			break
		}
	}
	return batches
}

// readBytes is the size of one read of a replica's committed records.
func (c *checks) readBytes(m *machine, r *checkedReplica, from int64) (records []byte) {
	info, err := r.Log().Read(from, 1<<20, r.HighWatermark(), true)
	if err == nil && info.Range != nil {
		defer info.Range.Release()
		records = make([]byte, info.Range.Len())
		_, err = info.Range.ReadAt(records, info.Range.Offset())
	}
	if err == nil {
		return records
	}
	if errors.Is(err, engine.ErrCorrupt) && (m.damaged || c.w.flipped) {
		m.badChecksum = m.damaged
		return nil
	}
	if !m.fault.Crashed() {
		c.w.failf("%s: node %d cannot read offset %d: %w", r.name, m.id, from, err)
	}
	return nil
}

// compareAtEnd checks the replicas when all have caught up. After an allowed loss, the replicas must
// at least equal each other, unless they have compacted different histories.
func (c *checks) compareAtEnd() {
	first := map[partition][]recordbatch.Batch{}
	for _, m := range c.w.withRole(brokerRole) {
		for _, r := range m.checked.replicas {
			c.replica(m, r)
			switch known := r.known; {
			case known.compacted && !known.lost:
				c.compareTable(m, r)
			case known.lost && !known.compacted:
				batches := c.read(m, r, 0)
				other, ok := first[r.name]
				if ok && r.Log().Config().Tiered { // each replica deletes its local segments by itself
					n := min(len(other), len(batches))
					other, batches = other[len(other)-n:], batches[len(batches)-n:]
				}
				if ok && !slices.EqualFunc(other, batches, func(a, b recordbatch.Batch) bool { return bytes.Equal(a, b) }) {
					c.w.failf("%s: the records on node %d differ from those of another in-sync replica", r.name, m.id)
				}
				if !ok {
					first[r.name] = batches
				}
			}
		}
	}
}
