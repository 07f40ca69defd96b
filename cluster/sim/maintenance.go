package sim

import (
	"encoding/json"
	"fmt"
	"slices"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// maintain puts a broker in maintenance, restarts it, and puts it back in service. Before and after the
// restart the operator waits until the broker leads nothing that another replica could lead, so the
// procedure never ends if the controller fails to see to that.
func (w *world) maintain(m *machine) bool {
	if w.procedure != "" || !m.role.broker() || m.draining {
		return false
	}
	w.alterNodeState(operations.AlterNodeState{Node: m.id, State: operations.InMaintenance, Force: w.chance(0.5)})
	restarted := false
	return w.operate("maintenance", func() bool {
		switch image := w.checks.newest; {
		case image.NodeState(m.id) != metadata.NodeInMaintenance: // refused, or over
			return true
		case leadsNeedlessly(image, m.id):
		case !restarted:
			restarted = true
			if !w.healing {
				m.ifUp(m.leave)
			}
		case w.degraded() == "":
			w.alterNodeState(operations.AlterNodeState{Node: m.id, State: operations.InService})
		}
		return false
	})
}

// endMaintenance is met when no node is in maintenance. A request that maintain took for refused may have been
// committed later.
func (w *world) endMaintenance() string {
	for _, m := range w.machines {
		if w.checks.newest.NodeState(m.id) == metadata.NodeInMaintenance {
			w.alterNodeState(operations.AlterNodeState{Node: m.id, State: operations.InService})
			return fmt.Sprintf("broker %d is in maintenance", m.id)
		}
	}
	return ""
}

func (w *world) alterNodeState(change operations.AlterNodeState) {
	arguments, _ := json.Marshal(change) // plain values always encode
	w.operator.order(&protocol.AlterNodeStateRequest{Arguments: arguments})
}

// leadsNeedlessly reports whether a broker leads a partition whose ISR has a broker that is not in maintenance.
func leadsNeedlessly(image *metadata.MetadataImage, id int32) bool {
	willing := func(other int32) bool { return image.NodeState(other) != metadata.NodeInMaintenance }
	for _, p := range partitionsOf(image) {
		if p.Leader == id && slices.ContainsFunc(p.ISR, willing) {
			return true
		}
	}
	return false
}
