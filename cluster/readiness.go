package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"

	"kserver/cluster/disks"
	"kserver/cluster/metrics"
	"kserver/protocol/operations"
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
	// wasInSync is true if inSyncConditions has passed since the node was last found not ready.
	wasInSync atomic.Bool
}

// conditions returns the readiness conditions. Any goroutine may call it at any time.
func (r *readiness) conditions() []metrics.Condition {
	dirs, membership := "the log directories are being opened", "waiting for the log directories to open"
	listeners := ""
	if n := r.node.Load(); n != nil {
		dirs, membership = disks.Unready(n.logs), n.control.Awaited()
		listeners = strings.Join(n.logins.Report().Outages, "; ")
	}
	switch r.phase.Load() {
	case starting:
		listeners = cmp.Or(listeners, "waiting for this broker to join the cluster")
	case stopping:
		listeners = "this broker is shutting down"
	}
	return []metrics.Condition{
		{Name: "log-dirs", Problem: dirs}, {Name: "cluster", Problem: membership}, {Name: "listeners", Problem: listeners},
	}
}

// inSyncConditions adds to conditions that the node has caught up, which a rolling update must wait for.
// Once it has, a lagging replica counts only if this node is evidently the cause.
func (r *readiness) inSyncConditions() []metrics.Condition {
	failed := func(c metrics.Condition) bool { return c.Problem != "" }
	list := r.conditions()
	replicas, voter := "waiting for this node to be ready", "waiting for this node to be ready"
	if slices.ContainsFunc(list, failed) {
		r.wasInSync.Store(false)
	} else {
		control := r.node.Load().control
		replicas, voter = control.LaggingReplicas(r.wasInSync.Load()), control.LaggingVoter()
		if replicas == "" && voter == "" {
			r.wasInSync.Store(true)
		}
	}
	return append(list, metrics.Condition{Name: "replicas", Problem: replicas}, metrics.Condition{Name: "voter", Problem: voter})
}

// status returns the status of the cluster. Any goroutine may call it at any time.
func (r *readiness) status(ctx context.Context) (*operations.Status, error) {
	n := r.node.Load()
	if n == nil {
		return nil, errors.New("the log directories are being opened")
	}
	result := make(chan *operations.Status, 1)
	n.control.DescribeStatus(func(s *operations.Status) { result <- s })
	select {
	case s := <-result:
		return s, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
