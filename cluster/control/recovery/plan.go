package recovery

import (
	"cmp"
	"fmt"
	"slices"

	"kserver/cluster/control/snapshots"
	"kserver/cluster/metadata"
)

// Survey is everything that a plan is based on.
type Survey struct {
	// Self describes the stopped controller on which the recovery runs, and Image is its metadata. The
	// image includes the records that it does not know to be committed, because they may have been.
	Self   Report
	Image  *metadata.MetadataImage
	Voters []int32
	// Answers holds the answers of the other nodes. A node may have several.
	Answers []Answer
}

// Plan says what a recovery does, or why it must not be made. Commands print it as JSON.
type Plan struct {
	// Node is the controller that becomes the only voter.
	Node  int32  `json:"node"`
	Nodes []Node `json:"nodes"`
	// Source is the node with the newest metadata.
	Source int32 `json:"source"`
	// Lost lists the voters that are given up.
	Lost []int32 `json:"lost_voters"`
	// InSync counts the partitions with a surviving in-sync replica. AtRisk lists all others.
	InSync int         `json:"in_sync_partitions"`
	AtRisk []Partition `json:"partitions_at_risk"`
	// Strays lists the logs that the metadata does not know. Their brokers set them aside.
	Strays []Stray `json:"stray_logs"`
	// SetAgain names the secrets that are missing or may be outdated, because Source did not send them.
	SetAgain []string `json:"secrets_to_set_again,omitempty"`
	// Refusals holds the reasons why the recovery must not be made.
	Refusals []string `json:"refusals"`
	// Recovered is true if the node has been recovered already, and is still the only voter.
	Recovered bool `json:"recovered"`

	base    *metadata.MetadataImage // the metadata of Source
	reports []*Report               // by node id
	logs    map[replicaKey]Replica
}

// Node is one node of the old cluster.
type Node struct {
	ID    int32 `json:"id"`
	Voter bool  `json:"voter"`
	// Position is nil if the node did not answer, and Error is the reason.
	Position *Position `json:"metadata,omitempty"`
	Error    string    `json:"error,omitempty"`
}

// NewPlan plans a recovery. It does no I/O.
func NewPlan(s Survey) (*Plan, error) {
	p := &Plan{
		Node: s.Self.Node, Source: s.Self.Node, base: s.Image, reports: []*Report{&s.Self},
		Lost: []int32{}, AtRisk: []Partition{}, Strays: []Stray{}, Refusals: []string{},
	}
	for _, a := range s.Answers {
		if a.Report == nil {
			continue
		}
		if at := slices.Index(p.reports, p.report(a.Report.Node)); at < 0 {
			p.reports = append(p.reports, a.Report)
		} else if a.Report.Snapshot != nil && p.reports[at].Redacted != nil { // another listener has sent the secrets
			p.reports[at] = a.Report
		}
	}
	slices.SortFunc(p.reports, func(a, b *Report) int { return cmp.Compare(a.Node, b.Node) })
	p.listNodes(s)
	if last := s.Image.Recovery(); last.Number > 0 && last.Node == p.Node && slices.Equal(s.Voters, []int32{p.Node}) {
		p.Recovered, p.SetAgain = true, last.SetAgain
		return p, nil
	}
	for _, id := range s.Voters {
		if r := p.report(id); r == nil || r.Position.End == 0 {
			p.Lost = append(p.Lost, id)
		}
	}
	p.check(s)
	if len(p.Refusals) > 0 {
		return p, nil
	}
	if err := p.useNewestBroker(s.Self); err != nil {
		return nil, err
	}
	p.assessPartitions()
	return p, nil
}

// Metadata returns the metadata that the plan is based on.
func (p *Plan) Metadata() *metadata.MetadataImage { return p.base }

// report returns the report of a node, or nil if it did not answer.
func (p *Plan) report(id int32) *Report {
	if at := slices.IndexFunc(p.reports, func(r *Report) bool { return r.Node == id }); at >= 0 {
		return p.reports[at]
	}
	return nil
}

func (p *Plan) listNodes(s Survey) {
	for _, r := range p.reports {
		p.Nodes = append(p.Nodes, Node{ID: r.Node, Voter: slices.Contains(s.Voters, r.Node), Position: &r.Position})
	}
	for _, a := range s.Answers {
		if a.Report == nil && a.Node >= 0 && !slices.ContainsFunc(p.Nodes, func(n Node) bool { return n.ID == a.Node }) {
			p.Nodes = append(p.Nodes, Node{ID: a.Node, Voter: slices.Contains(s.Voters, a.Node), Error: a.Err.Error()})
		}
	}
	for _, b := range s.Image.Brokers() {
		if !slices.ContainsFunc(p.Nodes, func(n Node) bool { return n.ID == b.ID }) {
			p.Nodes = append(p.Nodes, Node{ID: b.ID, Error: "this node's settings cannot connect to any of its listeners"})
		}
	}
	slices.SortFunc(p.Nodes, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
}

func (p *Plan) refuse(format string, args ...any) {
	p.Refusals = append(p.Refusals, fmt.Sprintf(format, args...))
}

// check finds the reasons to refuse the recovery.
func (p *Plan) check(s Survey) {
	var voting []int32
	best := &s.Self
	for _, r := range p.reports {
		switch {
		case r.Generation.Conflicts(s.Self.Generation) && r.Generation.Number >= s.Self.Generation.Number:
			p.refuse("the cluster has been recovered already, and node %d belongs to it: start this node", r.Node)
			return
		case r.Generation.Conflicts(s.Self.Generation): // it has missed an earlier recovery
		case r.Leader >= 0:
			p.refuse("the quorum is alive: node %d is in contact with its leader, node %d; start this node", r.Node, r.Leader)
			return
		case r.Controller:
			if r.CanVote && slices.Contains(s.Voters, r.Node) {
				voting = append(voting, r.Node)
			}
			if r.Position.Compare(best.Position) > 0 {
				best = r
			}
		}
	}
	switch {
	case len(voting) > len(s.Voters)/2:
		p.refuse("the quorum is not lost: nodes %v are a majority of the voters %v and have their metadata; start this node", voting, s.Voters)
	case best.Node != p.Node:
		p.Source = best.Node
		p.refuse("node %d has newer metadata: start this node, then stop node %[1]d and run the recovery there", best.Node)
	case s.Self.Position.End == 0:
		p.refuse("this node has no metadata: run the recovery on a controller whose disk has survived")
	}
	for _, a := range s.Answers {
		if a.Running && p.report(a.Node) == nil {
			p.refuse("the controller at %s is running but cannot be examined (%v): fix that, or stop the node", a.Address, a.Err)
		}
	}
}

// useNewestBroker continues from the metadata of a broker, if it has fetched more from the lost voters
// than this controller has received. Redacted metadata gets its secrets from the newest metadata that has them.
func (p *Plan) useNewestBroker(self Report) error {
	newest := &self
	for _, redacted := range []bool{false, true} {
		var encoded []byte
		for _, r := range p.reports {
			sent := r.Snapshot
			if redacted {
				sent = r.Redacted
			}
			if sent != nil && r.Generation == self.Generation && r.Position.Compare(newest.Position) > 0 {
				newest, encoded = r, sent
			}
		}
		if encoded == nil {
			continue
		}
		snapshot, err := snapshots.Decode(newest.Position.SnapshotID(), encoded)
		if p.Source = newest.Node; err == nil && redacted {
			snapshot.Image, err = p.restoreSecrets(snapshot.Image, p.base)
		}
		if err != nil {
			return fmt.Errorf("the metadata of node %d: %w", newest.Node, err)
		}
		p.base = snapshot.Image
	}
	return nil
}
