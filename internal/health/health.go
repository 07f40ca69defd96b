// Package health decides whether a cluster is healthy, and which nodes may be stopped.
//
// Evaluate is a pure function. The active controller calls it with its own state. A broker calls it
// when no controller responds, and a client when the cluster does not have DescribeStatus. The commands,
// the console and the HTTP checks therefore all apply the same rules.
package health

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/dustin/go-humanize/english"

	"kserver/protocol/operations"
)

// Cluster is the input of Evaluate.
type Cluster struct {
	// Controller is the id of the active controller, or operations.NoController.
	Controller int32
	// QuorumUnknown is true if the cluster did not describe its quorum, and may have an active controller.
	QuorumUnknown bool
	// Brokers lists the registered brokers. Evaluate reads their addresses and racks, AsBroker, SilentMs,
	// Logins, and the state of their log directories.
	Brokers     []operations.Node
	Controllers []Controller
	// States holds the state of each node that is not in service, even if the node has no role any more.
	States     map[int32]operations.NodeState
	Partitions iter.Seq[Partition]
	// Why says why a partition has no leader, and for which brokers it waits. It is nil except on the active controller.
	Why func(operations.Partition) (reason string, brokers []int32)
	// Damaged counts the replicas with corrupt records, including those that are being repaired.
	Damaged int
	// Backup is nil if the cluster has no object store, or nothing is known of it.
	Backup *operations.Backup
	// Differences lists the settings and clocks that disagree. Uncompared lists the brokers that do not report all of them.
	Differences []operations.Difference
	Uncompared  []int32
}

// Partition is the state of one partition.
type Partition struct {
	operations.Partition
	Leader int32 // -1 for none
	// Replicas includes the replicas that a reassignment is adding and removing.
	Replicas, ISR    []int32
	Adding, Removing int
	MinISR           int // min.insync.replicas
}

// needs returns the replication factor and the effective min ISR. As on the leader, a new replica that only replaces another
// raises neither.
func (p *Partition) needs() (factor, minISR int) {
	factor = len(p.Replicas) - min(p.Adding, p.Removing)
	return factor, max(1, min(p.MinISR, factor))
}

// Evaluate returns a Status with Controller, Nodes and Health. Its cost is linear in the number of replicas.
func Evaluate(c *Cluster) operations.Status {
	e := evaluation{Cluster: c, nodes: map[int32]*node{}, waiting: map[string]*waiters{}}
	for _, b := range c.Brokers {
		b.Broker = true
		e.nodes[b.ID] = &node{Node: b}
	}
	for _, member := range c.Controllers {
		e.addController(member)
	}
	for id, state := range c.States {
		e.node(id).State = state
	}
	for _, n := range e.nodes {
		if n.takesReplicas() {
			e.takers = append(e.takers, n)
		}
	}
	for p := range c.Partitions {
		e.addPartition(&p)
	}
	for _, id := range slices.Sorted(maps.Keys(e.nodes)) {
		n := e.nodes[id]
		n.Up, n.State = running(n.AsBroker) || running(n.AsController), cmp.Or(n.State, operations.InService)
		e.sorted = append(e.sorted, n)
	}
	e.findProblems()
	s := operations.Status{Controller: c.Controller, QuorumUnknown: c.QuorumUnknown, Health: e.health}
	s.Nodes = make([]operations.Node, len(e.sorted))
	for i, n := range e.sorted {
		e.judgeStop(n)
		s.Nodes[i] = n.Node
	}
	return s
}

// evaluation is the state of one call of Evaluate.
type evaluation struct {
	*Cluster
	nodes  map[int32]*node
	sorted []*node
	health operations.Health
	// takers are the brokers to which replicas can move.
	takers []*node
	// waiting holds, by reason, the partitions without a leader that have a running replica.
	waiting map[string]*waiters
	// commitAlone counts the partitions with three or more replicas whose min.insync.replicas is 1.
	commitAlone int
	// singleReplica counts the partitions with one replica.
	singleReplica int
	// lockedOut lists the nodes that could not log in to the others again.
	lockedOut []int32
}

// node is a node and the outages that stopping it would cause.
type node struct {
	operations.Node
	// avoidable outages would not occur if all replicas were in sync. unavoidable ones would.
	avoidable, unavoidable outages
	// Of a broker that is down, these say that one of its partitions has no leader, that one has a replica on every broker that could
	// take it, and that one would lose a rack.
	hasOffline, hasUnmovable, holdsRack bool
}

// outages counts the partitions that would go offline, and the others that would fall below min ISR.
type outages struct{ offline, underMinISR int }

func running(s operations.RoleStatus) bool { return s != "" && s != operations.RoleDown }

// broker returns the node that holds a replica. A broker that has replicas but no registration is down.
func (e *evaluation) broker(id int32) *node {
	n := e.node(id)
	n.Broker, n.AsBroker = true, cmp.Or(n.AsBroker, operations.RoleDown)
	return n
}

func (e *evaluation) node(id int32) *node {
	if e.nodes[id] == nil {
		e.nodes[id] = &node{Node: operations.Node{ID: id}}
	}
	return e.nodes[id]
}

// serves reports whether a broker counts as a leader or an ISR member. The metadata may still list a
// broker that is known to be down.
func (n *node) serves() bool {
	return n.AsBroker == operations.RoleUp || n.AsBroker == operations.RoleStopping
}

func (e *evaluation) addPartition(p *Partition) {
	inSync, hasLeader := 0, false
	for _, id := range p.Replicas {
		n := e.broker(id)
		n.Replicas++
		if !n.serves() {
			continue
		}
		if id == p.Leader {
			n.Leaders++
			hasLeader = true
		}
		if slices.Contains(p.ISR, id) {
			inSync++
		}
	}
	if !hasLeader {
		inSync = 0
		e.health.Offline.Add(p.Partition)
		e.addWaiting(p)
	}
	factor, minISR := p.needs()
	if p.MinISR == 1 && factor >= 3 {
		e.commitAlone++
	}
	if factor == 1 {
		e.singleReplica++
	}
	if inSync < minISR {
		e.health.UnderMinISR.Add(p.Partition)
	}
	if inSync < len(p.Replicas)-p.Adding {
		e.health.UnderReplicated.Add(p.Partition)
	}
	if inSync < len(p.Replicas) {
		e.noteObstacles(p, hasLeader)
	}
	if inSync == 0 || inSync > minISR {
		return
	}
	for _, id := range p.ISR {
		n := e.broker(id)
		caused := &n.avoidable
		if inSync >= factor { // while the factor is being raised, waiting helps
			caused = &n.unavoidable
		}
		switch {
		case !n.serves():
		case inSync == 1:
			caused.offline++
		default:
			caused.underMinISR++
		}
	}
}

// findProblems completes e.health, with the most serious problem first.
func (e *evaluation) findProblems() {
	h := &e.health
	problem := func(format string, args ...any) { h.Problems = append(h.Problems, fmt.Sprintf(format, args...)) }
	if e.leaderless() {
		problem("no active controller responds, so the rest of this report may be out of date: a majority of the voters must run " +
			"and reach each other. Start those that are down; only if a majority has lost its disks, use `kserver cluster recover`")
	}
	if n := h.Offline.Total; n > 0 {
		problem("%s offline", partitionsAre(n))
	}
	e.judgeWaits()
	if n := h.UnderMinISR.Total; n > 0 {
		problem("%s below min.insync.replicas", partitionsAre(n))
	}
	if n := h.UnderReplicated.Total; n > 0 {
		problem("%s under-replicated", partitionsAre(n))
	}
	if e.Damaged > 0 {
		problem("%s damaged", english.Plural(e.Damaged, "replica is", "replicas are"))
	}
	for _, n := range e.sorted {
		if n.State == operations.Draining && n.Replicas == 0 && !n.Voter {
			continue // the cluster no longer depends on it
		}
		if n.Broker && n.AsBroker != operations.RoleUp {
			problem("broker %d is %s%s", n.ID, n.AsBroker, e.nextStep(n, n.AsBroker))
		}
		if n.Voter && (n.AsController == operations.RoleDown || n.AsController == operations.RoleLagging) {
			step := e.nextStep(n, n.AsController)
			if n.AsController == n.AsBroker { // the broker's problem has it
				step = ""
			}
			problem("voter %d is %s%s", n.ID, n.AsController, step)
		}
		if n.OfflineLogDirs > 0 {
			problem("broker %d has %s: repair or replace the disk, and restart the node", n.ID,
				english.Plural(n.OfflineLogDirs, "offline log directory", "offline log directories"))
		}
		if n.FullLogDir {
			problem("broker %d has a full log directory: add space, or lower the retention of its topics", n.ID)
		}
		if n.StalledLogDir {
			problem("broker %d has a stalled log directory: check its disk", n.ID)
		}
		if n.SlowLogDir {
			problem("broker %d has a slow disk", n.ID)
		}
		if n.SlowCPU {
			problem("broker %d is far slower than the others for lack of CPU", n.ID)
		}
		if n.SlowLink {
			problem("broker %d has a slow link to the other brokers", n.ID)
		}
	}
	e.judgeLogins()
	e.judgeDifferences()
	e.judgeBackup()
	if e.QuorumUnknown {
		h.Unchecked = append(h.Unchecked, "the controller quorum: the cluster did not describe it")
	}
	h.Healthy = len(h.Problems) == 0
}

// leaderless reports whether the cluster is known to have no active controller.
func (c *Cluster) leaderless() bool {
	return c.Controller == operations.NoController && !c.QuorumUnknown
}

const losesMajority = "the quorum would lose its majority: %d of %d voters would be up and caught up"

// judgeStop decides whether a node may be stopped. It may if that causes no outage that waiting could avoid.
func (e *evaluation) judgeStop(n *node) {
	risk := func(format string, args ...any) { n.StopRisks = append(n.StopRisks, fmt.Sprintf(format, args...)) }
	warn := func(format string, args ...any) {
		n.StopWarnings = append(n.StopWarnings, fmt.Sprintf(format, args...))
	}
	if e.leaderless() {
		risk("no active controller responds, so no other broker can take over its partitions")
	} else if n.Voter && n.Up {
		switch others, voters := e.otherVoters(n.ID); {
		case others > voters/2:
		case others == voters-1:
			warn("there will be no active controller until it is back: the quorum has only %s", english.Plural(voters, "voter", "voters"))
		default:
			risk(losesMajority, others, voters)
		}
	}
	if len(e.lockedOut) > 0 {
		risk("after a restart, the nodes must log in to each other again, and the nodes %v could not", e.lockedOut)
	}
	if k := n.avoidable.offline; k > 0 {
		risk("%s would go offline: it is the last in-sync replica", partitions(k))
	}
	if k := n.avoidable.underMinISR; k > 0 {
		risk("%s would be below min.insync.replicas", partitions(k))
	}
	if k := n.unavoidable.offline; k > 0 {
		warn("%s with a single replica will be offline until it is back", partitions(k))
	}
	if k := n.unavoidable.underMinISR; k > 0 {
		warn("%s will reject acks=all until it is back: min.insync.replicas requires every replica", partitions(k))
	}
	n.SafeToStop = len(n.StopRisks) == 0
}

// otherVoters counts the voters that could form a majority without some nodes, and all voters. A node that shuts
// down stays in the quorum for a while after its broker has left, so such a voter does not count.
func (e *evaluation) otherVoters(without ...int32) (others, voters int) {
	for _, v := range e.sorted {
		if !v.Voter {
			continue
		}
		voters++
		leaving := v.AsBroker == operations.RoleStopping || v.AsBroker == operations.RoleDown
		if !slices.Contains(without, v.ID) && v.AsController == operations.RoleUp && !leaving {
			others++
		}
	}
	return others, voters
}

func partitions(n int) string    { return english.Plural(n, "partition", "partitions") }
func partitionsAre(n int) string { return english.Plural(n, "partition is", "partitions are") }
