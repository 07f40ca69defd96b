package controller

import (
	"cmp"
	"fmt"
	"slices"

	"kserver/cluster/control/elect"
	"kserver/cluster/control/evidence"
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

// handleDamage updates the notes about a broker from the reports in its heartbeat.
func (c *Controller) handleDamage(broker int32, reports []metadata.DamageReport) {
	plan, reported := c.newDamagePlan(broker), map[metadata.PartitionID]bool{}
	var records []metadata.Record
	for _, r := range reports {
		if d, ok := findDamaged(c.draft, broker, r); ok && !reported[d.id.PartitionID] {
			reported[d.id.PartitionID] = true
			records = append(records, plan.next(d)...)
		}
	}
	for _, id := range c.draft.DamagedReplicas() {
		_, _, exists := c.draft.Replica(id)
		if (!exists || id.Broker == broker && !reported[id.PartitionID]) && len(records) < metadata.MaxRecordsPerBatch {
			records = append(records, metadata.DamageRecord(id, nil))
		}
	}
	if len(records)+len(plan.Drains) > 0 {
		c.accept(&operation{atomic: true, done: c.logFailure("handle damaged replicas")}, plan.Plan, records)
	}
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
	d.topic, d.partition, ok = image.Replica(d.id)
	return d, ok
}

// sibling names the partition's replica on another broker.
func (d *damagedReplica) sibling(broker int32) metadata.ReplicaID {
	return metadata.ReplicaID{PartitionID: d.id.PartitionID, Broker: broker}
}

// damagePlan decides about the damaged replicas of one broker.
type damagePlan struct {
	*elect.Plan
	c         *Controller
	broker    int32
	repairing int // the broker's replicas that are being fetched again
}

func (c *Controller) newDamagePlan(broker int32) *damagePlan {
	p := &damagePlan{Plan: c.newPlan(), c: c, broker: broker}
	for _, id := range c.draft.DamagedReplicas() {
		if note, _ := c.draft.Damage(id); id.Broker == broker && note.Repairing {
			p.repairing++
		}
	}
	return p
}

// reportOf returns what another broker has reported about its replica of the same partition.
func (p *damagePlan) reportOf(d damagedReplica, broker int32) (r evidence.Damage, ok bool) {
	r, ok = p.c.evidence.Broker(broker).Damage()[d.id.PartitionID]
	return r, ok
}

// next returns the records for a replica's next step, if one is due.
func (p *damagePlan) next(d damagedReplica) (records []metadata.Record) {
	if !p.Image.HasOwnFeatures() {
		return nil
	}
	log := p.c.log.With("broker", p.broker, "topic", d.topic.Name, "partition", d.Index)
	note, noted := p.Image.Damage(d.id)
	waiting := metadata.DamageRecord(d.id, &metadata.DamageNote{})
	if note.Repairing {
		// A damaged leader with a note in this epoch had no successor.
		hopeless := d.Stuck && d.LeaderEpoch == d.partition.LeaderEpoch && p.Image.Damaged(d.TopicID, d.Index, d.partition.Leader)
		if d.LeaderEpoch < note.Epoch || !d.Damaged && !hopeless {
			return nil
		}
		log.Warn("repair of a replica cancelled", "leaderDamaged", hopeless)
		if d.Copying && d.partition.Leader != metadata.NoLeader { // the broker changes logs only between two epochs
			return []metadata.Record{waiting, p.NewEpoch(d.topic, d.Index, d.partition.Leader)}
		}
		return []metadata.Record{waiting}
	}
	leader, why := p.leaderFor(d), p.whyWait(d)
	drainable := !d.Unusable && d.Withheld == nil // otherwise the followers cannot get past the damage
	if leader != d.partition.Leader && drainable && !p.MayHandOver(d.topic, d.Index) {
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
		records = append(records, p.NewEpoch(d.topic, d.Index, leader))
	}
	return records
}

// allow returns the records that let a repair begin.
func (p *damagePlan) allow(d damagedReplica, leader int32) []metadata.Record {
	note := &metadata.DamageNote{Repairing: true, Epoch: d.partition.LeaderEpoch + 1}
	return []metadata.Record{metadata.DamageRecord(d.id, note), p.NewEpoch(d.topic, d.Index, leader, p.broker)}
}

// leaderFor returns the replica that should lead instead of a damaged leader, or else the current leader.
func (p *damagePlan) leaderFor(d damagedReplica) int32 {
	if d.partition.Leader != p.broker || !d.Damaged || d.Disabled {
		return d.partition.Leader
	}
	return p.AfterDamagedLeader(d.topic, d.Index, d.Unusable, func(id int32) bool { return p.hasWithheld(d, id) })
}

// hasWithheld reports whether another damaged replica may have the records that the leader d cannot give to a
// follower. The two then lead in turn, until the follower is an intact copy from which both are repaired. That does
// not work for a compacted topic, whose first copy starts again with each leader.
func (p *damagePlan) hasWithheld(d damagedReplica, broker int32) bool {
	other, known := p.reportOf(d, broker)
	if d.Withheld == nil || d.LeaderEpoch != d.partition.LeaderEpoch || d.Compacted || !known {
		return false
	}
	return other.Offset != *d.Withheld && (other.LastWithheld == nil || *other.LastWithheld != *d.Withheld)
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
	b, _ := p.Image.Broker(p.broker)
	switch {
	case len(d.partition.Replicas) == 1:
		return "the partition has no other replica"
	case d.Disabled:
		return "replica.repair.enable is false on this broker"
	case !p.Image.HasOwnFeatures():
		return "self-repair " + metadata.NeedsOwnFeatures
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
	if !p.Image.Damaged(d.TopicID, d.Index, leader) {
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
		switch note, _ := p.Image.Damage(d.sibling(id)); {
		case id == p.broker:
		case note.Repairing:
			return fmt.Sprintf("the replica on broker %d is being repaired", id)
		case slices.Contains(d.partition.ISR, id):
			others++
		case !d.Unusable && !slices.Contains(d.partition.Adding, id):
			return fmt.Sprintf("the replica on broker %d is not in sync", id)
		}
	}
	if minISR := d.partition.MinISR(p.c.settings.StrictestMinISR(p.Image, d.topic)); !d.Unusable && others < minISR {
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
	for _, id := range c.draft.DamagedReplicas() {
		_, reported := c.evidence.Broker(id.Broker).Damage()[id.PartitionID]
		if t, _, exists := c.draft.Replica(id); exists && !reported {
			add(t, id, "the broker is not running", operations.Progress{})
		}
	}
	for _, b := range c.draft.Brokers() {
		damage := c.evidence.Broker(b.ID).Damage()
		if len(damage) == 0 {
			continue
		}
		plan := c.newDamagePlan(b.ID)
		for _, r := range damage {
			d, exists := findDamaged(c.draft, b.ID, r.DamageReport)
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
