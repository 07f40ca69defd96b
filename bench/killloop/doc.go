// Killloop kills a broker again and again under load and then proves that it kept its promises.
//
// Idempotent producers write stamped records (package integrity) to several partitions and retry for ever. The
// broker is killed with SIGKILL at random moments, some of them while it is still starting, and started again on the
// same directory. At the end everything is read back:
//
//   - no acknowledged record is lost,
//   - none is there twice (a retry after a crash must be recognised),
//   - order within a partition is kept, and no byte is changed,
//   - offsets are continuous from 0,
//   - from exec to serving (the end offset of every partition answered) never takes longer than --max-restart.
//
// What a SIGKILL cannot show is the loss of data that was written and not synced: the page cache survives it. With
// --power-loss ext4 or xfs the data lies on a file system of its own, which is shut down under the broker before each
// kill, with the journal written or not, and mounted again. That needs root, mkfs and loop devices; without them the
// run is skipped with a message, exit code 0.
//
// # Clusters
//
// With --nodes 3 the topic has three replicas, and --faults befall the node that leads most partitions, in turn. It leads the
// quorum, too, where the name of the fault ends in @controller, and otherwise not. For each fault are measured
//
//   - the longest time in which a partition took no writes,
//   - after how long another node told clients of new leaders,
//   - the longest wait of a record, which has the producers' own time-outs and pauses in it,
//   - the first again, while the node comes back and its replicas catch up.
//
// The next fault waits until all replicas are in sync. Meanwhile a consumer group reads, whose members change with each fault. At the end every node is read,
// and must hold the same bytes.
//
// network.sh runs this on networks and disks that fail.
//
// # Transactions
//
// With --transactions, clients copy records and move money in transactions meanwhile; now and then one of them is cut off or
// replaced by another of its transactional id. Package internal/history has the list of what must hold.
//
// Files: main.go options and result; cycle.go the loop of one broker; power.go the loss of power; cluster.go the loop of a
// cluster; faults.go what befalls it; waits.go how long writes wait; client.go, producer.go, group.go and transact.go the load;
// readback.go and transact_check.go the check.
//
// The exit code is 1 when any of it does not hold. The seed of the random kill times is printed and can be given again.
package main
