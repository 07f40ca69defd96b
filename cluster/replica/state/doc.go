// Package state decides a partition's high watermark, its ISR, its drains, and what its leader may acknowledge.
//
// [Replication] is a pure state machine: it has no lock, clock, log or goroutine. Its owner, replica.Partition, reports each
// event under its own lock, calls Advance, and completes the requests that wait below the resulting offsets. What the state
// cannot know is an argument: the time in ms, the log end offset, min.insync.replicas, the brokers' states, and
// whether the leader has a lease.
//
//	metadata     Lead, Follow, Update                               replication.go
//	the log      Loaded, Synced, Truncated, Restored                replication.go
//	the leader   LeaderResponded, LeaderIsDamaged                   replication.go
//	followers    Fetched, Sent, Refused                             followers.go
//	the ISR      Review, then Accepted or Rejected                  isr.go
//	handovers    AppendedAlone, Drain, EndDrain                     drain.go
//	results      Advance, HighWatermark, Acknowledgeable; Hold      offsets.go
//
// With the build tag "invariants", each event that could break a rule of invariants.go checks them all.
// The scripts in testdata show the events at work.
package state
