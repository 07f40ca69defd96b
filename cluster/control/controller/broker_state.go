package controller

import (
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol/operations"
)

// brokerState is what the active controller knows about a broker beyond the metadata. Times are on the
// Controller.awake clock.
type brokerState struct {
	timing heartbeatTiming
	// unanswered counts the heartbeats whose responses are waiting for a commit.
	unanswered int
	// published is the metadata offset visible to the broker's requests, from its last heartbeat.
	published int64
	// deposed is the offset of the last change that took a partition's leadership from the broker.
	deposed int64
	// replaced is the incarnation that a newer registration displaced.
	replaced metadata.UUID
	dirs     dirsState
	pace     paceMeter
	logins   operations.Logins // from its last heartbeat
	session  brokerSession
	// departure is explained in departures.go.
	departure departure
}

// brokerSession is the part of a brokerState that ends when the broker is fenced.
type brokerSession struct {
	heard time.Time // of the last heartbeat; zero if there is no session
	seen  time.Time // when another broker last heard from it
	// acksOne means that it is in metadata.Lease.AcksOne.
	acksOne bool
	// reported is set by the first heartbeat.
	reported bool
	// refuses means that it has refused a connection from this controller since its last heartbeat.
	refuses bool
	// unreachable lists the brokers that it cannot reach, and refusing those that refuse its connections.
	unreachable, refusing []int32
	// handovers holds the partitions that it is to drain.
	handovers map[metadata.PartitionID]*handover
	// damage holds the damaged replicas from the last heartbeat.
	damage map[metadata.PartitionID]reportedDamage
	// store is the report in the last heartbeat, or nil.
	store *metadata.StoreReport
	// storeWrites is StoreReport.Writes at the last record that has marked uploads.
	storeWrites int64
}

func (s *brokerSession) open() bool { return !s.heard.IsZero() }

// of returns the state of a broker, and creates it if necessary. The controller must be active.
func (s *sessions) of(id int32) *brokerState {
	if s.brokers[id] == nil {
		s.brokers[id] = &brokerState{}
	}
	return s.brokers[id]
}

// peek returns the state of a broker for reading.
func (s *sessions) peek(id int32) *brokerState {
	if b := s.brokers[id]; b != nil {
		return b
	}
	return &unknownBroker
}

var unknownBroker brokerState
