// Package replica is the broker's data plane. A Partition combines an engine log with its leadership,
// its high watermark and the requests that wait for it. The Manager looks up partitions and applies
// the metadata image to them.
//
// # Offsets
//
//	LogStartOffset <= LastStableOffset <= HighWatermark <= DurableEndOffset <= LogEndOffset
//
// Consumers see the records below the high watermark, which is the lowest durable end offset among the
// in-sync replicas. With one replica it is the log's own durable end offset. acks=all waits for the
// high watermark; acks=1 waits for the leader's own disk, and also for the followers while the leader has no
// lease (lapse.go) or is about to hand over (drain.go).
//
// # Replicas
//
// The metadata decides which partitions this broker hosts and which it leads (Manager.Apply). Four packages do the rest:
//
//	state     a pure state machine for the high watermark, the ISR and drains; Partition adds a lock, the log and the waiters
//	lease     the lease, and the contacts with other brokers
//	fetcher   a follower's side; it sees a Partition through follower.go
//	session   fetch sessions; it is above this package, and watches partitions as any fetch does
//
// The log itself rejects changes from any leader epoch but the current one, so appends do not need the Partition's lock. An append
// wakes waiting followers before the leader syncs it, so the disks of all replicas work in parallel. The partitions of one request
// share a fetch and a sync (append_group.go).
//
// While the ISR is smaller than min.insync.replicas, the high watermark does not advance. A replica that
// leaves the ISR during that time therefore has all committed records, and may lead later (KIP-966).
// Every leader change starts a leader epoch. A follower uses the epochs to find where its log diverges
// from the leader's, and truncates there.
//
// Compaction removes expired tombstones and transaction markers only while all assigned replicas are
// in sync (Partition.FullyReplicated). That holds on followers too, because any of them may lead
// later. A replica that begins empty must copy such a partition within one leader epoch
// (holdings.asFollower). A replica that lost records, in a crash or with an old copy of its disk, copies
// it again if the leader has compacted any of them.
//
// A damaged replica is set aside and fetched again, when the controller allows it (repair.go).
// DESIGN.md compares the ways in which a replica can lack records.
//
// # Tiered storage
//
// Reads and searches below the local log start offset go to a Remote (remote_read.go), and never wait
// for the object store. When a download ends, the partition signals its consumers as for new records.
//
// # Notifications
//
// The log's committer notifies the Partition when the durable end offset moves. The Partition raises
// the high watermark, signals the waiting fetches and completes the waiting produce requests in offset
// order. All of this runs on the committer's goroutine; waiters post their work to their event loop.
//
// # Locks
//
// No other lock is taken while Manager.mu is held. Partition.mu is taken before the locks of its log.
// Waiters are notified after Partition.mu is released.
package replica
