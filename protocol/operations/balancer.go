package operations

// Balancer reports what the controller's balancer is doing.
type Balancer struct {
	State BalancerState `json:"state"`
	// Reason is a sentence that explains the state, or empty.
	Reason string `json:"reason,omitempty"`
	// Plan lists the moves that have not started yet.
	Plan List[Move] `json:"plan"`
	// PlanBytes is how much all moves of the plan copy.
	PlanBytes int64 `json:"plan_bytes"`
	// OnRequest is the plan that the action BalanceOnce would carry out instead, and OnRequestBytes how much it copies.
	// It is empty unless some topics are spread unevenly, and the balancer does not change that by itself.
	OnRequest      List[Move] `json:"on_request,omitzero"`
	OnRequestBytes int64      `json:"on_request_bytes,omitempty"`
	// Outdated is true if the cluster has changed since the plan was made, or a change is not committed yet.
	Outdated bool `json:"outdated,omitempty"`
	// Copying is the number of the balancer's moves that are copying data.
	Copying int `json:"copying"`
	// Once is true from the action BalanceOnce until the plan has been carried out.
	Once bool `json:"once,omitempty"`
	// Stuck lists the partitions that must move but cannot.
	Stuck List[Stuck] `json:"stuck"`
	// Pinned lists the topics with partitions that an operator has assigned.
	Pinned List[PinnedTopic] `json:"pinned"`
	// Held lists the topics whose leaders were chosen by the action EvenTraffic.
	Held List[PinnedTopic] `json:"held,omitzero"`
}

// PinnedTopic is a topic with partitions that the balancer moves only away from brokers that are gone or draining.
type PinnedTopic struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
}

func (p PinnedTopic) topic() string { return p.Topic }

// AlterBalancer is the request that gives the balancer an order.
type AlterBalancer struct {
	Action BalancerAction `json:"action"`
	// Topics is for the action Unpin.
	Topics []string `json:"topics,omitempty"`
	// Measurement is for the action EvenTraffic.
	Measurement *Measurement `json:"measurement,omitempty"`
	// ValidateOnly changes nothing.
	ValidateOnly bool `json:"validate_only,omitempty"`
}

// BalancerAction is an order to the balancer.
type BalancerAction string

// The orders.
const (
	// BalanceOnce carries out the plan without delay, even if the balancer is off, until nothing is left to move.
	BalanceOnce BalancerAction = "balance-once"
	// StopBalancing ends BalanceOnce early. The moves in progress complete.
	StopBalancing BalancerAction = "stop"
	// Unpin lets the balancer move all partitions and leaders of some topics again.
	Unpin BalancerAction = "unpin"
	// EvenTraffic changes preferred leaders to relieve the busiest broker. The response is a TrafficPlan.
	EvenTraffic BalancerAction = "even-traffic"
)

// BalancerState summarizes the balancer in one word.
type BalancerState string

// The states of the balancer.
const (
	BalancerOff      BalancerState = "off"      // it only reports its plan
	BalancerPaused   BalancerState = "paused"   // it waits, for example for a restarting broker
	BalancerMoving   BalancerState = "moving"   // its moves are in progress
	BalancerStalled  BalancerState = "stalled"  // only stuck partitions are left
	BalancerBalanced BalancerState = "balanced" // there is nothing to do
)

// Move is a reassignment of one partition.
type Move struct {
	Partition
	From []int32 `json:"from"`
	To   []int32 `json:"to"`
	// Reason says why the balancer moves the partition. It is empty for an operator's reassignment.
	Reason string `json:"reason,omitempty"`
	Progress
}

// Progress counts the bytes of a copy. Both fields are 0 while the sizes are unknown.
type Progress struct {
	CopiedBytes int64 `json:"copied_bytes"`
	TotalBytes  int64 `json:"total_bytes"`
}

// Stuck is a partition that must move but cannot.
type Stuck struct {
	Partition
	Reason string `json:"reason"`
}
