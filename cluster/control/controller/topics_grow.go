package controller

import (
	"slices"
	"strconv"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/internal/placement"
)

// An internal topic with fewer replicas than the brokers' configs require grows in these steps. So does a topic that was created
// with the default replication factor while there were too few brokers (noteGrows).
//
//  1. addReplicas starts ordinary reassignments. New replicas count toward min.insync.replicas at
//     once, so it first lowers that config to the old number of replicas, if it is higher.
//  2. restoreMinISR restores the config when enough of the new replicas are in the ISR.
//  3. raiseMinISR raises a min.insync.replicas that was capped at the number of replicas at creation.
//
// Each step follows from the metadata alone, so the next active controller continues the work.

const (
	// growthDelay is how long the set of unfenced brokers must be stable before replicas are added, so
	// that brokers that start together are all considered.
	growthDelay = 2 * time.Second
	// growthDelayFenced replaces growthDelay while a broker is down or in maintenance, because that broker may be the
	// only one in its rack.
	growthDelayFenced = 30 * time.Second
	// maxGrownPartitions bounds the reassignments of one step.
	maxGrownPartitions = 1000
)

// internalTopics lists the topics that grow to a factor that the brokers declare.
var internalTopics = append(slices.Clone(configs.InternalTopics), configs.SchemasTopic)

// isGrown reports whether the controller adds replicas to t. It also finishes what it has begun.
func isGrown(image *metadata.MetadataImage, t *metadata.Topic) bool {
	notes := image.TopicNotes(t)
	return t.Internal || holdsRegistry(image, t) || notes.Has(noteGrows) || notes.Has(noteMinISRBefore)
}

// growTopics takes the next step for each topic that grows. It runs after every heartbeat. Every prefix of a step's
// records is safe, so they may take several batches.
func (c *Controller) growTopics() {
	for _, keys := range internalTopics {
		if c.term == nil {
			return
		}
		if t, ok := c.draft.Topic(keys.Name); ok && isGrown(c.draft, t) {
			c.carryOut("grow "+t.Name, func(plan *elect.Plan) []metadata.Record { return c.planInternalGrowth(plan, t, keys) })
		}
	}
	if c.term != nil && !c.grown {
		c.carryOut("grow topics", c.planGrowth)
	}
}

func (c *Controller) planInternalGrowth(plan *elect.Plan, t *metadata.Topic, keys configs.InternalTopic) []metadata.Record {
	image := plan.Image
	notes := image.TopicNotes(t)
	if records := c.addReplicas(plan, t, notes, minDeclared(image, keys.FactorKey)); len(records) > 0 || keys.MinISRKey == "" {
		return records
	}
	return c.raiseMinISR(t, notes, minDeclared(image, keys.MinISRKey))
}

// planGrowth returns the next step of the topics that have noteGrows. A topic loses the note when it has all its replicas.
func (c *Controller) planGrowth(plan *elect.Plan) (records []metadata.Record) {
	c.grown = true
	for t := range plan.Image.Topics() {
		notes := plan.Image.TopicNotes(t)
		factor, err := strconv.Atoi(notes.Values[noteGrows])
		if err != nil {
			continue
		}
		c.grown = false
		if notes.Has(noteMinISRBefore) || slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Settled() < factor }) {
			records = append(records, c.addReplicas(plan, t, notes, min(factor, len(plan.Image.Brokers())))...)
		} else {
			records = append(records, notes.Remove(noteGrows))
		}
		if len(records) >= maxGrownPartitions {
			break
		}
	}
	return records
}

// minDeclared returns the lowest value that any broker has declared for key. Brokers create the internal
// topics, so, as in Kafka, the configs of a dedicated controller do not count.
func minDeclared(image *metadata.MetadataImage, key string) (lowest int) {
	for _, b := range image.Brokers() {
		n, ok := b.Declared(key)
		if ok && (lowest == 0 || n < lowest) {
			lowest = n
		}
	}
	return lowest
}

// addReplicas starts reassignments that add replicas to the partitions that have fewer than factor
// replicas. It skips partitions that are already being reassigned. If it has lowered min.insync.replicas, it first restores that.
func (c *Controller) addReplicas(plan *elect.Plan, t *metadata.Topic, notes metadata.Notes, factor int) []metadata.Record {
	if before, lowered := notes.Values[noteMinISRBefore]; lowered {
		return c.restoreMinISR(plan.Image, t, notes, before)
	}
	if !slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return len(p.Replicas) < factor }) {
		return nil
	}
	open, minISR := c.growthTargets(plan.Image, notes), c.settings.StrictestMinISR(plan.Image, t)
	grows := func(p *metadata.Partition) bool {
		return len(p.Replicas) < factor && !p.Reassigning() && p.Leader != metadata.NoLeader &&
			slices.ContainsFunc(open, func(id int32) bool { return !slices.Contains(p.Replicas, id) })
	}
	if !slices.ContainsFunc(t.Partitions, grows) {
		return nil
	}
	pl := c.newPlacer(plan.Image)
	for i, b := range pl.brokers {
		if !slices.Contains(open, b.ID) {
			pl.brokers[i].State = placement.Closed
		}
	}
	var moves []metadata.Record
	fewest, leaders := factor, map[int32]int{}
	for i, p := range t.Partitions {
		if !grows(p) || len(moves) == maxGrownPartitions {
			continue
		}
		// Spread the preferred leaders too; otherwise the first broker would remain the only coordinator.
		target := slices.Clone(pl.extend(p.Replicas, factor))
		first := slices.Index(target, slices.MinFunc(target, func(a, b int32) int { return leaders[a] - leaders[b] }))
		target[0], target[first] = target[first], target[0]
		leaders[target[0]]++
		fewest = min(fewest, len(p.Replicas))
		moves = append(moves, plan.BeginReassignment(t, int32(i), target))
	}
	c.log.Info("adding replicas to a topic", "topic", t.Name, "partitions", len(moves), "replication.factor", factor)
	if minISR <= fewest {
		return moves
	}
	return append([]metadata.Record{notes.Set(noteMinISRBefore, t.Configs[minISRKey]), setMinISR(t, strconv.Itoa(fewest))}, moves...)
}

// growthTargets returns the brokers that may get more replicas of a topic now.
func (c *Controller) growthTargets(image *metadata.MetadataImage, notes metadata.Notes) (ids []int32) {
	delay := growthDelay
	for _, b := range image.Brokers() {
		switch {
		case !c.fillsUnasked(b) || image.Draining(b.ID) || notes.Has(declinedNote(b.ID)):
		case b.Active() && !image.InMaintenance(b.ID):
			ids = append(ids, b.ID)
		default:
			delay = growthDelayFenced
		}
	}
	if c.awake.Now().Sub(c.fenceChanged) < delay {
		return nil
	}
	return ids
}

// restoreMinISR resets the topic's min.insync.replicas to the value that it had before addReplicas.
// The parameter before holds that value; "" means that the topic had no override.
func (c *Controller) restoreMinISR(image *metadata.MetadataImage, t *metadata.Topic, notes metadata.Notes,
	before string) []metadata.Record {
	restored := *t
	if restored.Configs = nil; before != "" {
		restored.Configs = map[string]string{minISRKey: before}
	}
	minISR := c.settings.StrictestMinISR(image, &restored)
	for _, p := range t.Partitions {
		if p.Reassigning() && len(p.ISR) < min(p.MinISR(minISR), len(p.Replicas)) {
			return nil
		}
	}
	return []metadata.Record{setMinISR(t, before), notes.Remove(noteMinISRBefore)}
}

// raiseMinISR raises the topic's own min.insync.replicas towards goal, when all partitions have enough replicas in sync.
func (c *Controller) raiseMinISR(t *metadata.Topic, notes metadata.Notes, goal int) []metadata.Record {
	now, err := strconv.Atoi(t.Configs[minISRKey])
	if _, chosen := notes.Values[noteMinISRChosen]; chosen || err != nil || now >= goal {
		return nil
	}
	for _, p := range t.Partitions {
		if p.Reassigning() {
			return nil
		}
		goal = min(goal, len(p.ISR))
	}
	if goal <= now {
		return nil
	}
	c.log.Info("raising min.insync.replicas of an internal topic", "topic", t.Name, "from", now, "to", goal)
	return []metadata.Record{setMinISR(t, strconv.Itoa(goal))}
}

const minISRKey = elect.MinISRKey

// setMinISR sets the topic's own min.insync.replicas, or removes it if value is "".
func setMinISR(t *metadata.Topic, value string) metadata.Record {
	r := &metadata.ConfigRecord{Resource: metadata.TopicResource(t.Name), Name: minISRKey}
	if value != "" {
		r.Value = &value
	}
	return r
}
