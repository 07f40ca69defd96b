package controller

import (
	"time"

	"kserver/cluster/metadata"
)

// brokerState is what the active controller knows about a broker beyond the metadata. Times are on the
// Controller.awake clock.
type brokerState struct {
	timing heartbeatTiming
	// unanswered counts the heartbeats whose responses are waiting for a commit.
	unanswered int
	// published is the metadata offset visible to the broker's requests, from its last heartbeat.
	published int64
	// replaced is the incarnation that a newer registration displaced.
	replaced metadata.UUID
	dirs     dirsState
	pace     paceMeter
	session  brokerSession
}

// brokerSession is the part of a brokerState that ends when the broker is fenced.
type brokerSession struct {
	heard time.Time // of the last heartbeat; zero if there is no session
	// left is, in a controlled shutdown, the offset of the last change that moved a partition away from the broker.
	left int64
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
