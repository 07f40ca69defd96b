package controller

import (
	"slices"

	"kserver/cluster/agreement"
	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/internal/idset"
)

// noBroker is an id that no broker has.
const noBroker = -1

// localBroker returns the id of the broker in this process, which needs no session. On a dedicated
// controller it returns noBroker, even if an earlier run registered a broker with this node's id.
func (c *Controller) localBroker() int32 {
	if c.cfg.Dedicated {
		return noBroker
	}
	return c.cfg.NodeID
}

// misregistered reports whether b is a dedicated controller that an earlier release registered as a
// broker. It has no listeners, so it could neither serve nor fetch the replicas assigned to it.
func (c *Controller) misregistered(b *metadata.Broker) bool {
	return len(b.Endpoints) == 0 && c.cfg.InQuorum != nil && c.cfg.InQuorum(b.ID)
}

// takesReplicas reports whether new replicas may be placed on a broker.
func (c *Controller) takesReplicas(image *metadata.MetadataImage, b *metadata.Broker) bool {
	return b.TakesReplicas() && !c.misregistered(b) && agreement.CheckEnforces(image, b.ID) == nil
}

// retireMisregistered moves the replicas of misregistered controllers to brokers, and unregisters the
// controllers that have no replicas left. It handles only fenced controllers; they stay fenced after
// the upgrade.
func (c *Controller) retireMisregistered() {
	var r retirement
	for _, b := range c.draft.Brokers() {
		if b.Fenced && c.misregistered(b) {
			r.retired = append(r.retired, b.ID)
		}
	}
	if len(r.retired) == 0 {
		return
	}
	c.start(&operation{
		plan: func(plan *elect.Plan) []metadata.Record {
			r.placer = c.newPlacer(plan.Image)
			moves, unregistered := r.plan(plan)
			if len(moves)+len(unregistered) > 0 {
				c.log.Info("unregistering dedicated controllers as brokers", "nodes", r.retired, "partitions", len(moves), "unregistered", len(unregistered))
			}
			return append(moves, unregistered...)
		},
		done: c.logFailure("unregister dedicated controllers as brokers"),
	})
}

// maxRetiredPartitions bounds the partitions that one session check moves off dedicated controllers.
const maxRetiredPartitions = 1000

// retirement plans one step of retireMisregistered.
type retirement struct {
	retired []int32 // the fenced, misregistered controllers
	placer  *placer
}

// plan returns the partition changes, and the records that unregister the controllers without replicas.
func (r *retirement) plan(plan *elect.Plan) (moves, unregistered []metadata.Record) {
	unused := r.retired
	for t := range plan.Image.Topics() {
		for i, p := range t.Partitions {
			if !slices.ContainsFunc(p.Replicas, r.isRetired) {
				continue
			}
			unused = idset.Select(unused, func(id int32) bool { return !slices.Contains(p.Replicas, id) })
			if len(moves) == maxRetiredPartitions {
				continue
			}
			if change := r.move(plan, t, int32(i)); change != nil {
				moves = append(moves, change)
			}
		}
	}
	for _, id := range unused {
		b, _ := plan.Image.Broker(id)
		unregistered = append(unregistered, &metadata.UnregisterBrokerRecord{ID: id, Epoch: b.Epoch})
	}
	return moves, unregistered
}

func (r *retirement) isRetired(id int32) bool { return slices.Contains(r.retired, id) }

// move replaces the retired replicas of a partition, or drops them where every broker has a replica
// already. It returns nil if that could lose records, or if no broker can lead now.
func (r *retirement) move(plan *elect.Plan, t *metadata.Topic, index int32) metadata.Record {
	p := t.Partitions[index]
	leaderless := p.Leader == metadata.NoLeader
	if r.isRetired(p.Leader) || leaderless && !r.nothingCommitted(p) {
		return nil
	}
	stays := func(id int32) bool { return !r.isRetired(id) }
	replicas, adding, removing := idset.Select(p.Replicas, stays), idset.Select(p.Adding, stays), idset.Select(p.Removing, stays)
	for _, id := range p.Replicas {
		if stays(id) || slices.Contains(p.Removing, id) {
			continue
		}
		kept := len(replicas)
		replicas = r.placer.extend(replicas, kept+1)
		if p.Reassigning() {
			adding = append(adding, replicas[kept:]...)
		}
	}
	return plan.Replace(t, index, replicas, adding, removing, idset.Select(replicas, func(id int32) bool {
		b, ok := plan.Image.Broker(id)
		return ok && len(b.Endpoints) > 0
	}))
}

// nothingCommitted reports whether a partition without a leader is known to have no committed records.
// This is the case if all replicas that could hold such records are retired and have reported that
// they are empty.
func (r *retirement) nothingCommitted(p *metadata.Partition) bool {
	complete := p.Candidates()
	for _, id := range complete {
		at := slices.Index(p.Replicas, id)
		if !r.isRetired(id) || at < 0 || p.Directories == nil || p.Directories[at] != metadata.DirectoryLost {
			return false
		}
	}
	return len(complete) > 0
}
