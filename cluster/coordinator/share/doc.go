// Package share is the partition leader's side of share groups (KIP-932). It distributes individual
// records, rather than whole partitions, to the members, and tracks the delivery state of each record.
//
//	ShareFetch ──> Manager ──> session: the partitions of a member on this broker
//	                  │
//	              Partition: a share-partition, which is one partition for one group
//	               │      │
//	          inFlight   replica.Partition
//	          delivery   the log: file ranges are sent to the member; only batch headers are read
//	          states
//
// inFlight is a pure state machine. Partition adds a lock, the clock, the log and persistence (package
// state). The package does not know Kafka's requests; the handlers translate them into calls.
//
// # Guarantees
//
// A record is available, or acquired by one member for a limited time. An acknowledgement is stored
// before the response is sent, so the next leader does not redeliver accepted or rejected records. It
// delivers all other records.
//
// A record that needs a dead letter is stored as Archiving before package deadletter gets it, and as
// Archived afterwards. The next leader writes the dead letters of all records that are still Archiving,
// so a dead letter may be written twice.
//
// # Departures from Kafka
//
//   - While a write of a partition's state is in flight, all new acknowledgements are batched into
//     the next write.
//   - A group's start offset on a partition is stored before the first record is delivered. Kafka
//     stores it with the first acknowledgement, and a failover before that may skip records.
//   - The leader archives offsets that have no records for consumers (markers, aborted records, gaps
//     from compaction). Members do not acquire them and need not report them.
//   - Records whose lock has expired, or whose member has left, become available before that is
//     stored.
//
// # Locks
//
// Manager.mu and Partition.mu are never held together. While either is held, the only calls outside
// the package are to the clock and the configuration. Waiting requests are notified after both are
// released.
package share
