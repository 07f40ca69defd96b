package metadata

import (
	"slices"
	"strconv"
)

// NodeState says whether an operator has taken a node out of service. It belongs to the node id, so it
// outlasts restarts and registrations. The values are stored in the metadata log.
type NodeState string

// The states of a node.
const (
	// NodeInService is the normal state.
	NodeInService NodeState = ""
	// NodeInMaintenance keeps its replicas, however long it is down. It gets no new replicas, and leads
	// only partitions that no other replica can lead.
	NodeInMaintenance NodeState = "maintenance"
	// NodeDraining gets no new replicas, and the controller moves its replicas to other brokers.
	NodeDraining NodeState = "draining"
)

// nodeStates holds one note for each node that is not in service, named by the node id.
var nodeStates = ConfigResource{Type: ResourceNotes, Name: "nodes"}

// NodeStateRecord returns the record that sets the state of a node. It needs HasOwnFeatures.
func NodeStateRecord(id int32, state NodeState) Record {
	r := &ConfigRecord{Resource: nodeStates, Name: strconv.Itoa(int(id))}
	if state != NodeInService {
		r.Value = new(string(state))
	}
	return r
}

// SetsNodeState reports whether r is the result of NodeStateRecord.
func SetsNodeState(r *ConfigRecord) bool { return r.Resource == nodeStates }

// NodeState returns the state of a node.
func (m *MetadataImage) NodeState(id int32) NodeState {
	states := m.configs[nodeStates]
	if len(states) == 0 {
		return NodeInService
	}
	return NodeState(states[strconv.Itoa(int(id))])
}

// HasNodeIn reports whether any node is in a state, which must not be NodeInService.
func (m *MetadataImage) HasNodeIn(state NodeState) bool {
	return slices.ContainsFunc(m.NodesOutOfService(), func(id int32) bool { return m.NodeState(id) == state })
}

// NodesOutOfService returns the sorted ids of the nodes whose state is not NodeInService.
func (m *MetadataImage) NodesOutOfService() (ids []int32) {
	for name := range m.configs[nodeStates] {
		if id, err := strconv.ParseInt(name, 10, 32); err == nil {
			ids = append(ids, int32(id))
		}
	}
	slices.Sort(ids)
	return ids
}

// InMaintenance reports whether a node is in that state.
func (m *MetadataImage) InMaintenance(id int32) bool { return m.NodeState(id) == NodeInMaintenance }

// Draining reports whether a node is in that state.
func (m *MetadataImage) Draining(id int32) bool { return m.NodeState(id) == NodeDraining }

// BalancerNotes returns the durable state of the balancer.
func (m *MetadataImage) BalancerNotes() Notes { return m.Notes("balancer") }

// GonePrefix begins the name of each GoneNote.
const GonePrefix = "gone."

// GoneNote names the balancer's note that a broker has been down for balancer.heal.delay.ms. It saves the next
// controller from waiting for that broker again.
func GoneNote(broker int32) string { return GonePrefix + strconv.Itoa(int(broker)) }

// ReplicaHosts returns the number of brokers that can get replicas, including those that are down.
func (m *MetadataImage) ReplicaHosts() (n int) {
	for _, b := range m.Brokers() {
		if b.TakesReplicas() && m.NodeState(b.ID) != NodeDraining {
			n++
		}
	}
	return n
}
