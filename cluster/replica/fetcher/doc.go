// Package fetcher is a follower's side of replication. It fetches from the leaders, appends, and truncates where a log diverges.
//
// A [Set] assigns each [Replica] to a fetcher, by its leader and its log directory. The package knows no producer, consumer or
// ISR: it changes the replica's log, and tells the replica what the leader has said.
//
// A fetch offset tells the leader how far the follower has synced, even while it reads ahead of that (sync.go). The partitions of
// one response share a sync. Those that lag have separate connections, so that producers do not wait for old records (fetcher.go).
//
// Each fetcher runs on its own executor, and has no lock. It may learn late that a leader epoch has ended, so each of its changes
// names the epoch, and the log checks that.
package fetcher
