// Killloop repeatedly kills a broker under load, and then verifies its durability guarantees.
//
// Idempotent producers write stamped records (package integrity) to several partitions, and retry
// without limit. The broker gets SIGKILL at random times, sometimes during startup, and is
// restarted on the same directory. At the end, all records are read back. The exit code is 1
// unless:
//
//   - no acknowledged record is lost;
//   - no record is duplicated, so retries after a crash were recognized;
//   - each partition is in order, and no byte has changed;
//   - offsets are contiguous from 0;
//   - no restart took longer than --max-restart, from exec until every partition's end offset is
//     served.
//
// The random seed is printed, and --seed reuses it.
//
// With --churn, other clients meanwhile create topics, write small and large batches to them,
// reassign them (in a cluster), read them back, delete them, and create them again.
//
// With --log-dirs, each node has several log directories. The broker isolates all but that of the
// metadata log, and appends to them on another path, so one run meets both.
//
// # Power loss
//
// SIGKILL cannot reveal a missing fsync, because the page cache survives it. With --power-loss ext4
// or xfs, the data is on a separate file system. Before each kill, the broker is paused and that
// file system is shut down, with or without flushing its journal. It is then mounted again. In a
// cluster, the fault power does this to one node, and blackout to all. This needs root, mkfs and
// loop devices; without them, the run is skipped with a message and exit code 0.
//
// --unsynced selects Kafka's flush setting. A cluster must still lose nothing when one node at a
// time loses power. A single node must start again and keep what was synced: the records of topics
// with flush.messages=1, and those acknowledged before killloop synced the file system, which it
// does once in each cycle.
//
// # Clusters
//
// With --nodes 3, the topic has three replicas, and each of --faults in turn hits the node that
// leads most partitions. That node is the active controller if, and only if, the fault's name ends
// in @controller. For each fault, killloop measures:
//
//   - the longest time in which a partition accepted no writes;
//   - the time until another node reported new leaders to clients;
//   - the highest latency of a record, which includes the producers' timeouts and backoff;
//   - the longest time without writes while the node returns and its replicas catch up.
//
// The next fault waits until all replicas are in sync. A consumer group reads throughout, and its
// members change with each fault. At the end, every node's replicas are read and must be identical.
//
// With --isolated, each node has its own network namespace and ext4 file system. That needs root, and adds these faults of a node:
//
//	cut            it can neither send nor receive
//	deaf, mute     it cannot receive, or cannot send
//	alone          it reaches no other node, but clients reach it
//	uncontrolled   no connection to or from other controllers; replication and clients still work
//	full           its disk is full
//	dead           its disk rejects all writes, and the process must exit
//
// # Transactions
//
// With --transactions, additional clients copy records and transfer money between accounts in
// transactions. Occasionally one of them is disconnected, or fenced by a new client with the same
// transactional id. Package internal/testkit/history lists the guarantees that are checked.
//
// Files: main.go has the options and the result; cycle.go the loop for one broker; power.go the
// disks; cluster.go the loop for a cluster; faults.go its faults; waits.go the measurement of
// write pauses; client.go, producer.go, churn.go, group.go and transact.go the load; promises.go,
// readback.go, consume.go and transact_check.go the verification.
package main
