// Package peer calls other nodes of the cluster in Kafka's protocol. It knows connections, versions
// and time limits; it knows neither what a request means nor whether it may be sent twice: that is
// the caller's to decide.
//
//	Send ──> queue ──> writer ──> connection ──> reader ──> done
//
// Each pair of node and class has a connection of its own, made when something is to be sent. While
// it lives it has two goroutines: one connects and writes, the other reads, and so notices a lost
// connection at once. Requests that come together are written together.
//
// A connection carries requests only after the node id and cluster id of its other end were checked
// (identity.go). A wrong node is dropped, and the next attempt resolves the name again.
//
// Rooms that talk to other nodes take a [Client]. Tests and the simulator pass one of package
// peertest, whose network loses, delays and cuts in virtual time; [New] makes the one with sockets.
package peer
