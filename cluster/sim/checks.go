package sim

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"kserver/cluster"
	"kserver/cluster/control/evidence"
	"kserver/cluster/control/quorum"
	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/tier/backup"
	"kserver/internal/idset"
)

// checks verifies the invariants after each event. It inspects the nodes directly, and remembers what
// they have exposed.
type checks struct {
	w *world
	// images holds, by version, every metadata image that a node has published. newest is the latest.
	images map[int64]*metadata.MetadataImage
	newest *metadata.MetadataImage
	// active holds the quorum leader of each epoch.
	active map[int32]int32
	// electedAt is when the newest of those leaders was first seen.
	electedAt time.Duration
	logs      map[logID]*committedLog
	// onlyFault is set while the cluster has a single fault, and is the affected node.
	onlyFault *machine
	// ran holds the nodes that ran in the current event; only they can have violated an invariant.
	// grown is set if more records were committed, which the other in-sync replicas must also have.
	ran   map[int32]bool
	grown bool
	// deletions holds the directories that brokers have deleted in the current event.
	deletions []deletion
	// point is the last recovery point that was checked, and pointsObject the object that had it.
	points       *backup.Points
	point        *backup.Point
	pointsObject []byte
	// moved holds the transactions that commit an offset, by their name.
	moved map[string]bool
	// activeSince holds the time at which each broker that may lead was unfenced.
	activeSince map[int32]time.Duration
	off         bool // disables the partition checks, for clusters too large to check after each event
}

// logID identifies a partition by topic id, to distinguish it from deleted topics of the same name.
type logID struct {
	topic metadata.UUID
	index int
}

// checked is the state of the checks for one life of a node.
type checked struct {
	image *metadata.MetadataImage
	// active is set if the broker may lead, according to image.
	active   bool
	replicas []*checkedReplica // the node's replicas in image
}

func newChecks(w *world) checks {
	return checks{
		w: w, images: map[int64]*metadata.MetadataImage{}, newest: metadata.NewImage(""), active: map[int32]int32{},
		logs: map[logID]*committedLog{}, ran: map[int32]bool{}, moved: map[string]bool{},
		activeSince: map[int32]time.Duration{},
	}
}

// afterEvent checks the nodes that ran in the last event.
func (c *checks) afterEvent() {
	if len(c.ran) == 0 {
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
			if errors.Is(err, cluster.ErrRestart) && c.w.quorumRecovered {
				m.die(false)
				m.startIn(0)
				continue
			}
			c.w.failf("node %d exits with a fatal error: %w", m.id, err)
		default:
		}
		c.metadata(m)
		c.applying(m)
		c.quorum(m)
		for _, r := range m.checked.replicas {
			if r.Loaded() {
				c.replica(m, r)
			}
		}
		m.admit()
	}
	clear(c.ran)
	c.deleted()
	if c.grown {
		c.grown = false
		c.others()
	}
}

// others checks that all in-sync replicas have the committed records.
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

// metadata checks that all nodes agree on each metadata version, and that each version is consistent.
func (c *checks) metadata(m *machine) {
	image := m.Requests().Image()
	if image == m.checked.image {
		return
	}
	if before := m.checked.image; before != nil && image.Version < before.Version {
		c.w.failf("node %d: the metadata goes back from version %d to %d", m.id, before.Version, image.Version)
	}
	if c.off {
		if m.checked.image = image; image.Version > c.newest.Version {
			c.newest = image
		}
		return
	}
	m.shows(image, c.logOf)
	m.shown = max(m.shown, image.Version)
	c.image(m, image)
}

// applying checks an image that a node has paused in. Some of its replicas may already act on that image, so
// the checks must know it even if no node has published it yet.
func (c *checks) applying(m *machine) {
	if image := m.applying; image != nil && image != m.checked.image && !c.off {
		c.image(m, image)
	}
	m.applying = nil
}

// image compares an image of a node with that of the others, or checks it if it is the first of its version.
func (c *checks) image(m *machine, image *metadata.MetadataImage) {
	if known, ok := c.images[image.Version]; ok {
		if changes := differences(known, image); len(changes) > 0 {
			c.w.failf("node %d: metadata version %d differs from that on other nodes: %T %+[3]v", m.id, image.Version, changes[0])
		}
		return
	}
	c.images[image.Version] = image
	newest := image.Version > c.newest.Version
	if newest {
		c.newest = image
		c.noteActive()
	}
	c.brokers(image)
	for t := range image.Topics() {
		for i, p := range t.Partitions {
			c.assignment(image, partition{t.Name, int32(i)}, p)
			if newest {
				c.follow(t, i)
				c.election(t, i)
			}
		}
	}
}

// differences returns the records that turn image a into image b. It ignores the difference between an
// empty list and a nil list, which a snapshot does not preserve.
func differences(a, b *metadata.MetadataImage) []metadata.Record {
	return slices.DeleteFunc(metadata.Changes(a, b), func(r metadata.Record) bool {
		p, ok := r.(*metadata.PartitionRecord)
		if !ok {
			return false
		}
		t, ok := a.TopicByID(p.TopicID)
		return ok && int(p.Index) < len(t.Partitions) && fmt.Sprint(*t.Partitions[p.Index]) == fmt.Sprint(p.Partition)
	})
}

// brokers checks the registrations of an image.
func (c *checks) brokers(image *metadata.MetadataImage) {
	for _, b := range image.Brokers() {
		m := c.w.machine(b.ID)
		if !m.role.broker() {
			c.w.failf("node %d is a dedicated controller and is registered as a broker", b.ID)
		}
		if c.onlyFault != nil && m != c.onlyFault && !m.retired && b.Fenced && image == c.newest {
			c.w.failf("broker %d is fenced, although the only fault is on node %d", b.ID, c.onlyFault.id)
		}
	}
}

// partitionsOf lists the partitions of an image in order.
func partitionsOf(image *metadata.MetadataImage) iter.Seq2[partition, *metadata.Partition] {
	return func(yield func(partition, *metadata.Partition) bool) {
		for t := range image.Topics() {
			for i, p := range t.Partitions {
				if !yield(partition{t.Name, int32(i)}, p) {
					return
				}
			}
		}
	}
}

// shows records the node's replicas for a new image. The node creates them before it publishes the image.
func (r *running) shows(image *metadata.MetadataImage, logOf func(*metadata.Topic, int) *committedLog) {
	compared := make(map[*replica.Partition]int64, len(r.checked.replicas))
	for _, before := range r.checked.replicas {
		compared[before.Partition] = before.next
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
			now := &checkedReplica{Partition: p, name: name, state: t.Partitions[i], known: logOf(t, i), next: compared[p]}
			r.checked.replicas = append(r.checked.replicas, now)
		}
	}
}

// logOf returns the committedLog of a partition, creating it if needed.
func (c *checks) logOf(t *metadata.Topic, index int) *committedLog {
	id := logID{t.ID, index}
	if c.logs[id] == nil {
		c.logs[id] = &committedLog{
			leaders: map[int32]*running{}, latest: -1, compacted: t.Configs["cleanup.policy"] == "compact",
			state: t.Partitions[index], suspects: map[int32]suspicion{}, deposed: map[int32]time.Duration{},
			remote: remoteLog{verified: map[string]bool{}}, factor: t.Partitions[index].Factor(), givenUp: t.Name == uncleanTopic,
		}
		for _, replica := range t.Partitions[index].ISR {
			if !c.w.machine(replica).up() { // the broker crashed before the partition was created, and is not fenced yet
				c.logs[id].suspects[replica] = suspicion{crashed, c.newest.Version, true}
			}
		}
	}
	return c.logs[id]
}

// logNamed is logOf for a partition of the newest image. It returns nil if there is no such partition.
func (c *checks) logNamed(name partition) *committedLog {
	if t, ok := c.newest.Topic(name.topic); ok && int(name.index) < len(t.Partitions) {
		return c.logOf(t, int(name.index))
	}
	return nil
}

// assignment checks that a partition's replicas, ISR and leader are consistent.
func (c *checks) assignment(image *metadata.MetadataImage, name partition, p *metadata.Partition) {
	for _, id := range p.ISR {
		if !slices.Contains(p.Replicas, id) {
			c.w.failf("%s: node %d is in the ISR but is not a replica: %+v", name, id, p)
		}
	}
	if p.Leader == metadata.NoLeader {
		return
	}
	if !slices.Contains(p.ISR, p.Leader) {
		c.w.failf("%s: the leader is not in the ISR: %+v", name, p)
	}
	if b, ok := image.Broker(p.Leader); ok && b.Fenced {
		c.w.failf("%s: its leader is fenced: %+v", name, p)
	}
}

// election checks that a partition that needs a new leader gets one. The controller may elect the
// leader in a separate metadata change, but must not keep making other changes first.
func (c *checks) election(t *metadata.Topic, index int) {
	known, reason := c.logOf(t, index), needsElection(c.newest, t, index)
	if reason == "" {
		known.passedOver, known.unexcused = missedElections{}, missedElections{}
		return
	}
	p, now := known.state, c.w.elapsed()
	someUnsteady := !c.allSteady(p) // a replica has only just returned, or cannot send heartbeats
	awaitsLogEnds := c.mayCompare(p) || (someUnsteady && (reason == uncleanEnabled || c.lacksELRMember(p)))
	// A new controller does not know when a broker returned, and counts from its own election.
	inNewGrace := c.lacksELRMember(p) && now-c.electedAt < evidence.StartGrace
	known.passedOver.add(now, awaitsLogEnds || inNewGrace)
	known.unexcused.add(now, awaitsLogEnds)
	if known.passedOver.count > maxMissedElections {
		c.w.failf("%s-%d: no leader is elected, although %s: %+v", t.Name, index, reason, p)
	}
	if known.unexcused.count > maxMissedElections {
		c.w.excuse(graceRestarted)
	}
}

// missedElections counts the metadata changes that leave a partition without the leader that it needs.
type missedElections struct {
	count int
	at    time.Duration // of the last change that has counted
}

const maxMissedElections = 2

// add counts a change, unless it closely follows the last one. While the controller may wait, the count stays at 1.
func (m *missedElections) add(now time.Duration, mayWait bool) {
	const pause = 500 * time.Millisecond
	switch {
	case m.count > 0 && mayWait:
		m.count = 1
	case m.count == 0 || now-m.at >= pause:
		m.count, m.at = m.count+1, now
	}
}

// mayCompare reports whether the controller may be waiting for log ends, although a complete replica runs. That takes
// a second replica, a crash, and a broker that is starting or slow to answer.
func (c *checks) mayCompare(p *metadata.Partition) bool {
	asked, crashed, starts := 0, false, false
	for _, id := range p.Replicas {
		b, ok := c.newest.Broker(id)
		m := c.w.machine(id)
		starting := ok && b.Fenced && (m.up() || c.w.Now().Sub(m.diedAt) < evidence.InquiryTimeout)
		if starting || available(c.newest, p, id) {
			asked, crashed, starts = asked+1, crashed || b.InDoubt() || inDoubt(p, id), starts || starting
		}
	}
	return p.Leader == metadata.NoLeader && asked > 1 && crashed && (starts || !c.allSteady(p))
}

// lacksELRMember reports whether a partition has no leader, and a member of its ELR is down. The controller waits for that
// member during a grace period.
func (c *checks) lacksELRMember(p *metadata.Partition) bool {
	up := idset.Select(p.ELR, func(id int32) bool { return available(c.newest, p, id) })
	return p.Leader == metadata.NoLeader && len(up) < len(p.ELR)
}

const uncleanEnabled = "unclean elections are enabled"

// needsElection returns the reason why a partition must get a new leader, or "".
func needsElection(image *metadata.MetadataImage, t *metadata.Topic, index int) (reason string) {
	p := t.Partitions[index]
	if p.Leader != metadata.NoLeader {
		if _, ok := image.Broker(p.Leader); !ok {
			return "its leader is not registered"
		}
		return ""
	}
	unfinished := slices.Concat(p.Adding, image.MoveNote(metadata.PartitionID{TopicID: t.ID, Index: int32(index)}).Rebuilt)
	for at, id := range p.Replicas {
		switch b, ok := image.Broker(id); {
		case !ok || !b.Active() || p.Directories != nil && !slices.Contains(b.LogDirs, p.Directories[at]):
		case slices.Contains(p.ISR, id) || slices.Contains(p.ELR, id) && !inDoubt(p, id):
			return "an eligible replica is available"
		case t.Configs[uncleanKey] == "true" && !slices.Contains(unfinished, id):
			return uncleanEnabled
		}
	}
	return ""
}

// quorum checks that each quorum epoch has one leader, and that the leader has all committed records.
func (c *checks) quorum(m *machine) {
	s := m.Requests().Quorum()
	if m.role.controller() && s.LogEnd <= m.shown { // a broker does not sync its copy
		c.w.failf("node %d has published metadata version %d, but its log ends at offset %d", m.id, m.shown, s.LogEnd)
	}
	if s.Voting && s.LogEnd <= m.owes {
		c.w.failf("node %d votes after a data loss, although its metadata log ends at %d and version %d was committed", m.id, s.LogEnd, m.owes)
	}
	if s.Leader == quorum.NoLeader {
		return
	}
	if other, ok := c.active[s.Epoch]; ok && other != s.Leader {
		c.w.failf("nodes %d and %d both lead the quorum in epoch %d", other, s.Leader, s.Epoch)
	} else if !ok {
		c.w.counts.Elections++
		c.active[s.Epoch], c.electedAt = s.Leader, c.w.elapsed()
	}
}
