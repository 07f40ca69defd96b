package sim

import (
	"bytes"
	"errors"
	"slices"

	"kserver/cluster/metadata"
	"kserver/cluster/quorum"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/protocol/recordbatch"
)

// checks is what must be true after each event. It looks at the nodes themselves, and remembers what they have shown.
type checks struct {
	w *world
	// images are those of the metadata that any node has shown, by version, and newest the latest.
	images map[int64]*metadata.MetadataImage
	newest *metadata.MetadataImage
	// active are the leaders of the quorum, by epoch.
	active map[int32]int32
	logs   map[partition]*committedLog
	// ran are the nodes that have done something in the present event: only they can have broken a promise. grown says that
	// more is committed since, which others must have, too.
	ran   map[int32]bool
	grown bool
	off   bool // for clusters that are too large to look at after each event
}

// committedLog is what any replica of a partition has shown as committed.
type committedLog struct {
	batches []recordbatch.Batch
	leaders map[int32]*running // by epoch: who starts anew may have lost records of it, and leads in another one
	latest  int32              // epoch
}

func (l *committedLog) end() int64 {
	if len(l.batches) == 0 {
		return 0
	}
	return l.batches[len(l.batches)-1].NextOffset()
}

// checked says how far the checks have looked at one life of a node.
type checked struct {
	image *metadata.MetadataImage
	// active says that the broker is one that may lead, by that image.
	active   bool
	replicas []*checkedReplica // that the image gives the node
}

// checkedReplica is a partition on one node.
type checkedReplica struct {
	*replica.Partition
	name    partition
	state   *metadata.Partition
	known   *committedLog
	batches int // of its committed ones that are compared
}

func newChecks(w *world) checks {
	return checks{w: w, images: map[int64]*metadata.MetadataImage{}, active: map[int32]int32{}, logs: map[partition]*committedLog{},
		ran: map[int32]bool{}}
}

// afterEvent checks the nodes that have done something.
func (c *checks) afterEvent() {
	if len(c.ran) == 0 || c.off {
		return
	}
	for _, m := range c.w.machines {
		if !c.ran[m.id] || !m.up() || m.closed {
			continue
		}
		if m.fault.Crashed() {
			m.crash(true)
			continue
		}
		select {
		case err := <-m.Failed():
			c.w.failf("node %d gives up: %w", m.id, err)
		default:
		}
		c.metadata(m)
		c.quorum(m)
		for _, r := range m.checked.replicas {
			if r.Loaded() {
				c.replica(m, r)
			}
		}
		m.admit()
	}
	clear(c.ran)
	if c.grown {
		c.grown = false
		c.others()
	}
}

// others checks that all who are in sync have what has been committed.
func (c *checks) others() {
	for _, m := range c.w.machines {
		if !m.up() || m.closed || m.fault.Crashed() {
			continue
		}
		for _, r := range m.checked.replicas {
			if r.Loaded() {
				c.inSync(m, r)
			}
		}
	}
}

// metadata checks that all nodes agree on each version of the metadata, and each version in itself.
func (c *checks) metadata(m *machine) {
	image := m.Requests().Image()
	if image == m.checked.image {
		return
	}
	if before := m.checked.image; before != nil && image.Version < before.Version {
		c.w.failf("node %d: the metadata goes back from version %d to %d", m.id, before.Version, image.Version)
	}
	m.shows(image, c.logOf)
	m.shown = max(m.shown, image.Version)
	if known, ok := c.images[image.Version]; ok {
		if changes := metadata.Changes(known, image); len(changes) > 0 {
			c.w.failf("node %d: version %d of the metadata is another one than elsewhere: %+v", m.id, image.Version, changes)
		}
		return
	}
	c.images[image.Version] = image
	if c.newest == nil || image.Version > c.newest.Version {
		c.newest = image
	}
	for t := range image.Topics() {
		for i, p := range t.Partitions {
			c.assignment(image, partition{t.Name, int32(i)}, p)
		}
	}
}

// shows notes what a new image gives the node: the partitions are there before the image is shown.
func (r *running) shows(image *metadata.MetadataImage, logOf func(partition) *committedLog) {
	compared := make(map[*replica.Partition]int, len(r.checked.replicas))
	for _, before := range r.checked.replicas {
		compared[before.Partition] = before.batches
	}
	broker, ok := image.Broker(r.machine.id)
	r.checked = checked{image: image, active: ok && broker.Active()}
	for t := range image.Topics() {
		here, err := r.Requests().Replicas.TopicByID(t.ID)
		if err != nil {
			continue
		}
		for i, p := range here.Partitions {
			if p == nil {
				continue
			}
			name := partition{t.Name, int32(i)}
			now := &checkedReplica{Partition: p, name: name, state: t.Partitions[i], known: logOf(name), batches: compared[p]}
			r.checked.replicas = append(r.checked.replicas, now)
		}
	}
}

// logOf is what is known of a partition.
func (c *checks) logOf(name partition) *committedLog {
	if c.logs[name] == nil {
		c.logs[name] = &committedLog{leaders: map[int32]*running{}, latest: -1}
	}
	return c.logs[name]
}

// assignment checks what the metadata says of a partition.
func (c *checks) assignment(image *metadata.MetadataImage, name partition, p *metadata.Partition) {
	for _, id := range p.ISR {
		if !slices.Contains(p.Replicas, id) {
			c.w.failf("%s: node %d is in sync and has no replica: %+v", name, id, p)
		}
	}
	if len(p.ISR) == 0 && len(p.ELR) == 0 {
		c.w.failf("%s: nobody may lead it: %+v", name, p)
	}
	if p.Leader == metadata.NoLeader {
		return
	}
	if !slices.Contains(p.ISR, p.Leader) {
		c.w.failf("%s: its leader is not in sync: %+v", name, p)
	}
	if b, ok := image.Broker(p.Leader); !ok || b.Fenced {
		c.w.failf("%s: its leader is fenced: %+v", name, p)
	}
}

// quorum checks that each epoch of the quorum has one leader, which has all that was committed.
func (c *checks) quorum(m *machine) {
	s := m.Requests().Quorum()
	if s.LogEnd <= m.shown {
		c.w.failf("node %d has shown version %d of the metadata, and its log ends at %d", m.id, m.shown, s.LogEnd)
	}
	if s.Voting && s.LogEnd <= m.owes {
		c.w.failf("node %d votes after its disk lost data, and its metadata ends at %d; version %d was committed before", m.id, s.LogEnd, m.owes)
	}
	if s.Leader == quorum.NoLeader {
		return
	}
	if other, ok := c.active[s.Epoch]; ok && other != s.Leader {
		c.w.failf("nodes %d and %d lead the quorum in epoch %d", other, s.Leader, s.Epoch)
	} else if !ok {
		c.w.counts.Elections++
		c.active[s.Epoch] = s.Leader
	}
}

// replica compares what a replica shows as committed with what others have shown, and looks whether a leader has all
// of that.
func (c *checks) replica(m *machine, r *checkedReplica) {
	known := r.known
	if l := r.Leadership(); l.IsLeader {
		if other := known.leaders[l.LeaderEpoch]; other != nil && other != m.running {
			c.w.failf("%s: node %d leads it in epoch %d, and node %d did before", r.name, m.id, l.LeaderEpoch, other.machine.id)
		}
		known.leaders[l.LeaderEpoch], known.latest = m.running, max(known.latest, l.LeaderEpoch)
		if end := r.Log().LogEndOffset(); l.LeaderEpoch == known.latest && end < known.end() {
			c.w.failf("%s: node %d leads it in epoch %d with %d records, and %d are committed", r.name, m.id, l.LeaderEpoch, end, known.end())
		}
	}
	c.inSync(m, r)
	next := int64(0)
	if r.batches > 0 {
		next = known.batches[r.batches-1].NextOffset()
	}
	if high := r.HighWatermark(); high > next {
		r.batches = c.committed(m, r.name, known, r.batches, r.Log(), next, high)
	}
}

// inSync checks that a replica has all that is committed, safely, if it may lead.
func (c *checks) inSync(m *machine, r *checkedReplica) {
	if m.checked.image != c.newest || !m.checked.active || !slices.Contains(r.state.ISR, m.id) {
		return
	}
	if end := r.Log().DurableEndOffset(); end < r.known.end() {
		c.w.failf("%s: node %d is in sync with %d records on its disk, and %d are committed: %+v", r.name, m.id, end, r.known.end(), r.state)
	}
}

// committed compares the records of a log from an offset up to its high watermark. It returns how many batches are
// compared now.
func (c *checks) committed(m *machine, name partition, known *committedLog, at int, log *engine.Log, from, high int64) int {
	info, err := log.Read(from, 1<<20, high, true)
	if err != nil {
		if !m.fault.Crashed() {
			c.w.failf("%s: node %d cannot read offset %d: %w", name, m.id, from, err)
		}
		return at
	}
	if info.Range == nil {
		return at
	}
	defer info.Range.Release()
	records := make([]byte, info.Range.Len())
	if _, err := info.Range.ReadAt(records, info.Range.Offset()); err != nil {
		if !m.fault.Crashed() {
			c.w.failf("%s: node %d cannot read offset %d: %w", name, m.id, from, err)
		}
		return at
	}
	for len(records) > 0 {
		batch, rest, err := recordbatch.Next(records)
		if errors.Is(err, recordbatch.ErrTruncated) {
			break
		}
		if err != nil {
			c.w.failf("%s: node %d, behind offset %d: %w", name, m.id, from, err)
		}
		if m.damaged && batch.CheckCRC() != nil { // below the recovery point, where a start reads headers only
			m.badChecksum = true
			return at
		}
		if at == len(known.batches) {
			known.batches = append(known.batches, batch)
			c.grown = true
		} else if !bytes.Equal(known.batches[at], batch) {
			c.w.failf("%s: node %d has another batch at offset %d than was committed: %d to %d of epoch %d, not %d to %d of epoch %d", name, m.id,
				from, batch.BaseOffset(), batch.NextOffset(), batch.PartitionLeaderEpoch(),
				known.batches[at].BaseOffset(), known.batches[at].NextOffset(), known.batches[at].PartitionLeaderEpoch())
		}
		at, records = at+1, rest
	}
	return at
}
