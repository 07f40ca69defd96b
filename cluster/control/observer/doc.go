// Package observer replicates the metadata log from remote controllers, for a node that is not a quorum member.
// It uses Kafka's own requests (KIP-595, KIP-630), so the controllers may be kserver or Apache Kafka.
//
//	active controller --Fetch--> log on disk --up to the high watermark--> Config.Committed
//	        |
//	        +--FetchSnapshot, when its log begins later--> snapshot on disk --> Config.Restored
//
// One fetch is in flight at a time. The controller holds it until there are new records. A controller
// that is not the leader responds with the leader's id. While no leader is known, the observer tries
// the configured addresses in turn.
//
// The log is a byte-for-byte copy of the leader's, as on a Kafka broker. Records above the high
// watermark are not committed, and a new leader may truncate them. Committed records are never
// truncated: a leader that requires this belongs to another cluster, and the node stops.
//
// An observer takes its own snapshots and trims its log, with the same policy as a controller.
//
// All state is owned by Config.Executor; only snapshots are written on Config.Background.
package observer
