// Package takeover replaces the controllers of Apache Kafka, one voter at a time, without implementing Kafka's
// voting protocol. kserver starts on the directory of a stopped voter, with its id and address:
//
//	Kafka --stop, start kserver--> Standby --a majority of standbys, consent--> Electing --first entry--> Done
//	  ^                               |                                    |
//	  +-------stop, start Kafka-------+                          first vote: Kafka is locked out
//
// A standby copies the log of Kafka's active controller as an observer, under a replica id that is no voter's. So
// Kafka counts no acknowledgement from it, and the directory stays one that Kafka can use. It writes no snapshots,
// because the takeover must continue from one of Kafka's.
//
// Standbys ask each other for a Report, and Decide says what to do about the answers. Only responses from the
// voters' own addresses count: no request can start a takeover. The election is that of package quorum, which
// also explains why no committed record is lost and why two quorums never both commit.
//
// A voter that still runs Kafka after the takeover cannot vote. An Announcer makes it follow the new leader, so that
// the broker of a combined node keeps working until it is replaced too.
package takeover
