// Package replica is the broker's data plane: the Partition, which joins an
// engine log to its leadership, high watermark and waiters, and the Manager,
// which finds partitions and follows the metadata image.
//
// # Offsets
//
//	LogStartOffset <= LastStableOffset <= HighWatermark <= DurableEndOffset <= LogEndOffset
//
// A record is shown to consumers when it is below the high watermark, which is the least durable end
// offset of the in-sync replicas; with one replica that is the log's own durable end. acks=all waits
// for it, acks=1 for the leader's own disk.
//
// # Replicas
//
// The metadata says which partitions this broker hosts, and which it leads (Manager.Apply). What a
// leader knows of its followers, and decides from that, is a pure state: replication. The Partition
// puts a lock around it, the log and those who wait. The log itself refuses appends of any leader
// epoch but the current one, so appends need no lock of the Partition.
//
// A follower's fetch offset says what it has synced. An append wakes the followers that wait before
// the leader syncs it, so the disks of all replicas work at the same time.
//
// Compaction removes expired tombstones and transaction markers only while all assigned replicas are in
// sync (Partition.FullyReplicated). That holds on followers too, because any of them may lead later.
// A replica that begins empty must copy such a partition within one leader epoch (Partition.mayContinue).
//
// # Who signals whom
//
// The log's committer tells the Partition that its durable end has moved; the
// Partition raises the high watermark, serves the produce waiters in order and
// signals the fetch watchers. All of that runs on the committer's goroutine;
// waiters post to their event loop.
//
// # Locks
//
// Manager.mu, then none. Partition.mu, then those of its log; waiters are told when it is free.
package replica
