// Package peer sends Kafka protocol requests to other nodes of the cluster. It handles connections,
// version negotiation and timeouts. It does not interpret or retry requests: only the caller knows
// whether a request may be sent twice.
//
//	Send ──> queue ──> writer ──> connection ──> reader ──> done
//
// Each pair of node and class has its own connection, opened on demand. A connection has two
// goroutines: one connects and writes; the other reads, and so detects a lost connection at once.
// Queued requests are written together. A replica fetcher writes its small requests itself, and an event loop reads for it (loop.go).
//
// A connection carries requests only after the node id and cluster id of the remote end are verified
// (identity.go). A connection to the wrong node is closed, and the next attempt resolves the name again.
//
// No caller needs a short timeout to detect a dead connection. Requests fail when the remote host has been silent for
// about two seconds (tcp.go), or when the cluster has given up on the node ([Pool]).
//
// A cluster link reaches its source through the same code, as an ordinary client (foreign.go).
//
// Packages that talk to other nodes take a [Client]. [New] returns one that uses sockets. Tests and the
// simulator use package peertest, which simulates loss, delay and network partitions in virtual time.
package peer
