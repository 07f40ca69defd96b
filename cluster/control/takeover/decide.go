package takeover

import (
	"slices"

	"kserver/cluster/control/quorum"
)

// Phase is how far a controller is in the takeover.
type Phase string

// The phases; see the package comment.
const (
	Standby  Phase = "standby"
	Electing Phase = "electing" // runs package quorum on a log that Kafka has written
	Done     Phase = "done"     // its log has entries of a kserver leader
	Empty    Phase = "empty"    // has no metadata log
)

// Report is a controller's answer to DescribeTakeover.
type Report struct {
	Node    int32  `json:"node"`
	Cluster string `json:"cluster"`
	Phase   Phase  `json:"phase"`
	// Voters lists the ids of the voters, in order.
	Voters []int32 `json:"voters"`
	// CanVote means that the controller is one of the voters, and has all records that it has acknowledged.
	CanVote bool `json:"can_vote"`
	// Consents is the controller's controller.takeover.enable.
	Consents bool `json:"consents"`
	// Epoch is the epoch of the first entry that Kafka did not write, or 0 if unknown.
	Epoch int32 `json:"epoch"`
}

// ReportOf returns the report of a controller that runs package quorum.
func ReportOf(node int32, cluster string, s quorum.Status) Report {
	r := Report{Node: node, Cluster: cluster, Phase: Done, Consents: true, Epoch: s.TakeoverEpoch}
	for _, v := range s.Voters {
		r.Voters = append(r.Voters, v.ID)
	}
	r.CanVote = s.Remembers && slices.Contains(r.Voters, node)
	switch {
	case s.KafkaOnly:
		r.Phase = Electing
	case s.LogEnd == 0:
		r.Phase, r.CanVote = Empty, false
	}
	return r
}

// Action is what a standby does next.
type Action int

// The results of Decide.
const (
	// Wait: Kafka's voters may still have a majority.
	Wait Action = iota
	// AskConsent: the standbys have a majority, but the operator has not allowed the takeover.
	AskConsent
	// Vote: the standby becomes a voter, with its log.
	Vote
	// Rejoin: the takeover is done, and this log cannot take part in it. The node continues like one with a new disk.
	Rejoin
)

// Decide returns the next action of the standby self, whose newest snapshot has snapshotEpoch. others holds at most one
// report of each other controller.
func Decide(self Report, snapshotEpoch int32, others []Report) Action {
	ready, consent, done := 1, self.Consents, false
	for _, o := range others {
		if o.Cluster != self.Cluster || o.Node == self.Node {
			continue
		}
		// With equal lists, no voter change is under way that a majority has missed.
		agrees := self.CanVote && slices.Equal(o.Voters, self.Voters)
		// A snapshot that Kafka took while it followed a kserver leader does not tell the index of its last entry.
		if o.Phase == Done && agrees && snapshotEpoch < o.Epoch {
			return Vote
		}
		done = done || o.Phase == Done
		if agrees && o.CanVote {
			ready, consent = ready+1, consent || o.Consents
		}
	}
	switch {
	case done:
		return Rejoin
	case !self.CanVote || ready <= len(self.Voters)/2:
		return Wait
	case !consent:
		return AskConsent
	}
	return Vote
}
