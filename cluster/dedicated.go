package cluster

import "kserver/cluster/quorum"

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

// serveDedicated ends the start when the image has reached offset and has a cluster id. In a new
// cluster the first active controller has yet to write that id.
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

// unreadyController says why a dedicated controller is not ready, "" if it is.
func (b *Node) unreadyController() string {
	switch {
	case b.control.quorum.Status().Leader == quorum.NoLeader:
		return "the quorum has no leader"
	case !closed(b.control.serving):
		return "this controller catches up with the cluster's metadata"
	}
	return ""
}

// closed reports whether a step of the start is done.
func closed(step <-chan struct{}) bool {
	select {
	case <-step:
		return true
	default:
		return false
	}
}
