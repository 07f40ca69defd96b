package controller

import "sync/atomic"

// Metrics holds the controller's counters since the process started.
type Metrics struct {
	Commits   atomic.Int64 // batches proposed
	QueueFull atomic.Int64 // changes rejected because too many were pending
}
