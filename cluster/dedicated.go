package cluster

import (
	"slices"

	"kserver/cluster/control/quorum"
	"kserver/cluster/disks"
	"kserver/cluster/metadata"
	"kserver/engine"
)

// A dedicated controller (process.roles=controller) takes part in the quorum and applies the
// settings, ACLs and quotas of the metadata. It does not register as a broker, so it gets no
// replicas and clients are not told about it.

// startDedicated publishes the metadata of a dedicated controller, which has just become current.
func (b *Node) startDedicated() {
	c := b.control
	image := c.follower.Latest()
	if err := b.checkClusterID(image.ClusterID); err != nil {
		b.fail(err)
		return
	}
	close(c.current)
	c.follower.OpenAt(image.Version)
	b.serveDedicated(image.Version)
}

// serveDedicated completes startup when the image has reached offset and has a cluster id. In a new
// cluster, the first active controller must write that id first.
func (b *Node) serveDedicated(offset int64) {
	b.control.follower.Await(offset, func(err error) {
		switch image := b.image(); {
		case err != nil:
			b.fail(err)
		case image.ClusterID == "":
			b.serveDedicated(image.Version + 1)
		default:
			close(b.control.serving)
		}
	})
}

// unreadyController returns the reason why a dedicated controller is not ready, or "" if it is ready.
func (b *Node) unreadyController() string {
	switch {
	case b.control.quorum.Status().Leader == quorum.NoLeader:
		return "the quorum has no leader"
	case !closed(b.control.serving):
		return "this controller catches up with the cluster's metadata"
	}
	return ""
}

// inQuorum reports whether a node is a quorum member, voting or not.
func (b *Node) inQuorum(id int32) bool {
	s := b.control.quorum.Status()
	return slices.ContainsFunc(slices.Concat(s.Voters, s.Followers), func(m quorum.MemberStatus) bool { return m.ID == id })
}

// releaseReplicas handles a broker registration that remains from an earlier start of this
// dedicated controller. A registration without listeners was made by mistake by an earlier release.
// In that case the node reports replicas that never held a record as lost, so that the active
// controller can move them even if no other replica is in sync. Replicas with records stay on disk
// untouched.
func (p *publisher) releaseReplicas(image *metadata.MetadataImage) {
	own, registered := image.Broker(p.nodeID)
	if !registered {
		return
	}
	mistaken := len(own.Endpoints) == 0
	var kept []engine.TopicPartition
	for t := range image.Topics() {
		for i, state := range t.Partitions {
			tp := engine.TopicPartition{Topic: t.Name, Partition: int32(i)}
			log, found := p.logs.Log(tp)
			switch {
			case !found || !slices.Contains(state.Replicas, p.nodeID):
			case mistaken && neverWritten(log, t.ID):
				p.assignDir(t.ID, tp.Partition, metadata.DirectoryLost)
			default:
				kept = append(kept, tp)
			}
		}
	}
	switch {
	case len(kept) > 0:
		p.logger.Warn("this dedicated controller has replicas from its time as a broker, and does not serve them: if a partition has no "+
			"leader, start this node with process.roles=broker,controller and run kserver cluster drain", "partitions", disks.Names(kept))
	case !mistaken:
		p.logger.Warn("this dedicated controller is still registered as a broker: run kserver cluster remove --keep-voter", "node", p.nodeID)
	}
}

// neverWritten reports whether log provably belongs to topic and has never held a record.
func neverWritten(log *engine.Log, topic metadata.UUID) bool {
	if log.Load() != nil {
		return false
	}
	id, _ := log.TopicID()
	return id == topic && log.LogEndOffset() == 0
}

// closed reports whether a startup step is complete.
func closed(step <-chan struct{}) bool {
	select {
	case <-step:
		return true
	default:
		return false
	}
}
