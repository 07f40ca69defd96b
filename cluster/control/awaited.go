package control

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"kserver/cluster/control/quorum"
	"kserver/cluster/peer"
	"kserver/protocol"
)

// absences holds why other controllers cannot help this one to a quorum. It needs no timer, because a
// controller without a leader keeps sending requests to all voters.
type absences struct {
	mu     sync.Mutex
	byNode map[peer.Node]absence
}

// absence is the result of the last request to a controller.
type absence struct {
	at  time.Time
	why string
}

// absenceLifetime is how long the result of a request says something about a controller.
const absenceLifetime = 30 * time.Second

// note records the result of a request. why is "" if the controller has answered and has metadata.
func (a *absences) note(node peer.Node, why string, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if why == "" {
		delete(a.byNode, node)
		return
	}
	if a.byNode == nil {
		a.byNode = map[peer.Node]absence{}
	}
	a.byNode[node] = absence{now, why}
}

// absenceIn returns why the controller that has sent a response does not count towards a quorum, or "".
func absenceIn(resp *protocol.RaftMessagesResponse) string {
	switch {
	case resp.ErrorCode != 0:
		return fmt.Sprintf("rejects this node with %s", protocol.ErrorCode(resp.ErrorCode))
	case !resp.Holds:
		return "has no metadata"
	}
	return ""
}

// list returns the current reasons in a fixed order.
func (a *absences) list(now time.Time) (reasons []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for node, last := range a.byNode {
		if now.Sub(last.at) > absenceLifetime {
			delete(a.byNode, node)
			continue
		}
		reasons = append(reasons, "the controller at "+node.Addr()+" "+last.why)
	}
	slices.Sort(reasons)
	return reasons
}

// Awaited is Unready with what this node knows about the cause. It states only facts: silent voters may be
// starting, and voters without metadata may be new.
func (p *Plane) Awaited() string {
	problem := p.Unready()
	if problem == "" {
		return ""
	}
	if cause := p.awaitedQuorum(); cause != "" {
		problem += ": " + cause
	}
	return problem
}

// awaitedQuorum says what keeps this node from the metadata quorum, or returns "" if nothing does.
func (p *Plane) awaitedQuorum() string {
	if leader := p.Quorum.Status().Leader; leader != quorum.NoLeader {
		if closed(p.current) {
			return ""
		}
		return fmt.Sprintf("waiting for the metadata of node %d, the last known active controller", leader)
	}
	reasons := p.absences.list(p.cfg.Clock.Now())
	if o := p.Quorum.observing(); o != nil {
		reasons = nil
		for _, address := range o.Status().Silent {
			reasons = append(reasons, "the controller at "+address+" does not answer")
		}
	} else if s := p.Quorum.raft.Status(); !s.Remembers && s.Epoch > 0 {
		reasons = append(reasons, "this node may have lost metadata, and does not vote until a leader has sent it")
	} else if len(reasons) == 0 {
		return "waiting for an election, or for the active controller to connect to this node at " + p.Formation.Self().Address()
	}
	return strings.Join(append([]string{"waiting for a majority of the voters"}, reasons...), "; ")
}
