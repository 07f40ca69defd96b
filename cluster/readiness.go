package cluster

import (
	"fmt"
	"strings"
	"sync/atomic"

	"kserver/cluster/metrics"
)

// The phases of a broker, in order. The initial phase is starting.
const (
	starting  int32 = iota
	accepting       // since Start
	stopping        // since Stop
)

// readiness tells load balancers and Kubernetes whether to send clients to this broker.
type readiness struct {
	node  atomic.Pointer[Node] // nil until the log directories are open
	phase atomic.Int32
}

// conditions returns the readiness conditions. Any goroutine may call it at any time.
func (r *readiness) conditions() []metrics.Condition {
	dirs, membership := "the log directories are being opened", "the log directories come first"
	if b := r.node.Load(); b != nil {
		dirs, membership = b.unreadyDirs(), "no controller was found yet"
		if m := b.control.member.Load(); m != nil {
			membership = m.Unready(b.cfg.Broker.Session.Timeout)
		} else if !b.cfg.Broker.Roles.Broker {
			membership = b.unreadyController()
		}
	}
	listeners := ""
	switch r.phase.Load() {
	case starting:
		listeners = "they open when this broker has joined the cluster"
	case stopping:
		listeners = "this broker stops"
	}
	return []metrics.Condition{{Name: "log-dirs", Problem: dirs}, {Name: "cluster", Problem: membership}, {Name: "listeners", Problem: listeners}}
}

// unreadyDirs returns a problem if one log directory is stalled or all are offline, and ""
// otherwise. One offline directory is tolerated, because other brokers lead its partitions.
func (b *Node) unreadyDirs() string {
	for _, d := range b.logs.Dirs() { // includes a separate metadata.log.dir
		if d.Stalled {
			return d.Path + " is stalled: its disk did not finish a write within log.dir.stall.timeout.ms"
		}
	}
	var offline []string
	dirs := b.logs.PartitionDirs()
	for _, d := range dirs {
		if d.Err != nil {
			offline = append(offline, fmt.Sprintf("%s is offline: %v", d.Path, d.Err))
		}
	}
	if len(offline) < len(dirs) {
		return ""
	}
	return strings.Join(offline, "; ")
}
