// Package session keeps the fetch sessions (KIP-227). A client lists its partitions once. Later requests and responses
// contain only what has changed. The broker keeps the list, with the offsets it last sent for each partition.
//
// The cost of a fetch depends on the number of changed partitions, not on the size of the session. A
// fetch reads only the partitions that may have changed (Session.toRead). The others are "quiet":
// the last read found no records at the fetch offset, the client has the current offsets, and the
// partition has not signalled since.
//
//	Begin: put --> toRead --> read, sent, at its end (Finish) ---> quiet
//	                   ^                                               |
//	                   +------------------ Signal ---------------------+
//
// A session always watches its quiet partitions, and watches the others only while a fetch waits. If a
// partition signals while no fetch waits, the session stops watching it until it has been read. So
// appends to a partition that will be read anyway cost the session nothing.
//
// Lock order: a partition's Watchers, then Session.mu, then the log's locks. Cache.mu is
// never held together with Session.mu.
package session
