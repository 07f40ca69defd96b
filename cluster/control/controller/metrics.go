package controller

import (
	"sync/atomic"

	"kserver/cluster/control/balancer"
)

// Metrics holds the controller's counters since the process started.
type Metrics struct {
	Commits   atomic.Int64 // batches proposed
	QueueFull atomic.Int64 // changes rejected because too many were pending
	// ISRShrinks and ISRExpansions count the partition changes in which replicas left or joined an ISR.
	ISRShrinks, ISRExpansions atomic.Int64
	UncleanElections          atomic.Int64
	Balancer                  balancer.Metrics
}
