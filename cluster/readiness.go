package cluster

import (
	"sync/atomic"

	"kserver/cluster/disks"
	"kserver/cluster/metrics"
)

// The phases of a broker, in order. The initial phase is starting.
const (
	starting  int32 = iota
	accepting       // after Start is called
	stopping        // after Stop is called
)

// readiness tells load balancers and Kubernetes whether to send clients to this broker.
type readiness struct {
	node  atomic.Pointer[Node] // nil until the log directories are open
	phase atomic.Int32
}

// conditions returns the readiness conditions. Any goroutine may call it at any time.
func (r *readiness) conditions() []metrics.Condition {
	dirs, membership := "the log directories are being opened", "waiting for the log directories to open"
	if n := r.node.Load(); n != nil {
		dirs, membership = disks.Unready(n.logs), n.control.Unready()
	}
	listeners := ""
	switch r.phase.Load() {
	case starting:
		listeners = "waiting for this broker to join the cluster"
	case stopping:
		listeners = "this broker is shutting down"
	}
	return []metrics.Condition{
		{Name: "log-dirs", Problem: dirs}, {Name: "cluster", Problem: membership}, {Name: "listeners", Problem: listeners},
	}
}
