package controller

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"kserver/cluster/agreement"
	"kserver/cluster/control/balancer"
	"kserver/cluster/metadata"
	"kserver/internal/idset"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// The state of a node changes in two ways: an operator sets it, or the node is unregistered while it is
// down, which puts its id in service again (brokers_unregister.go). Restarts do not change the state.
//
//	InService <--> InMaintenance
//	    ^               |
//	    +-> Draining <--+

// nodeStates maps the states of a request to those of the metadata.
var nodeStates = map[operations.NodeState]metadata.NodeState{
	operations.InService:     metadata.NodeInService,
	operations.InMaintenance: metadata.NodeInMaintenance,
	operations.Draining:      metadata.NodeDraining,
}

// AlterNodeState changes the state of a node. Leadership and replicas move afterwards.
func (c *Controller) AlterNodeState(timeout time.Duration, change operations.AlterNodeState, done func(*protocol.Error)) {
	var refused *protocol.Error
	c.execute(timeout, func(image *metadata.MetadataImage) []metadata.Record {
		state, known := nodeStates[change.State]
		before := image.NodeState(change.Node)
		if !known {
			refused = protocol.Errorf(protocol.InvalidRequest, "There is no node state %.40q.", change.State)
		} else if change.Rate != 0 && state != metadata.NodeDraining {
			refused = protocol.Errorf(protocol.InvalidRequest, "Only a draining node has a rate.")
		} else {
			refused = cmp.Or(c.checkNodeState(image, change.Node, state, change.Force), balancer.CheckMoveRate(image, change.Rate))
		}
		if refused != nil || change.ValidateOnly || state == before && change.Rate == 0 {
			return nil
		}
		rate := balancer.NoteDrainRate(image, change.Node, change.Rate)
		if state == before {
			return rate
		}
		c.log.Info("changing the state of a node", "broker", change.Node, "state", change.State, "forced", change.Force)
		if before == metadata.NodeInMaintenance && state == metadata.NodeInService {
			c.cfg.Executor.Post(func() { c.returnLeadership(change.Node) })
		}
		return append(rate, metadata.NodeStateRecord(change.Node, state))
	}, func(err error) {
		if err != nil {
			done(asError(err))
			return
		}
		done(refused)
	})
}

func (c *Controller) checkNodeState(image *metadata.MetadataImage, id int32, state metadata.NodeState, force bool) *protocol.Error {
	before := image.NodeState(id)
	_, isBroker := image.Broker(id)
	switch {
	case !image.HasOwnFeatures():
		return image.CheckOwnFeatures(protocol.UnsupportedVersion, "The state of a node")
	case !isBroker && before == metadata.NodeInService && (c.cfg.InQuorum == nil || !c.cfg.InQuorum(id)):
		return protocol.Errorf(protocol.BrokerIDNotRegistered, "The cluster has no node %d.", id)
	case state == before || state == metadata.NodeInService:
		return nil
	case state == metadata.NodeDraining:
		return c.checkDraining(image, id, force)
	case before == metadata.NodeDraining:
		return protocol.Errorf(protocol.InvalidRequest, "The node is draining. First run: kserver cluster drain %d --cancel", id)
	case force:
		return nil
	}
	for _, other := range image.NodesOutOfService() {
		if image.NodeState(other) == metadata.NodeInMaintenance {
			return protocol.Errorf(protocol.PolicyViolation, "Node %d is already in maintenance.", other)
		}
	}
	if risks := c.stopRisks(image, id); len(risks) > 0 {
		return protocol.Errorf(protocol.PolicyViolation, "It is not safe to stop the node: %s", strings.Join(risks, "; "))
	}
	return nil
}

// checkDraining checks that the other brokers can take the replicas of a node, and those of the nodes
// that are draining already. Two operators may each have checked only their own node.
func (c *Controller) checkDraining(image *metadata.MetadataImage, id int32, force bool) *protocol.Error {
	if _, isBroker := image.Broker(id); !isBroker {
		return nil
	}
	var others []int32
	for _, b := range image.Brokers() {
		if b.ID != id && c.fillsUnasked(b) && !image.Draining(b.ID) {
			others = append(others, b.ID)
		}
	}
	if len(others) == 0 {
		return protocol.Errorf(protocol.InvalidRequest, "No other broker can take replicas.%s", heldBackHint(image))
	}
	if force {
		return nil
	}
	leaves := func(broker int32) bool { return broker == id || image.Draining(broker) }
	room, total := c.balancer.DiskRoom(others)
	for t := range image.Topics() {
		for i, p := range t.Partitions {
			target := p.Target()
			leaving := len(idset.Select(target, leaves))
			if leaving == 0 {
				continue
			}
			if len(target) > len(others) {
				return protocol.Errorf(protocol.PolicyViolation, "A partition has %d replicas, but only %d broker(s) would be left to hold them.%s",
					len(target), len(others), heldBackHint(image))
			}
			size := balancer.SizeOf(c.evidence.Usage(), metadata.PartitionID{TopicID: t.ID, Index: int32(i)}, p)
			fits := func(b int32) bool { return room[b] > size && !slices.Contains(target, b) }
			if total -= int64(leaving) * size; total < 0 || len(idset.Select(others, fits)) < leaving {
				return protocol.Errorf(protocol.PolicyViolation, "The other brokers have too little disk space below balancer.max.disk.percent.")
			}
		}
	}
	return nil
}

// checkNewReplicas rejects an operator's assignment that gives a new replica to a broker whose log
// directories are all cordoned, to a new one that ignores the ACLs, or to a draining broker, from which
// it would be moved away again.
func checkNewReplicas(image *metadata.MetadataImage, current, wanted []int32) *protocol.Error {
	for _, id := range wanted {
		b, registered := image.Broker(id)
		switch err := agreement.CheckEnforces(image, id); {
		case slices.Contains(current, id):
		case err != nil:
			return protocol.Errorf(protocol.InvalidReplicaAssignment, "The manual partition assignment would bypass the ACLs: %v.", err)
		case registered && !b.TakesReplicas():
			return protocol.Errorf(protocol.InvalidReplicaAssignment,
				"The manual partition assignment includes broker %d, but all its log directories are cordoned.", id)
		case image.Draining(id):
			return protocol.Errorf(protocol.InvalidReplicaAssignment, "The manual partition assignment includes broker %d, which is draining. "+
				"To use it again, run: kserver cluster drain %d --cancel", id, id)
		}
	}
	return nil
}
