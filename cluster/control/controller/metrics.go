package controller

import (
	"sync/atomic"

	"kserver/protocol/operations"
)

// Metrics holds the controller's counters since the process started.
type Metrics struct {
	Commits   atomic.Int64 // batches proposed
	QueueFull atomic.Int64 // changes rejected because too many were pending
	// ISRShrinks and ISRExpansions count the partition changes in which replicas left or joined an ISR.
	ISRShrinks, ISRExpansions atomic.Int64
	UncleanElections          atomic.Int64
	Balancer                  BalancerMetrics
}

// BalancerMetrics holds the metrics of the balancer.
type BalancerMetrics struct {
	Started   atomic.Int64 // moves that copy data
	Cancelled atomic.Int64 // reassignments that could not complete
	// Status is that of the last tick, or nil if the balancer is not running here. It must not be changed.
	Status atomic.Pointer[operations.Balancer]
}
