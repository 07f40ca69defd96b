package operations

// NodeState says whether an operator has taken a node out of service.
type NodeState string

// The states of a node.
const (
	InService     NodeState = "in-service"
	InMaintenance NodeState = "maintenance"
	Draining      NodeState = "draining"
)

// AlterNodeState is the request that changes the state of a node.
type AlterNodeState struct {
	Node  int32     `json:"node"`
	State NodeState `json:"state"`
	// Force skips the checks that protect the availability of partitions.
	Force bool `json:"force,omitempty"`
	// ValidateOnly runs the checks and changes nothing.
	ValidateOnly bool `json:"validate_only,omitempty"`
	// Rate limits the moves that empty a draining node, in bytes per second and broker. It needs Status.MoveRates.
	Rate int64 `json:"rate,omitempty"`
}
