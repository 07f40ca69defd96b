package migrate

import (
	"cmp"
	"fmt"
	"slices"

	"kserver/cluster/configs"
	"kserver/cluster/control/takeover"
	"kserver/protocol/operations"
)

// Runs says what runs on a node.
type Runs string

// The values of Runs.
const (
	Kafka   Runs = "kafka"
	KServer Runs = "kserver"
	Standby Runs = "standby" // kserver on a voter of Kafka's quorum, before the takeover
	Down    Runs = "down"
	Unknown Runs = "unknown"
)

// Progress says how a node has followed the metadata log since the survey began.
type Progress int8

// The values of Progress.
const (
	Absent   Progress = iota // it has not contacted the leader
	Lagging                  // it has, but has not had the leader's whole log
	CaughtUp                 // it has had the leader's whole log
)

// none is the id of no node.
const none = operations.NoController

// Cluster is what a survey has found.
type Cluster struct {
	// Nodes is sorted by id.
	Nodes []Node
	// Leader is the id of the active controller, or -1 if none responds.
	Leader int32
	// LeaderRuns is Kafka, KServer or Unknown.
	LeaderRuns Runs
	// Features holds the finalized levels, and Raisable the features of which the brokers support a higher one.
	Features map[string]int16
	Raisable []string
	// Balancer is "" if its state is unknown. BalancerDeclined is true if balancer.enable is false.
	Balancer         operations.BalancerState
	BalancerDeclined bool
	// NeverHeals is true if balancer.heal.delay.ms is -1.
	NeverHeals bool
	// Blockers rule out the migration until the operator acts. Problems rule out a step now, and may pass.
	Blockers, Problems []string
	// Unchecked says what could not be read.
	Unchecked []string
}

// Node is what a survey has found about one node.
type Node struct {
	ID      int32
	Address string // of the broker, or else of the controller listener; "" if unknown
	Broker  bool
	Voter   bool
	// Answer is Kafka or KServer if the node has answered ApiVersions, and Down if a broker has not. A dedicated
	// controller is Down if it refuses the connection, and otherwise Unknown: it may be out of reach.
	Answer Runs
	// These are the node's entries in DescribeQuorum: as a voter, as a standby, and as an observer with its own id.
	AsVoter, AsStandby, AsObserver Progress
	// Takeover is the answer of a kserver controller to DescribeTakeover. It is asked only while there is no leader.
	Takeover takeover.Report
	// StopRisks are the outages of partitions that stopping the node would cause, and that waiting avoids.
	// StopWarnings are those that it does not avoid.
	StopRisks, StopWarnings []string
}

// node returns the node with that id, which it adds if necessary. The next call may invalidate the pointer.
func (c *Cluster) node(id int32) *Node {
	at, found := slices.BinarySearchFunc(c.Nodes, id, func(n Node, id int32) int { return cmp.Compare(n.ID, id) })
	if !found {
		c.Nodes = slices.Insert(c.Nodes, at, Node{ID: id, Answer: Unknown})
	}
	return &c.Nodes[at]
}

// addRemarks adds the review of the settings with which Kafka runs on a node. What kserver would refuse is only a
// warning, because the node's file may have been corrected since Kafka read it.
func (c *Cluster) addRemarks(id int32, remarks []configs.Remark) {
	n := c.node(id)
	for _, r := range remarks {
		switch r.Effect {
		case configs.Weakens:
			c.Blockers = append(c.Blockers, fmt.Sprintf("node %d: %s", id, r.Text))
		case configs.Breaks:
			n.StopWarnings = append(n.StopWarnings, fmt.Sprintf("correct the settings of node %d before you stop Kafka: %s", id, r.Text))
		}
	}
}

// ids returns the ids of the nodes that match.
func (c *Cluster) ids(match func(*Node) bool) (ids []int32) {
	for i := range c.Nodes {
		if match(&c.Nodes[i]) {
			ids = append(ids, c.Nodes[i].ID)
		}
	}
	return ids
}

func (c *Cluster) voters() []int32 { return c.ids(func(n *Node) bool { return n.Voter }) }

// takenOver reports whether kserver leads the quorum.
func (c *Cluster) takenOver() bool { return c.LeaderRuns == KServer }

// hasMajority reports whether a majority of the voters follows the leader. A leader that has lost it still
// answers for some seconds.
func (c *Cluster) hasMajority() bool {
	return len(c.ids(func(n *Node) bool { return n.AsVoter == CaughtUp })) > len(c.voters())/2
}

// runs combines a node's own answer with what the active controller knows of it.
func (c *Cluster) runs(n *Node) Runs {
	switch {
	case n.Answer == Kafka, n.Broker && n.Answer == Down, !n.Voter:
		return n.Answer
	case n.Takeover.Phase == takeover.Standby:
		return Standby
	case c.LeaderRuns == Unknown && n.AsVoter != Absent && n.Answer == Down: // it refuses only us
		return Unknown
	case c.Leader == none, c.LeaderRuns == Unknown && n.AsVoter != Absent:
		return n.Answer
	case c.takenOver() && (n.Answer == KServer || n.AsVoter != Absent || n.AsStandby != Absent):
		return KServer
	case c.takenOver() && n.AsObserver != Absent:
		return Unknown
	case c.takenOver():
		return n.Answer
	case n.Answer == KServer, n.AsStandby != Absent:
		return Standby
	case n.AsVoter != Absent:
		return Kafka
	}
	return Down
}
