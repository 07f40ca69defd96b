package migrate

import (
	"fmt"
	"slices"
	"strings"

	"kserver/cluster/control/takeover"
	"kserver/cluster/metadata"
	"kserver/protocol/operations"
)

// Status is the output of kserver migrate status.
type Status struct {
	// Controller is the id of the active controller, or -1 if none responds.
	Controller    int32        `json:"controller"`
	Nodes         []NodeStatus `json:"nodes"`
	Next          Step         `json:"next"`
	WayBack       WayBack      `json:"way_back"`
	WayBackReason string       `json:"way_back_reason"`
	Unchecked     []string     `json:"unchecked"`
}

// WaitsFor returns the reasons against the next step, unless waiting cannot remove them.
func (s *Status) WaitsFor() []string {
	if s.Next.Action == Blocked {
		return nil
	}
	return s.Next.Reasons
}

// NodeStatus says what runs on one node.
type NodeStatus struct {
	ID      int32  `json:"id"`
	Address string `json:"address"`
	Broker  bool   `json:"broker"`
	Voter   bool   `json:"voter"`
	Runs    Runs   `json:"runs"`
}

// Step is the next step of the migration.
type Step struct {
	Action Action `json:"action"`
	Node   int32  `json:"node"` // -1 if the step is not for one node
	// Safe is true if there are no Reasons against taking the step now.
	Safe        bool     `json:"safe"`
	Instruction string   `json:"instruction"`
	Reasons     []string `json:"reasons"`
	// Warnings are the outages that the step causes whenever it is taken.
	Warnings []string `json:"warnings"`
}

// Action is the kind of a Step.
type Action string

// The values of Action. Wait and Blocked are never safe.
const (
	Replace        Action = "replace"
	Takeover       Action = "takeover"
	Adopt          Action = "adopt"
	RaiseFeatures  Action = "raise-features"
	EnableBalancer Action = "enable-balancer"
	Done           Action = "done"
	Wait           Action = "wait"    // the next step depends on nodes that are down or catching up
	Blocked        Action = "blocked" // waiting does not help
)

// WayBack says whether Kafka can still be started on every node.
type WayBack string

// The values of WayBack.
const (
	Open      WayBack = "open"
	Closed    WayBack = "closed"
	Uncertain WayBack = "unknown"
)

// consent is the setting that allows the takeover.
const consent = takeover.Setting + "=true"

// Decide chooses the next step. A step is safe only in a cluster that has fully recovered from the previous one.
func Decide(c *Cluster) *Status {
	s := &Status{Controller: c.Leader, Nodes: []NodeStatus{}, Next: c.next(), Unchecked: append([]string{}, c.Unchecked...)}
	for _, n := range c.Nodes {
		s.Nodes = append(s.Nodes, NodeStatus{ID: n.ID, Address: n.Address, Broker: n.Broker, Voter: n.Voter, Runs: c.runs(&n)})
		if !n.Broker && !n.Voter && n.Answer != KServer && c.Leader != none {
			s.Unchecked = append(s.Unchecked, fmt.Sprintf("node %d is neither a broker nor a voter: if it runs Kafka, replace it too", n.ID))
		}
	}
	s.Next.Safe = len(s.Next.Reasons) == 0
	s.Next.Reasons, s.Next.Warnings = append([]string{}, s.Next.Reasons...), append([]string{}, s.Next.Warnings...)
	s.WayBack, s.WayBackReason = c.wayBack()
	return s
}

func (c *Cluster) next() Step {
	if len(c.Blockers) > 0 {
		return Step{Action: Blocked, Node: none, Instruction: "remove the blockers; kserver migrate check lists all", Reasons: c.Blockers}
	}
	wait := func(instruction string, reasons ...string) Step {
		return Step{Action: Wait, Node: none, Instruction: instruction, Reasons: reasons}
	}
	switch unready := c.unready(); {
	case c.Leader == none:
		return wait(c.regainQuorum(), "no active controller responds")
	case len(unready) > 0:
		return wait("start the nodes that are down, and wait until all have caught up", slices.Concat(unready, c.Problems)...)
	case !c.hasMajority():
		return wait(c.regainQuorum(), "the active controller has lost its majority")
	}
	step := c.nextReplacement()
	step.Reasons = slices.Concat(step.Reasons, c.Problems)
	if step.Node != none {
		n := c.node(step.Node)
		step.Reasons, step.Warnings = slices.Concat(step.Reasons, n.StopRisks), slices.Concat(step.Warnings, n.StopWarnings)
	}
	return step
}

// regainQuorum names the ways out of a cluster without an active controller.
func (c *Cluster) regainQuorum() string {
	const start = "start the controllers that are down"
	const choose = "either restart one of them with " + consent + ", which is the point of no return, or stop one and start Kafka on it"
	waiting := c.ids((*Node).awaitsConsent)
	switch {
	case c.pastReturn():
		return start
	case len(waiting) > len(c.voters())/2:
		return "a majority of the voters are standbys (" + named("node", waiting) + "): " + choose
	}
	return start + ". If a majority of the voters are standbys, " + choose
}

// unready lists the nodes that have not recovered from a restart.
func (c *Cluster) unready() (reasons []string) {
	for _, n := range c.Nodes {
		var reason string
		switch runs := c.runs(&n); {
		case !n.Broker && !n.Voter:
		case runs == Down && n.Voter && c.takenOver():
			reason = "node %d is down: start kserver on it"
		case runs == Down && n.Voter:
			reason = "node %d is down"
		case runs == Down:
			reason = "broker %d is down; if it is gone for good, see kserver cluster decommission"
		case runs == Standby && n.AsStandby == Absent:
			reason = "standby %d does not fetch the metadata log from Kafka's active controller"
		case runs == Standby && n.AsStandby == Lagging:
			reason = "standby %d is behind the active controller"
		case !n.Voter, runs == Standby, c.takenOver() && runs != KServer: // after the takeover, Kafka's controllers do not vote
		case n.AsVoter != CaughtUp:
			reason = "voter %d has not caught up with the active controller"
		}
		if reason != "" {
			reasons = append(reasons, fmt.Sprintf(reason, n.ID))
		}
	}
	return reasons
}

// nextReplacement chooses the step for a cluster whose nodes are all ready.
func (c *Cluster) nextReplacement() Step {
	brokers := c.ids(func(n *Node) bool { return n.Broker && !n.Voter && c.runs(n) != KServer })
	voters := c.ids(func(n *Node) bool { return n.Voter && c.runs(n) != KServer && c.runs(n) != Standby })
	if at := slices.Index(voters, c.Leader); at >= 0 { // last, so that it causes no additional election
		voters = append(slices.Delete(voters, at, at+1), c.Leader)
	}
	switch {
	case c.takenOver() && len(voters) > 0: // before the brokers: the quorum lacks this voter
		step := replace(voters[0], "; it becomes a voter")
		if c.runs(c.node(step.Node)) == Unknown {
			step.Instruction = "if it still runs Kafka, " + step.Instruction
		}
		return step
	case len(brokers) > 0:
		return replace(brokers[0], "")
	case len(voters) > 0:
		return c.replaceVoter(voters)
	case len(c.Raisable) > 0:
		return Step{Action: RaiseFeatures, Node: none, Instruction: "no Kafka node is left. Raise the feature levels (" +
			strings.Join(c.Raisable, ", ") + ") with kserver cluster features --latest"}
	}
	return c.lastStep()
}

// lastStep chooses the step once every node runs kserver at the latest levels.
func (c *Cluster) lastStep() Step {
	done := Step{Action: Done, Node: none, Instruction: "nothing: every node runs kserver"}
	const off = "the balancer is off, so the replicas of a lost broker are not replaced"
	switch {
	case len(c.Nodes) == 1:
	case c.Balancer == "":
		return Step{Action: Wait, Node: none, Instruction: "wait until the active controller describes the cluster",
			Reasons: []string{"it is unknown whether the balancer is on"}}
	case c.Balancer == operations.BalancerOff && c.BalancerDeclined:
		done.Warnings = []string{off}
	case c.Balancer == operations.BalancerOff:
		return Step{Action: EnableBalancer, Node: none, Instruction: off + ". Review kserver cluster balance --dry-run, and run " +
			"kserver config set broker default balancer.enable=true, or =false to keep it off"}
	case c.NeverHeals:
		done.Warnings = []string{"balancer.heal.delay.ms is -1, so the replicas of a lost broker are not replaced"}
	}
	return done
}

func replace(id int32, then string) Step {
	return Step{Action: Replace, Node: id, Instruction: fmt.Sprintf("stop Kafka on node %d, and start kserver with the same settings%s", id, then)}
}

// replaceVoter chooses the step while Kafka leads the quorum. left are Kafka's voters, in the order of their replacement.
func (c *Cluster) replaceVoter(left []int32) Step {
	id, voters := left[0], len(c.voters())
	majority := voters/2 + 1
	switch standbys := voters - len(left); {
	case len(c.Nodes) == 1:
		return Step{Action: Adopt, Node: id, Instruction: "stop Kafka, run kserver adopt on its directories, and start kserver",
			Warnings: []string{"the cluster has a single node, and is down until kserver has started"}}
	case len(left) > majority:
		return replace(id, "; it becomes a standby")
	case standbys+1 < majority:
		return Step{Action: Blocked, Node: none, Reasons: []string{evenQuorum(voters)}, Instruction: fmt.Sprintf(
			"add or remove a voter. Otherwise, accept an outage: stop Kafka on nodes %d and %d together, and start kserver on both with %s, "+
				"which is the point of no return", id, left[1], consent)}
	}
	step := replace(id, " and "+consent+". This is the point of no return")
	step.Action, step.Warnings = Takeover, []string{"there is no active controller until kserver has started on this node"}
	return step
}

func evenQuorum(voters int) string {
	return fmt.Sprintf("with %d voters, Kafka loses its majority one step before the standbys have one", voters)
}

func (n *Node) awaitsConsent() bool {
	return n.Takeover.Phase == takeover.Standby && !n.Takeover.Consents
}

// pastReturn reports whether kserver is known to have led the quorum.
func (c *Cluster) pastReturn() bool {
	return c.takenOver() || c.Features[metadata.KServerFeature] > 0 ||
		slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.Takeover.Phase == takeover.Done })
}

func (c *Cluster) wayBack() (WayBack, string) {
	mayHaveVoted := c.ids(func(n *Node) bool { return n.Voter && n.Answer != Kafka && !n.awaitsConsent() })
	switch {
	case c.takenOver() && len(c.Nodes) == 1:
		return Uncertain, "for a single node, stop it and run kserver adopt --back, which shows whether Kafka can use its directories"
	case c.pastReturn():
		return Closed, "kserver's controllers own the metadata, and Kafka's controllers cannot return"
	case c.Leader != none && c.LeaderRuns == Unknown:
		return Uncertain, "it is closed if the active controller runs kserver, which cannot be seen from here"
	case c.hasMajority(), len(c.voters()) > 0 && len(mayHaveVoted) == 0:
		return Open, "on any node, stop kserver cleanly and start Kafka with the same settings"
	}
	return Uncertain, "it is open unless a standby has been started with " + consent
}
