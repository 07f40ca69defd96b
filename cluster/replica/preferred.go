package replica

import "kserver/engine"

// RackAware reports whether consumers are sent to replicas in their rack.
func (m *Manager) RackAware() bool { return m.cfg.Replication.RackAware }

// Preferred returns the preferred read replica for a consumer in rack, chosen like Kafka's
// RackAwareReplicaSelector (KIP-392): among the in-sync replicas in the rack that have the offset, the
// replica with the highest log end offset. Only the leader chooses. ok is false if the consumer should
// stay with this broker.
func (p *Partition) Preferred(rack string, offset int64) (id int32, ok bool) {
	if l := p.leadership.Load(); rack == "" || !l.IsLeader || l.Replicas == 1 {
		return 0, false
	}
	image := p.m.cfg.Image()
	near := func(id int32) bool {
		b, ok := image.Broker(id)
		return ok && b.Active() && b.Rack != nil && *b.Rack == rack
	}
	if near(p.m.cfg.NodeID) {
		return 0, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.ReadReplica(offset, near)
}

// ReadPreferred returns the result that redirects a consumer to the replica id. It has offsets, but no
// records.
func (p *Partition) ReadPreferred(req *FetchRequest, id int32) FetchResult {
	res, _ := p.Read(req, 0, false, engine.OnWorker)
	if res.Err == nil && res.Diverging == nil {
		res.Redirected, res.Preferred = true, id
	}
	return res
}
