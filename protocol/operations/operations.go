// Package operations defines the messages of kserver's own admin APIs, which report and control what Kafka's
// protocol has no request for: health, balancing, repairs and maintenance. The messages travel as JSON, so
// a release can add fields that other releases ignore. Commands print them with --output json, so a released
// field keeps its name and meaning.
//
// The package only holds types. It is shared by the broker and its clients, and imports neither.
package operations

// Status is the response to DescribeStatus.
type Status struct {
	// Controller is the id of the active controller, or -1 if there is none.
	Controller int32 `json:"controller"`
	// Reduced is true if the status does not come from the active controller: there is none, or it does not
	// have DescribeStatus. Only Controller, Nodes and Health are then set.
	Reduced bool `json:"reduced,omitempty"`
	// Unsupported is true if the status is Reduced because the active controller does not have DescribeStatus.
	Unsupported bool `json:"unsupported,omitempty"`
	// QuorumUnknown is true if the cluster did not describe its quorum. It may then have an active controller
	// although Controller is -1.
	QuorumUnknown bool `json:"quorum_unknown,omitempty"`
	// Nodes is sorted by id.
	Nodes    []Node   `json:"nodes"`
	Health   Health   `json:"health"`
	Balancer Balancer `json:"balancer"`
	// Moves lists the reassignments in progress.
	Moves List[Move] `json:"moves"`
	// MovesProgress is the sum of all Moves, including those that the list leaves out.
	MovesProgress Progress `json:"moves_progress"`
	// MoveRates is true if a move can have its own rate (protocol.TagMoveRate).
	MoveRates bool `json:"move_rates,omitempty"`
	// Repairs lists the replicas that are damaged or being fetched again.
	Repairs List[Repair] `json:"repairs"`
}

// List is the beginning of a list that can be too long to send.
type List[T any] struct {
	Total int `json:"total"`
	Items []T `json:"items,omitzero"`
}

// MaxItems limits List.Items.
const MaxItems = 1000

// Add counts an item, and appends it unless the list is full.
func (l *List[T]) Add(item T) {
	if l.Total++; len(l.Items) < MaxItems {
		l.Items = append(l.Items, item)
	}
}

// Partition names a partition.
type Partition struct {
	Topic string `json:"topic"`
	Index int32  `json:"partition"`
}
