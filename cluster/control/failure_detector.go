package control

import (
	"kserver/cluster/control/loader"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
)

// failureDetector probes a broker as soon as there is a sign that it may be down.
type failureDetector struct {
	cfg     *Config
	loader  *loader.MetadataLoader
	address func(broker int32) (peer.Node, bool)
	// unreachable tells this node's controller that a broker refuses connections.
	unreachable func(broker int32, epoch int64)
	suspects    suspects
	ports       *portProbes // used only by a dedicated controller
}

// PeerDisconnected is called when another node closes a connection from this node. It checks at
// once whether that node is down.
//
// A closed connection says nothing about the quorum leader. Voters respond on the leader's
// connections, so their own connections to it are idle, and it closes them after
// connections.max.idle.ms.
func (p *Plane) PeerDisconnected(to peer.Node, class string) {
	if class == peer.ProbeClass {
		return // probe handles its own failures
	}
	if m := p.member.Load(); m != nil {
		m.ConnectionLost()
	}
	if p.cfg.Broker.Roles.Broker && p.detector.suspects.add(to.ID) {
		p.detector.probe(to.ID, func(id int32, _ int64) { // this broker is only a witness: the heartbeats may still flow
			p.cfg.Replicas().Lease().Contacts().RefusedBy(id)
			p.Heartbeat()
		})
	}
	if q := p.Quorum.raft; q != nil && class == raftClass && to.ID != q.Status().Leader {
		q.Disconnected(to.ID)
	}
}

// abandonFenced fails the pending requests to the brokers whose sessions end with a change that is being published. Only
// the metadata tells a paused broker from a busy one. It waits until the image is visible, so that retries find the new leaders.
func (d *failureDetector) abandonFenced(change *metadata.Delta, image *metadata.MetadataImage) {
	if !change.BrokersChanged() || !d.cfg.Broker.Roles.Broker {
		return
	}
	for _, was := range d.loader.Image().Brokers() {
		if b, ok := image.Broker(was.ID); was.Fenced || ok && !b.Fenced && b.Epoch == was.Epoch {
			continue
		}
		if node, ok := d.address(was.ID); ok {
			d.loader.Await(image.Version, func(error) { d.cfg.Peers.Abandon(node) })
		}
	}
}

// heard is called for each heartbeat that this node gets as the active controller.
func (d *failureDetector) heard(id int32, epoch int64) {
	if b, ok := d.loader.Image().Broker(id); ok && b.Epoch == epoch && !b.Fenced && !d.cfg.Broker.Roles.Broker {
		d.ports.heard(b)
	}
}

// disconnected is called when the active controller has lost a connection with a node's heartbeats or Raft messages.
func (d *failureDetector) disconnected(id int32) {
	if d.cfg.Broker.Roles.Broker {
		d.probe(id, d.unreachable)
	} else {
		d.ports.probe(id)
	}
}

// probeAll probes every unfenced broker.
func (d *failureDetector) probeAll() {
	for _, other := range d.loader.Image().Brokers() {
		if !other.Fenced {
			d.probe(other.ID, d.unreachable)
		}
	}
}

// probe checks whether a broker is alive. If the broker is down, the controller need not wait for its
// session to expire. It needs the inter-broker listener, which a dedicated controller lacks.
func (d *failureDetector) probe(id int32, refused func(id int32, epoch int64)) {
	if !d.cfg.Broker.Roles.Broker {
		return
	}
	broker, registered := d.loader.Image().Broker(id) // read this first, so that the address is at least as new as the epoch
	if node, ok := d.address(id); ok && registered && id != d.cfg.Broker.NodeID {
		probe(d.cfg.Peers, d.cfg.Clock, node, func() { d.suspects.remove(id) }, func() { refused(id, broker.Epoch) })
	}
}
