// Package txn is the transaction coordinator (KIP-98, KIP-360, KIP-890). It keeps the state of each
// transactional id in the partitions of __transaction_state that this broker leads, in Kafka's record
// formats, on the runtime that all coordinators share. It does no network I/O: it reaches other
// brokers and the metadata through Config.
//
// # States
//
//	          InitProducerId                 AddPartitions
//	(none) ------------------> Empty ------------------------------> Ongoing --+
//	                             ^                                     ^       |
//	                             | InitProducerId        AddPartitions |       | EndTxn, timeout,
//	                             |                                     |       | InitProducerId
//	                             +------- CompleteCommit --------------+       v
//	                                      CompleteAbort <------- PrepareCommit, PrepareAbort
//	                                               all partitions have the marker
//
// With transaction version 2, a producer may abort a transaction that it has not begun, so Empty and
// Complete* can also go to PrepareAbort.
//
// # One transaction
//
//	EndTxn -> record Prepare* -> durable -> response to the producer
//	                                    \-> markers to the leaders of all partitions -> record Complete*
//
// A partition is recorded in the transaction before its first record is written, and stays there until it
// has the marker. So a new coordinator can complete every open transaction from its log, and a
// transaction that no coordinator knows can be aborted at once.
//
// Once Prepare* is durable, the outcome is decided. The current leader of the __transaction_state
// partition sends the markers until every partition has written its marker or has been deleted.
//
// # Fencing
//
// A producer is identified by a producer id and an epoch. The epoch is bumped by each InitProducerId,
// by each abort that the coordinator decides, and, with version 2, at the end of each transaction. A
// producer with an older epoch is fenced. When the epochs of a producer id are exhausted, the
// transactional id gets a new producer id.
//
// # Files
//
//   - transaction.go: the state of a transactional id
//   - init_producer_id.go, add_partitions.go, end_txn.go: the logic of each request, without log or
//     clock
//   - foreign.go: commits that a cluster link has carried over
//   - records.go: the records of __transaction_state
//   - shard.go: the transactional ids of one partition
//   - markers.go: markers and their retries; expiry.go: timeouts and idle ids
//   - coordinator.go, requests.go, queries.go: the requests; inquiry.go: queries that find hanging
//     transactions
//
// # Departures from Kafka
//
//   - A transition that waits for the disk does not cause CONCURRENT_TRANSACTIONS. The next request
//     sees the new state, and gets its response after both changes are durable.
//   - While the markers of the previous transaction are being written, a request to add partitions
//     waits briefly in the coordinator, instead of failing with CONCURRENT_TRANSACTIONS and being
//     retried.
//   - InitProducerId from a producer with an old epoch does not abort the current producer's
//     transaction.
//   - Before it returns an error that is fatal for the client, the coordinator writes a record and
//     waits until it is replicated. So a deposed coordinator with stale state cannot return such an
//     error.
//   - When the coordinator aborts a transaction in the last epoch, the new producer id is assigned at
//     the producer's next EndTxn or InitProducerId, not at the abort.
//   - A commit marker that a partition rejects because of its epoch is retried; Kafka stops until the
//     next failover.
//   - The previous epoch is stored in a tagged field that Kafka skips, so a producer that lost the
//     response to InitProducerId can retry after a failover.
package txn
