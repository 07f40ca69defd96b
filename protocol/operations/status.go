package operations

import "slices"

// NoController is the Controller of a Status while there is no active controller, or none is known.
const NoController = -1

// Node returns the node with the given id, or nil.
func (s *Status) Node(id int32) *Node {
	if at := slices.IndexFunc(s.Nodes, func(n Node) bool { return n.ID == id }); at >= 0 {
		return &s.Nodes[at]
	}
	return nil
}

// Restrict removes the list items of topics that are not visible. The totals do not change. Only list
// items name topics; sentences never do.
func (s *Status) Restrict(visible func(topic string) bool) {
	restrict(&s.Health.Offline, visible)
	restrict(&s.Health.UnderMinISR, visible)
	restrict(&s.Health.UnderReplicated, visible)
	restrict(&s.Balancer.Plan, visible)
	restrict(&s.Balancer.Stuck, visible)
	restrict(&s.Balancer.Pinned, visible)
	restrict(&s.Balancer.OnRequest, visible)
	restrict(&s.Balancer.Held, visible)
	restrict(&s.Health.UnmetRacks, visible)
	restrict(&s.Moves, visible)
	restrict(&s.Repairs, visible)
	if b := s.Health.Backup; b != nil {
		restrict(&b.Unprotected, visible)
		b.RecoveryPoint = b.RecoveryPoint.restricted(visible)
	}
}

func restrict[T interface{ topic() string }](l *List[T], visible func(string) bool) {
	l.Items = slices.DeleteFunc(l.Items, func(item T) bool { return !visible(item.topic()) })
}

func (p Partition) topic() string { return p.Topic }
