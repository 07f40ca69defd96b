package controller

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// Self-repair. Every heartbeat lists the broker's damaged replicas, and the controller keeps a note
// (metadata.DamageNote) about each:
//
//	no note --reported--> damaged --allowed (whyWait)--> repairing --no longer reported--> no note
//	                         ^                               |
//	                         +--- declined, stuck, or damaged again
//
// A damaged replica gives up its leadership at once, but stays in the ISR while it waits: it still
// stores new records, and may hold the only good copy of an old one. The change to repairing removes
// it from the ISR and ELR, and starts a new leader epoch. The broker sets its files aside before it
// fetches in that epoch (cluster/replica/repair.go), so only the new copy can join the ISR.

// maxRepairsPerBroker limits the replicas that one broker fetches again at the same time.
const maxRepairsPerBroker = 8

// handleDamage updates the notes about a broker from the reports in its heartbeat. No report means no
// damage, but only once the broker has applied the metadata of its registration.
func (c *Controller) handleDamage(b *metadata.Broker, req *kmsg.BrokerHeartbeatRequest, report *metadata.BrokerReport) {
	if c.epoch == 0 || req.CurrentMetadataOffset < b.Epoch {
		return
	}
	if report.DamageErr != nil {
		c.log.Warn("ignoring a broker's report of damaged replicas", "broker", b.ID, "err", report.DamageErr)
		return
	}
	session := &c.sessions.of(b.ID).session
	byPartition := make(map[metadata.PartitionID]reportedDamage, len(report.Damage))
	var records []metadata.Record
	plan := damagePlan{c: c, image: c.draft, broker: b.ID}
	noted := c.draft.DamagedReplicas()
	for _, id := range noted {
		if note, _ := c.draft.Damage(id); id.Broker == b.ID && note.Repairing {
			plan.repairing++
		}
	}
	for _, r := range report.Damage {
		d, ok := findDamaged(c.draft, b.ID, r)
		if _, again := byPartition[d.id.PartitionID]; ok && !again {
			byPartition[d.id.PartitionID] = reportedDamage{r, cmp.Or(r.Withheld, session.damage[d.id.PartitionID].lastWithheld)}
			records = append(records, plan.next(d)...)
		}
	}
	session.damage = byPartition
	for _, id := range noted {
		_, reported := byPartition[id.PartitionID]
		if _, _, exists := findReplica(c.draft, id); (!exists || id.Broker == b.ID && !reported) && len(records) < metadata.MaxRecordsPerBatch {
			records = append(records, metadata.DamageRecord(id, nil))
		}
	}
	if len(records) > 0 {
		c.start(&operation{
			plan: func(*metadata.MetadataImage) []metadata.Record { return records }, atomic: true, done: c.logFailure("handle damaged replicas"),
		})
	}
}

// reportedDamage is a broker's last report about a replica. lastWithheld is the last DamageReport.Withheld that was set.
type reportedDamage struct {
	metadata.DamageReport
	lastWithheld *int64
}

// damagedReplica is a reported replica with its place in the metadata.
type damagedReplica struct {
	metadata.DamageReport
	id        metadata.ReplicaID
	topic     *metadata.Topic
	partition *metadata.Partition
}

// findDamaged looks up a report in the image. ok is false if the broker has no such replica.
func findDamaged(image *metadata.MetadataImage, broker int32, r metadata.DamageReport) (d damagedReplica, ok bool) {
	d = damagedReplica{DamageReport: r, id: metadata.ReplicaID{PartitionID: metadata.PartitionID{TopicID: r.TopicID, Index: r.Index}, Broker: broker}}
	d.topic, d.partition, ok = findReplica(image, d.id)
	return d, ok
}

func findReplica(image *metadata.MetadataImage, id metadata.ReplicaID) (t *metadata.Topic, p *metadata.Partition, ok bool) {
	if t, ok = image.TopicByID(id.TopicID); !ok || id.Index < 0 || int(id.Index) >= len(t.Partitions) {
		return nil, nil, false
	}
	return t, t.Partitions[id.Index], slices.Contains(t.Partitions[id.Index].Replicas, id.Broker)
}

// sibling names the partition's replica on another broker.
func (d *damagedReplica) sibling(broker int32) metadata.ReplicaID {
	return metadata.ReplicaID{PartitionID: d.id.PartitionID, Broker: broker}
}

// damagePlan decides about the damaged replicas of one broker.
type damagePlan struct {
	c         *Controller
	image     *metadata.MetadataImage
	broker    int32
	repairing int // the broker's replicas that are being fetched again
}

// newEpoch begins the change that starts a leader epoch with the given leader, from the ISR or the ELR.
func (p *damagePlan) newEpoch(d damagedReplica, leader int32) *partitionChange {
	pc := p.c.change(p.image, d.topic, d.Index)
	pc.setLeader(leader)
	pc.newEpoch()
	return pc
}

// reportOf returns what another broker has reported about its replica of the same partition.
func (p *damagePlan) reportOf(d damagedReplica, broker int32) (r reportedDamage, ok bool) {
	r, ok = p.c.sessions.peek(broker).session.damage[d.id.PartitionID]
	return r, ok
}

// next returns the records for a replica's next step, if one is due.
func (p *damagePlan) next(d damagedReplica) (records []metadata.Record) {
	if p.image.KServerVersion() < 1 {
		return nil
	}
	log := p.c.log.With("broker", p.broker, "topic", d.topic.Name, "partition", d.Index)
	note, noted := p.image.Damage(d.id)
	waiting := metadata.DamageRecord(d.id, &metadata.DamageNote{})
	if note.Repairing {
		// A damaged leader with a note in this epoch had no successor.
		hopeless := d.Stuck && d.LeaderEpoch == d.partition.LeaderEpoch && p.image.Damaged(d.TopicID, d.Index, d.partition.Leader)
		if d.LeaderEpoch < note.Epoch || !d.Damaged && !hopeless {
			return nil
		}
		log.Warn("repair of a replica cancelled", "leaderDamaged", hopeless)
		if d.Copying && d.partition.Leader != metadata.NoLeader { // the broker changes logs only between two epochs
			return []metadata.Record{waiting, p.newEpoch(d, d.partition.Leader).record()}
		}
		return []metadata.Record{waiting}
	}
	leader, why := p.leaderFor(d), p.whyWait(d)
	drainable := !d.Unusable && d.Withheld == nil // otherwise the followers cannot get past the damage
	if leader != d.partition.Leader && drainable && !p.c.change(p.image, d.topic, d.Index).mayHandOver(required) {
		leader, why = d.partition.Leader, "the leader is handing over"
	}
	if why == "" {
		p.repairing++
		log.Warn("replica is damaged: removing it from the ISR, so that its broker can fetch it again", "leader", leader)
		return p.allow(d, leader)
	}
	if !noted {
		log.Warn("replica is damaged, and its repair must wait", "reason", why)
		records = append(records, waiting)
	}
	if leader != d.partition.Leader {
		records = append(records, p.newEpoch(d, leader).record())
	}
	return records
}

// allow returns the records that let a repair begin.
func (p *damagePlan) allow(d damagedReplica, leader int32) []metadata.Record {
	pc := p.newEpoch(d, leader)
	pc.disqualify(p.broker)
	return []metadata.Record{metadata.DamageRecord(d.id, &metadata.DamageNote{Repairing: true, Epoch: pc.LeaderEpoch + 1}), pc.record()}
}

// leaderFor returns the replica that should lead instead of a damaged leader, or else the current leader. Another
// damaged replica takes over only if it is of more use. A member of the ELR takes over only from a log that
// cannot be opened, because it cannot catch up with such a leader.
func (p *damagePlan) leaderFor(d damagedReplica) int32 {
	if d.partition.Leader != p.broker || !d.Damaged || d.Disabled {
		return d.partition.Leader
	}
	pc := p.c.change(p.image, d.topic, d.Index)
	better := func(id int32) bool {
		drawbacks := pc.drawbacks(id)
		return id != p.broker && drawbacks&(unusable|onStalledDisk) == 0 && (drawbacks&damaged == 0 || d.Unusable || p.hasWithheld(d, id))
	}
	leader := pc.best(selected(pc.ISR, better))
	if leader == metadata.NoLeader && d.Unusable {
		leader = pc.best(selected(pc.completeELR(), better))
	}
	if leader == metadata.NoLeader {
		return p.broker
	}
	return leader
}

// hasWithheld reports whether another damaged replica may have the records that the leader d cannot give to a
// follower. The two then lead in turn, until the follower is an intact copy from which both are repaired. That does
// not work for a compacted topic, whose first copy starts again with each leader.
func (p *damagePlan) hasWithheld(d damagedReplica, broker int32) bool {
	other, known := p.reportOf(d, broker)
	if d.Withheld == nil || d.LeaderEpoch != d.partition.LeaderEpoch || d.Compacted || !known {
		return false
	}
	return other.Offset != *d.Withheld && (other.lastWithheld == nil || *other.lastWithheld != *d.Withheld)
}

// checkKeepsIntact refuses a reassignment that would delete the last intact replicas of a partition. A new
// replica is intact, because it verifies what it fetches.
func checkKeepsIntact(image *metadata.MetadataImage, t *metadata.Topic, r PartitionReassignment) *protocol.Error {
	intact := func(id int32) bool { return !image.Damaged(t.ID, r.Index, id) }
	if slices.ContainsFunc(r.Replicas, intact) || !slices.ContainsFunc(t.Partitions[r.Index].ISR, intact) {
		return nil
	}
	return protocol.Errorf(protocol.InvalidReplicaAssignment,
		"Partition %s:%d would keep only damaged replicas. Keep an intact one, or wait for the repair.", t.Name, r.Index)
}

// whyWait returns the reason why a replica must not be fetched again now, or "" if there is none.
func (p *damagePlan) whyWait(d damagedReplica) string {
	leader := p.leaderFor(d)
	b, _ := p.image.Broker(p.broker)
	switch {
	case len(d.partition.Replicas) == 1:
		return "the partition has no other replica"
	case d.Disabled:
		return "replica.repair.enable is false on this broker"
	case p.image.KServerVersion() < 1:
		return "self-repair needs kserver.version 1: run kserver cluster features kserver.version=1"
	case !d.Damaged:
		return "the repair was cancelled"
	case leader == metadata.NoLeader:
		return "the partition has no leader"
	case leader == p.broker:
		return "no intact replica is in sync"
	case b == nil || !b.Active():
		return "the broker is not in service"
	}
	if why := cmp.Or(p.whyNotFrom(d, leader), p.whyNeeded(d), d.Hold); why != "" {
		return why
	}
	if p.repairing >= maxRepairsPerBroker {
		return fmt.Sprintf("the broker is already repairing %d replicas", p.repairing)
	}
	return ""
}

// whyNotFrom returns the reason why the leader cannot be the source of a repair, or "". A damaged leader
// will do if the old files can fill its gap.
func (p *damagePlan) whyNotFrom(d damagedReplica, leader int32) string {
	if !p.image.Damaged(d.TopicID, d.Index, leader) {
		return ""
	}
	source, known := p.reportOf(d, leader)
	if !known || source.Unusable || d.Compacted || source.Offset == d.Offset {
		return fmt.Sprintf("the leader, broker %d, is damaged too", leader)
	}
	return ""
}

// whyNeeded returns the reason why the partition cannot do without the replica for now, or "". A log that
// cannot be opened is of no use to it, so it waits only for another repair.
func (p *damagePlan) whyNeeded(d damagedReplica) string {
	others := 0
	for _, id := range d.partition.Replicas {
		switch note, _ := p.image.Damage(d.sibling(id)); {
		case id == p.broker:
		case note.Repairing:
			return fmt.Sprintf("the replica on broker %d is being repaired", id)
		case slices.Contains(d.partition.ISR, id):
			others++
		case !d.Unusable && !slices.Contains(d.partition.Adding, id):
			return fmt.Sprintf("the replica on broker %d is not in sync", id)
		}
	}
	if minISR := p.c.strictestMinISR(p.image, d.topic); !d.Unusable && others < minISR {
		return fmt.Sprintf("min.insync.replicas is %d, so producers would be blocked: lower it, or add a replica", minISR)
	}
	return ""
}

// repairStatus lists the damaged replicas, and what happens to them.
func (c *Controller) repairStatus() (list operations.List[operations.Repair]) {
	var all []operations.Repair
	add := func(t *metadata.Topic, id metadata.ReplicaID, waiting string, progress operations.Progress) {
		partition := operations.Partition{Topic: t.Name, Index: id.Index}
		all = append(all, operations.Repair{Partition: partition, Broker: id.Broker, Waiting: waiting, Progress: progress})
	}
	repairing := map[int32]int{}
	for _, id := range c.draft.DamagedReplicas() {
		if note, _ := c.draft.Damage(id); note.Repairing {
			repairing[id.Broker]++
		}
		_, reported := c.sessions.peek(id.Broker).session.damage[id.PartitionID]
		if t, _, exists := findReplica(c.draft, id); exists && !reported {
			add(t, id, "the broker is not running", operations.Progress{})
		}
	}
	for broker, state := range c.sessions.brokers {
		plan := damagePlan{c: c, image: c.draft, broker: broker, repairing: repairing[broker]}
		for _, r := range state.session.damage {
			d, exists := findDamaged(c.draft, broker, r.DamageReport)
			if note, _ := c.draft.Damage(d.id); exists && note.Repairing {
				add(d.topic, d.id, "", operations.Progress{CopiedBytes: r.CopiedBytes, TotalBytes: r.TotalBytes})
			} else if exists {
				add(d.topic, d.id, cmp.Or(plan.whyWait(d), "the repair is about to begin"), operations.Progress{})
			}
		}
	}
	slices.SortFunc(all, func(a, b operations.Repair) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index), cmp.Compare(a.Broker, b.Broker))
	})
	for _, r := range all {
		list.Add(r)
	}
	return list
}
